/** Errors and events of failed calls. Only this file decides whether a denial means "held" or "unknown". */
import { within } from "../clock/latch.ts";
import {
  ableToVote,
  AcquireTimeoutError,
  LockerClosedError,
  type NodeReport,
  QueueFullError,
  QuorumUnreachableError,
} from "../errors.ts";
import { controlOf, type Lease } from "../lease/lease.ts";
import { type Fleet, votersOf } from "../node/fleet.ts";
import { ownerIn } from "../node/holder-parts.ts";
import { isShared } from "../node/memory/readers.ts";
import type { Denial } from "../protocol/contract.ts";
import { reportsOfStates } from "../protocol/report.ts";
import { quoted } from "../text.ts";
import type { AcquirerContext, Acquisition } from "./acquirer.ts";
import type { AcquireCall } from "./call.ts";

/** The outcome of one attempt. */
export type Attempt =
  | { readonly outcome: "acquired"; readonly owner: string; readonly lease: Lease }
  | {
      /** Another client holds a key. `owner` is undefined if contenders split the votes. */
      readonly outcome: "held";
      readonly owner: string | undefined;
      readonly holder: string | undefined;
      /** The longest remaining time that a node reports, in ms; Infinity for a key without a ttl. */
      readonly remainingMs: number;
    }
  /** Too few nodes could vote in time: it is unknown whether the key is held. `acquire` then rejects with the same error. */
  | { readonly outcome: "unknown"; readonly error: QuorumUnreachableError };

type Diagnosis = Pick<Denial, "why">;
type AcquireError = AcquireTimeoutError | QuorumUnreachableError;
type Meaning = "held" | "unknown";
type FailedAttempt = Exclude<Attempt, { readonly outcome: "acquired" }>;

/** Why a call has no lease. */
export type AcquireFailure =
  | { readonly kind: "denied"; readonly denial: Denial; readonly attempts: number }
  /** The deadline came before the call's turn. */
  | { readonly kind: "queued"; readonly before: readonly Acquisition[]; readonly attempts: 0 }
  /** The caller's signal aborted (`error` is its reason), the locker closed, or the local queue was full. */
  | { readonly kind: "given-up"; readonly error: unknown };

/** How long an error waits for late votes, on top of two round trips. */
const STRAGGLERS_MS = 5;

interface FailuresContext extends Pick<AcquirerContext, "quorum" | "clock" | "events" | "closing"> {
  readonly fleet: Fleet;
  /** The leases that the caller's async context works under. */
  readonly enclosingLeases: () => readonly Lease[];
}

export class Failures {
  readonly #context: FailuresContext;

  constructor(context: FailuresContext) {
    this.#context = context;
  }

  /** Makes the error of a failed call, and emits the event. */
  async error(failure: AcquireFailure, call: AcquireCall): Promise<unknown> {
    if (failure.kind === "given-up") {
      const { error } = failure;
      const isOurs = error instanceof LockerClosedError || error instanceof QueueFullError;
      this.#emit(call, isOurs ? error.code : "ABORTED", 0, []);
      return error;
    }
    if (failure.kind === "denied") await this.#awaitStragglers(failure.denial);
    const error = this.#context.closing.aborted ? new LockerClosedError() : this.#errorOf(failure, call);
    this.#emit(call, error.code, failure.attempts, "nodes" in error ? error.nodes : []);
    return error;
  }

  /** The result of a single try without a lease. Failures other than "held" and "unknown" are thrown. */
  async attempt(failure: AcquireFailure, call: AcquireCall): Promise<FailedAttempt> {
    const isHeld = failure.kind === "denied" && (await this.meaningOf(failure.denial)) === "held";
    if (isHeld && !this.#context.closing.aborted) {
      const nodes = failure.denial.reports();
      this.#emit(call, "CONTENDED", failure.attempts, nodes);
      return { outcome: "held", ...holderIn(nodes) };
    }
    const error = await this.error(failure, call);
    if (error instanceof QuorumUnreachableError) return { outcome: "unknown", error };
    throw error;
  }

  /** Waits briefly for late votes if they could show that too few nodes can vote. */
  async meaningOf(denial: Denial): Promise<Meaning> {
    const { quorum } = this.#context;
    if (dependsOnLateVotes(denial, denial.reports(), quorum)) await this.#awaitStragglers(denial);
    return meaningOf(denial, denial.reports(), quorum);
  }

