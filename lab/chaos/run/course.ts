/** The course of a scenario, and what it tells the referee. */
import type { Property } from "../../history/checkers.ts";
import type { Scenario } from "../definition/scenario.ts";
import type { Doubt } from "../judge/doubt.ts";
import type { Evidence, PlayedScenario, UsedSettings } from "../results/result.ts";

/** What happens in a scenario: its steps, or the script of a comparison. */
export interface Course {
  play(): Promise<void>;
  /** Called when the world has closed. */
  observed(interruption: Interruption): Omit<Observed, "scenario" | "seed"> & Partial<Observed>;
  /** Adds what the course has measured. */
  completed?(result: PlayedScenario, interruption: Interruption): PlayedScenario;
}

/** Why a course ended early; empty if it did not. */
export interface Interruption {
  /** The subject did not do its part in time. */
  readonly timeout?: string;
  readonly defect?: string;
  /** The scenario could not be carried out, which is not the subject's mistake. */
  readonly obstacle?: Doubt;
  /** A fault could not be placed. */
  readonly unplaced?: Doubt;
  /** The subject cannot take part. */
  readonly notRun?: string;
}

export interface Observed {
  readonly scenario: Scenario;
  readonly seed: string;
  readonly startedAt: number;
  readonly promises: readonly Property[];
  /** Timeouts, and expectations that did not come true in time. */
  readonly waits: readonly string[];
  /** Other expectations that were not met. */
  readonly unmet?: readonly string[];
  /** What a lock did wrong if it has two holders after a fault of this scenario. */
  readonly mistake?: string | undefined;
  /** Why the run proves nothing, unless it found a violation or a defect. */
  readonly doubt?: Doubt | undefined;
  /** Why the faults did not reach the user's code. Unlike after `doubt`, a repeat on a calm machine would not help. */
  readonly untested?: Doubt | undefined;
  readonly warnings?: readonly string[];
  readonly notes?: readonly string[];
  readonly leavesWork?: boolean;
  readonly evidence?: Evidence | undefined;
  readonly used?: UsedSettings | undefined;
}
