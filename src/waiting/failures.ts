/** Errors and events of failed calls. search.ts has decided whether the key is held. */
import { within } from "../clock/latch.ts";
import {
  ableToVote,
  AcquireTimeoutError,
  LockerClosedError,
  type NodeReport,
  QueueFullError,
  QuorumUnreachableError,
} from "../errors.ts";
import { controlOf } from "../lease/lease-control.ts";
import type { Lease } from "../lease/lease.ts";
import { isShared } from "../lease/lock-keys.ts";
import { type AcquireCall, isSingleTry } from "../locker/call.ts";
import type { Fleets } from "../quorum/fleet.ts";
import { reportsOfStates } from "../quorum/reports.ts";
import type { FleetContext } from "../quorum/shared.ts";
import { quoted } from "../support/text.ts";
import { ownerIn } from "../table/holder.ts";
import type { Denial } from "./denial.ts";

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
  /** A call that never had its turn draws on those before it, which may have asked no server either. */
  readonly denial: Denial | undefined;
  readonly isHeld: boolean;
  readonly attempts: number;
  /** The locker's own holders of its keys, and how many calls and holders were ahead of it. */
  readonly holders: readonly Lease[];
  readonly ahead: number;
}

/** Why a call has no lease. */
export type AcquireFailure =
  | Denied
  /** The caller's signal aborted (`error` is its reason), the locker closed, the local queue was full, or the thread refused. */
  | { readonly kind: "given-up"; readonly error: unknown };

/** How long an error waits for late votes, on top of two round trips. */
const STRAGGLERS_MS = 5;

interface FailuresContext extends Pick<FleetContext, "clock" | "events" | "closing"> {
  readonly fleets: Fleets;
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
    if (failure.denial !== undefined) await this.#awaitStragglers(failure.denial);
    const error = this.#context.closing.aborted ? new LockerClosedError() : this.#errorOf(failure, call);
    this.#emit(call, error.code, failure.attempts, "nodes" in error ? error.nodes : []);
    return error;
  }

  /** The result of a single try without a lease. Failures other than "held" and "unknown" are thrown. */
  async attempt(failure: AcquireFailure, call: AcquireCall): Promise<FailedAttempt> {
    if (failure.kind === "denied" && failure.isHeld && !this.#context.closing.aborted) {
      const nodes = failure.denial?.reports() ?? [];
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
  async #awaitStragglers({ round }: Denial): Promise<void> {
    const { clock, closing } = this.#context;
    const tripMs = Math.max(0, ...round.tookMs.map((ms) => ms ?? 0));
    await within(clock, 2 * tripMs + STRAGGLERS_MS, round.complete(), [closing]);
  }

  #errorOf({ denial, isHeld, attempts, holders, ahead }: Denied, call: AcquireCall): AcquireError {
    const { keys, nodeKeys, began } = call;
    const { clock, enclosingLeases, fleets } = this.#context;
    const fleet = fleets.of(nodeKeys);
    const holder = holders.find((lease) => lease.isHeld());
    const nodes = denial?.reports() ?? [];
    if ((holder === undefined || isSingleTry(call)) && denial !== undefined && !isHeld)
      return new QuorumUnreachableError(`${quoted(keys)} ${whyUndecided(denial)}`, fleet.quorum, nodes);
    const isHeldAround = enclosingLeases().some(
      (lease) =>
        holders.includes(lease) ||
        nodeKeys.some((key) => isShared(controlOf(lease).lock.sharedKeys, key)) ||
        nodes.some((report) => report.holder === lease.holder),
    );
    const facts = { keys, attempts, waitedMs: clock.coarseNow() - began, ahead, nodes, holder, isHeldAround };
    return (
      (holder === undefined && denial === undefined && this.#outageError(call)) ||
      new AcquireTimeoutError(facts)
    );
  }

  /** For a call without any vote to go by. Undefined if a quorum can vote. */
  #outageError({ keys, nodeKeys }: AcquireCall): QuorumUnreachableError | undefined {
    const fleet = this.#context.fleets.of(nodeKeys);
    const [{ quorum }, nodes] = [fleet, reportsOfStates(fleet.state())];
    if (ableToVote(nodes) >= quorum) return undefined;
    return new QuorumUnreachableError(`${quoted(keys)} could not be acquired`, quorum, nodes);
  }
}

/** Whether waiting cannot help. */
export function isFinal(failure: AcquireFailure): boolean {
  return failure.kind !== "denied" || failure.denial?.isLasting === true;
}

/** Whether a quorum voted, and other clients had its votes: holders, or rivals that have yet to win. */
export function isByRivals(outcome: Lease | AcquireFailure): outcome is Denied {
  return "denial" in outcome && (outcome.denial?.why === "held" || outcome.denial?.why === "split");
}

function whyUndecided({ why, isLasting }: Denial): string {
  if (why === "slow") return "was granted with too little validity left";
  if (why === "split") return "could not be acquired, and it is unknown whether another client holds it";
  return `could not be acquired${isLasting ? ", and waiting will not help" : ""}`;
}

/** The holder that most nodes name; undefined on a tie. A value without `#` comes from another library and counts as the owner. */
function holderIn(nodes: readonly NodeReport[]): Omit<Attempt & { outcome: "held" }, "outcome"> {
  const held = nodes.filter(({ holder }) => holder !== undefined);
  const count = (holder: string | undefined) => held.filter((each) => each.holder === holder).length;
  const [first, second] = [...new Set(held.map(({ holder }) => holder))].sort((a, b) => count(b) - count(a));
  const holder = second !== undefined && count(first) === count(second) ? undefined : first;
  const remaining = held.filter((each) => each.holder === holder).map(({ remainingMs = 0 }) => remainingMs);
  return { owner: holder && (ownerIn(holder) ?? holder), holder, remainingMs: Math.max(0, ...remaining) };
}