  #emit({ keys, began }: AcquireCall, code: string, attempts: number, nodes: readonly NodeReport[]): void {
    const { clock, events } = this.#context;
    const waitedMs = clock.coarseNow() - began;
    events.emit(() => ({ type: "acquire-failed", keys, code, attempts, waitedMs, nodes }));
  }

  /** Lets the error report the nodes that reply just after the verdict. `close` ends the wait, since it drops all timers. */
  async #awaitStragglers({ roundTripMs, tally }: Denial): Promise<void> {
    const { clock, closing } = this.#context;
    if (tally) await within(clock, 2 * roundTripMs + STRAGGLERS_MS, tally.complete(), [closing]);
  }

  #errorOf(failure: Exclude<AcquireFailure, { kind: "given-up" }>, call: AcquireCall): AcquireError {
    const { keys, nodeKeys, began } = call;
    const around = this.#context.enclosingLeases();
    const waitedMs = this.#context.clock.coarseNow() - began;
    // A queued call has asked no node, so its error draws on the calls before it.
    const before = failure.kind === "queued" ? failure.before : [];
    const facts = { keys, attempts: failure.attempts, waitedMs, ahead: before.length };
    const holder = before.find(({ lease }) => lease?.isHeld() === true)?.lease;
    const earlier = before.find((each) => each.denial !== undefined)?.denial;
    const denial = failure.kind === "denied" ? failure.denial : earlier;
    if (holder !== undefined || denial === undefined) {
      const isHeldAround = before.some(({ lease }) => lease !== undefined && around.includes(lease));
      const outage = holder === undefined ? this.#outageError(call) : undefined;
      return outage ?? new AcquireTimeoutError({ ...facts, nodes: [], holder, isHeldAround });
    }
    const nodes = denial.reports();
    if (meaningOf(denial, nodes, this.#context.quorum) === "unknown") {
      const failed = `could not be acquired${denial.isLasting ? ", and waiting will not help" : ""}`;
      const what = denial.why === "slow" ? "was granted with too little validity left" : failed;
      return new QuorumUnreachableError(`${quoted(keys)} ${what}`, this.#context.quorum, nodes);
    }
    const isHeldAround = around.some(
      (lease) =>
        nodeKeys.some((key) => isShared(controlOf(lease).lock.sharedKeys, key)) ||
        nodes.some((report) => report.holder === lease.holder),
    );
    return new AcquireTimeoutError({ ...facts, nodes, isHeldAround });
  }

  /** For a call without any vote to go by. Undefined if a quorum can vote. */
  #outageError({ keys, nodeKeys }: AcquireCall): QuorumUnreachableError | undefined {
    const { fleet, quorum } = this.#context;
    const nodes = reportsOfStates(votersOf(fleet, nodeKeys).state());
    if (ableToVote(nodes) >= quorum) return undefined;
    return new QuorumUnreachableError(`${quoted(keys)} could not be acquired`, quorum, nodes);
  }
}

/** Whether waiting cannot help. */
export function isFinal(failure: AcquireFailure): boolean {
  return failure.kind !== "denied" || failure.denial.isLasting;
}

/** `held` needs a quorum that can vote, silent nodes included: a holder on a minority may be a leftover. */
export function meaningOf({ why }: Diagnosis, nodes: readonly NodeReport[], quorum: number): Meaning {
  const isOthers = why !== "unreachable" && why !== "slow";
  return isOthers && ableToVote(nodes) >= quorum ? "held" : "unknown";
}

/** A late vote can only show that its node cannot vote. */
export function dependsOnLateVotes(denial: Diagnosis, nodes: readonly NodeReport[], quorum: number): boolean {
  const answered = nodes.filter(({ verdict }) => verdict !== "unanswered");
  return meaningOf(denial, nodes, quorum) !== meaningOf(denial, answered, quorum);
}

/** The holder that most nodes name; undefined on a tie. A value without `#` comes from another library and counts as the owner. */
export function holderIn(nodes: readonly NodeReport[]): Omit<Attempt & { outcome: "held" }, "outcome"> {
  const held = nodes.filter(({ holder }) => holder !== undefined);
  const count = (holder: string | undefined) => held.filter((each) => each.holder === holder).length;
  const [first, second] = [...new Set(held.map(({ holder }) => holder))].sort((a, b) => count(b) - count(a));
  const holder = second !== undefined && count(first) === count(second) ? undefined : first;
  const remaining = held.filter((each) => each.holder === holder).map(({ remainingMs = 0 }) => remainingMs);
  return { owner: holder && (ownerIn(holder) ?? holder), holder, remainingMs: Math.max(0, ...remaining) };
}
