/** Errors and events of failed calls. call-step.ts has decided whether the key is held. */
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
import { isShared } from "../node/format/readers.ts";
import type { Denial } from "../quorum/contract.ts";
import { hadQuorum } from "../quorum/denial.ts";
import { reportsOfStates } from "../quorum/report.ts";
import { quoted } from "../support/text.ts";
import type { AcquirerContext, Acquisition } from "./acquirer.ts";
import { answerOf } from "./call-step.ts";
import type { AcquireCall } from "./call.ts";

/** The outcome of one attempt. */
export type Attempt =
  | { readonly outcome: "acquired"; readonly owner: string; readonly lease: Lease }
  | {
      /** Another client holds a key. `owner` is undefined if the nodes name several equally often. */
      readonly outcome: "held";
      readonly owner: string | undefined;
      readonly holder: string | undefined;
      /** The longest remaining time that a node reports, in ms; Infinity for a key without a ttl. */
      readonly remainingMs: number;
    }
  /** Too few nodes could vote in time, or their votes showed no holder and no winner. `acquire` then rejects with the same error. */
  | { readonly outcome: "unknown"; readonly error: QuorumUnreachableError };

type AcquireError = AcquireTimeoutError | QuorumUnreachableError;
type FailedAttempt = Exclude<Attempt, { readonly outcome: "acquired" }>;

interface Denied {
  readonly kind: "denied";
  readonly denial: Denial;
  readonly isHeld: boolean;
  readonly attempts: number;
  /** The locker's own holders, which the call has passed to ask the nodes (X4). */
  readonly before?: readonly Acquisition[];
}

/** Why a call has no lease. */
export type AcquireFailure =
  | Denied
  /** The deadline came before the call's turn. */
  | { readonly kind: "queued"; readonly before: readonly Acquisition[]; readonly attempts: 0 }
  /** The caller's signal aborted (`error` is its reason), the locker closed, the local queue was full, or the thread refused (H2). */
  | { readonly kind: "given-up"; readonly error: unknown };

/** How long an error waits for late votes, on top of two round trips. */
const STRAGGLERS_MS = 5;

interface FailuresContext extends Pick<AcquirerContext, "quorum" | "clock" | "events" | "closing"> {
  readonly fleet: Fleet;
  /** The leases that the caller's async context works under. */
  readonly enclosingLeases: () => readonly Lease[];
}

/** For `holdfast chaos`: the hidden property of an `acquire-failed` event that has its keys with their prefix. */
export const NODE_KEYS: unique symbol = Symbol.for("holdfast.node-keys");

export class Failures {
  readonly #context: FailuresContext;

  constructor(context: FailuresContext) {
    this.#context = context;
  }

  /** Makes the error of a failed call, and emits the event. */
  async error(failure: AcquireFailure, call: AcquireCall): Promise<unknown> {
    if (failure.kind === "given-up") {
      const { error } = failure;
      const isOurs =
        error instanceof LockerClosedError ||
        error instanceof QueueFullError ||
        error instanceof QuorumUnreachableError;
      this.#emit(call, isOurs ? error.code : "ABORTED", 0, isOurs && "nodes" in error ? error.nodes : []);
      return error;
    }
    if (failure.kind === "denied") await this.#awaitStragglers(failure.denial);
    const error = this.#context.closing.aborted ? new LockerClosedError() : this.#errorOf(failure, call);
    this.#emit(call, error.code, failure.attempts, "nodes" in error ? error.nodes : []);
    return error;
  }

  /** The result of a single try without a lease. Failures other than "held" and "unknown" are thrown. */
  async attempt(failure: AcquireFailure, call: AcquireCall): Promise<FailedAttempt> {
    if (failure.kind === "denied" && failure.isHeld && !this.#context.closing.aborted) {
      const nodes = failure.denial.reports();
      this.#emit(call, "CONTENDED", failure.attempts, nodes);
      return { outcome: "held", ...holderIn(nodes) };
    }
    const error = await this.error(failure, call);
    if (error instanceof QuorumUnreachableError) return { outcome: "unknown", error };
    throw error;
  }

  #emit(
    { keys, nodeKeys, began }: AcquireCall,
    code: string,
    attempts: number,
    nodes: readonly NodeReport[],
  ): void {
    const { clock, events } = this.#context;
    const waitedMs = clock.coarseNow() - began;
    events.emit(() => {
      const event = { type: "acquire-failed", keys, code, attempts, waitedMs, nodes } as const;
      return Object.defineProperty(event, NODE_KEYS, { value: nodeKeys });
    });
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
    const { before = [] } = failure;
    const facts = { keys, attempts: failure.attempts, waitedMs, ahead: before.length };
    const holder = before.find(({ lease }) => lease?.isHeld() === true)?.lease;
    const found = failure.kind === "denied" ? failure : foundBy(before);
    if (holder !== undefined || found === undefined) {
      const isHeldAround = before.some(({ lease }) => lease !== undefined && around.includes(lease));
      const nodes = failure.kind === "denied" ? failure.denial.reports() : [];
      const outage = holder === undefined ? this.#outageError(call) : undefined;
      return outage ?? new AcquireTimeoutError({ ...facts, nodes, holder, isHeldAround });
    }
    const nodes = found.denial.reports();
    if (!found.isHeld)
      return new QuorumUnreachableError(
        `${quoted(keys)} ${whyUndecided(found.denial)}`,
        this.#context.quorum,
        nodes,
      );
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

/** Whether a quorum voted, and other clients had its votes: holders, or rivals that have yet to win. */
export function isByRivals(outcome: Lease | AcquireFailure): outcome is Denied {
  return "denial" in outcome && hadQuorum(outcome.denial);
}

/** What the first of these calls has learnt that has asked the nodes. */
function foundBy(calls: readonly Acquisition[]): Pick<Denied, "denial" | "isHeld"> | undefined {
  const state = calls.find((each) => each.state.reported !== undefined)?.state;
  return state?.reported && { denial: state.reported, isHeld: answerOf(state) === "held" };
}

function whyUndecided({ why, isLasting }: Denial): string {
  if (why === "slow") return "was granted with too little validity left";
  if (why !== "unreachable")
    return "could not be acquired, and it is unknown whether another client holds it";
  return `could not be acquired${isLasting ? ", and waiting will not help" : ""}`;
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
