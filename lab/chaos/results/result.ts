/** The result of a scenario: history, failures and figures. Plain data, to be stored and drawn. */
import type { Violation } from "../../history/checkers.ts";
import type { History } from "../../history/history.ts";
import type { Scenario } from "../definition/scenario.ts";

export type ScenarioResult = FinishedScenario | UnjudgedScenario | UnrunScenario;

/** A scenario that the machine cannot run is neither passed nor failed. */
export interface UnrunScenario {
  readonly verdict: "not run";
  readonly scenario: Scenario;
  readonly reason: string;
  /** The time limit or a signal ended the run first. */
  readonly isCut?: true;
}

export interface FinishedScenario {
  readonly verdict: "passed" | "failed";
  readonly scenario: Scenario;
  readonly seed: string;
  /** The names of the nodes (`n1` …) and clients (`c1` …), as in the history. */
  readonly nodes: readonly string[];
  readonly clients: readonly string[];
  /** In ms on the history's clock. */
  readonly startedAt: number;
  readonly endedAt: number;
  readonly history: History;
  readonly violations: readonly Violation[];
  /** Unmet expectations and other failures. */
  readonly failures: readonly string[];
  readonly figures: Figures;
  readonly worst?: Moment | undefined;
  /** A risk that does not fail the scenario. */
  readonly warning?: string | undefined;
  /** The part of `warning` that `--fail-if` counts. The rest is what the scenario could not show, or what no program can avoid. */
  readonly finding?: string | undefined;
  /** What most likely repairs your own code, if the scenario failed. */
  readonly remedy?: string | undefined;
  /** The user's check failed, so later scenarios may find the same damage. */
  readonly hasFailedCheck?: true;
  /** What the scenario has shown about your own code. */
  readonly evidence?: Evidence | undefined;
  readonly used?: UsedSettings | undefined;
  /** When your code went on after its lock had expired. */
  readonly lateWork?: readonly (Omit<Moment, "words"> & { readonly client: string })[];
  /** What an application printed, by process: `c1` …, and `load`. The first and last lines are kept, and those around each fault. */
  readonly output?: Readonly<Record<string, readonly OutputLine[]>> | undefined;
  /** Of the compared library. */
  readonly version?: string | undefined;
  /** In a comparison: the machine stalled for long enough to distort the figures. */
  readonly isStalled?: true;
  /** What the script of a comparison measured. */
  readonly measured?: Measurements;
  /** Under a steady load: each acquire and release of the processes that take turns. */
  readonly calls?: readonly { readonly from: number; readonly to: number; readonly hasFailed: boolean }[];
  /** In a comparison: when the servers really had the lock. */
  readonly presence?: readonly (Omit<Moment, "words"> & { readonly isMajority: boolean })[];
}

/** How much of a scenario's danger could occur. */
export interface Evidence {
  /** Without repairs. */
  readonly faults: number;
  /** The faults that met a holder at work. */
  readonly faultsAtWork: number;
  /** Those of them during which another client wanted the holder's key, and the number of such calls. */
  readonly faultsContended: number;
  readonly rivalCalls: number;
  /** The failures that an application has had to handle. */
  readonly met?: readonly LockFailure[] | undefined;
}

/** `refusal`: a call ended because the key stayed held. `outage`: because the servers could not grant it. */
export type LockFailure = "refusal" | "outage" | "lost lease";

/** What your code really took its locks with. */
export interface UsedSettings {
  readonly library: "holdfast" | "other";
  readonly ttlsMs: readonly number[];
  readonly restartGuards: readonly string[];
}

export interface OutputLine {
  /** In ms on the history's clock. */
  readonly at: number;
  /** Counted from 1 for each process; a gap means that lines were left out. */
  readonly number: number;
  readonly text: string;
}

/** A span of the history, and what went wrong in it. */
export interface Moment {
  readonly from: number;
  readonly to: number;
  readonly words: string;
}

/** Milliseconds, counts or words, by name. */
export type Measurements = Readonly<Record<string, number | string | undefined>>;

/** A failure that a stall or an unlucky client may explain. */
export type UnjudgedScenario = Omit<FinishedScenario, "verdict"> & {
  readonly verdict: "not judged";
  /** The scenario's danger could not occur to the user's code, which fails the run. */
  readonly isUntested?: true;
  readonly reason: string;
};

export type Call = NonNullable<FinishedScenario["calls"]>[number];

/** A scenario with a history. */
export type PlayedScenario = FinishedScenario | UnjudgedScenario;

/** Times in ms; NaN if there was nothing to measure, null in JSON. */
export interface Figures {
  readonly acquires: number;
  readonly leases: number;
  readonly extensions: number;
  readonly losses: number;
  readonly faults: Readonly<Record<string, number>>;
  /** How long any key had two or more valid leases at once. */
  readonly overlapMs: number;
  /** The least validity that was left when a loss was signalled; negative if the signal came too late. */
  readonly signalMarginMs: number;
  readonly writes: number;
  readonly staleWrites: number;
  readonly staleWritesRefused: number;
  readonly lostUpdates: number;
  /** From the call to the lease. Calls that got none are left out: they are `acquires` − `leases`. So are chaos's own calls after the healing. */
  readonly acquireMs: { readonly p50: number; readonly p99: number; readonly max: number };
  /** The longest time in which running clients waited for a key, or were refused it again and again, while it had no holder. */
  readonly unavailableMs: number;
  /** From the last repair to the last client's first lease, or to the end of its last call if it got none. */
  readonly recoveryMs: number;
}
