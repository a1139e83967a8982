/**
 * Errors and events of calls that failed, with the report of each node. One place decides whether a denial was contention or an unreachable
 * quorum, from all reports that have arrived by then. A try has three answers: acquired, held by somebody else, or unknown. None of them is ever
 * turned into another.
 */
import { within } from "../clock/latch.ts";
import {
  ableToVote,
  AcquireTimeoutError,
  LockerClosedError,
  type NodeReport,
  QueueFullError,
  QuorumUnreachableError,
} from "../errors.ts";
import type { Lease } from "../lease/lease.ts";
import { ownerIn } from "../node/holder.ts";
import { isShared } from "../node/readers.ts";
import type { Denial } from "../protocol/contract.ts";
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

/** Why a call has no lease. */
export type AcquireFailure =
  | { readonly kind: "denied"; readonly denial: Denial; readonly attempts: number }
  | QueuedCall
  /** The caller's signal aborted (`error` is its reason), the locker closed, or the local queue was full. */
  | { readonly kind: "given-up"; readonly error: unknown };

/** The deadline came before the call's turn; `before` are the calls that it waited for. */
export interface QueuedCall {
  readonly kind: "queued";
  readonly before: readonly Acquisition[];
  readonly attempts: 0;
}

/** How long an error waits for nodes that have not answered yet, on top of two round trips. */
const STRAGGLERS_MS = 5;

interface FailuresContext extends Pick<AcquirerContext, "quorum" | "clock" | "events" | "closing"> {
  /** The leases that the caller's async context works under. */
  readonly around: () => readonly Lease[];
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
      this.#tell(call, isOurs ? error.code : "ABORTED", 0, []);
      return error;
    }
    if (failure.kind === "denied") await this.#awaitStragglers(failure.denial);
    const error = this.#context.closing.aborted ? new LockerClosedError() : this.#errorOf(failure, call);
    this.#tell(call, error.code, failure.attempts, "nodes" in error ? error.nodes : []);
    return error;
  }

  /** The answer of a single try that got no lease: held by somebody else, or unknown. All other failures are thrown. */
  async attempt(
    failure: AcquireFailure,
    call: AcquireCall,
  ): Promise<Exclude<Attempt, { readonly outcome: "acquired" }>> {
    const isHeld = failure.kind === "denied" && (await this.meaningOf(failure.denial)) === "held";
    if (isHeld && !this.#context.closing.aborted) {
      const nodes = failure.denial.reports();
      this.#tell(call, "CONTENDED", failure.attempts, nodes);
      return { outcome: "held", ...holderIn(nodes) };
    }
    const error = await this.error(failure, call);
    if (error instanceof QuorumUnreachableError) return { outcome: "unknown", error };
    throw error;
  }

  /**
   * The meaning of a denial. Reports that come after the decision may show that too few nodes can vote: where such reports
   * could change the meaning, late nodes get the same moment as for an error.
   */
  async meaningOf(denial: Denial): Promise<"held" | "unknown"> {
    const { quorum } = this.#context;
    if (mayChange(denial, denial.reports(), quorum)) await this.#awaitStragglers(denial);
    return meaningOf(denial, denial.reports(), quorum);
  }

  #tell({ keys, began }: AcquireCall, code: string, attempts: number, nodes: readonly NodeReport[]): void {
    const { clock, events } = this.#context;
    const waitedMs = clock.coarseNow() - began;
    events.emit(() => ({ type: "acquire-failed", keys, code, attempts, waitedMs, nodes }));
  }

  /** Gives late nodes a moment to answer after the decision, since a person will want to read all reports. */
  async #awaitStragglers(denial: Denial): Promise<void> {
    await within(this.#context.clock, 2 * denial.roundTripMs + STRAGGLERS_MS, denial.complete());
  }

  #errorOf(
    failure: Exclude<AcquireFailure, { kind: "given-up" }>,
    { keys, nodeKeys, began }: AcquireCall,
  ): AcquireTimeoutError | QuorumUnreachableError {
    const around = this.#context.around();
    const waitedMs = this.#context.clock.coarseNow() - began;
    // A call that is still queued has asked no node: only the calls before it know something.
    const before = failure.kind === "queued" ? failure.before : [];
    const told = { keys, attempts: failure.attempts, waitedMs, ahead: before.length };
    const holder = before.find(({ lease }) => lease?.isHeld() === true)?.lease;
    const earlier = before.find((each) => each.denial !== undefined)?.denial;
    const denial = failure.kind === "denied" ? failure.denial : earlier;
    if (holder !== undefined || denial === undefined) {
      const isHeldAround = before.some(({ lease }) => lease !== undefined && around.includes(lease));
      return new AcquireTimeoutError({ ...told, nodes: [], holder, isHeldAround });
    }
    const nodes = denial.reports();
    if (meaningOf(denial, nodes, this.#context.quorum) === "unknown")
      return this.#unreachable(denial, keys, nodes);
    const isHeldAround = around.some(
      (lease) =>
        nodeKeys.some((key) => isShared(lease.lock.sharedKeys, key)) ||
        nodes.some((report) => report.holder === lease.holder),
    );
    return new AcquireTimeoutError({ ...told, nodes, isHeldAround });
  }

  #unreachable(
    denial: Denial,
    keys: readonly string[],
    nodes: readonly NodeReport[],
  ): QuorumUnreachableError {
    const what =
      denial.why === "slow"
        ? "was granted with too little validity left"
        : `could not be acquired${denial.isLasting ? ", and waiting will not help" : ""}`;
    return new QuorumUnreachableError(`${quoted(keys)} ${what}`, this.#context.quorum, nodes);
  }
}

/**
 * The meaning of a denial for the key, the same for `attempt`, `tryAcquire`, `acquire` and `using`. `held`: other holders or contenders caused
 * the denial, and a quorum of nodes can vote; a node that has not answered counts as able. `unknown` is everything else: a holder on a
 * minority of nodes may be the rest of a failed lock, while nobody can acquire.
 */
export function meaningOf(
  { why }: Pick<Denial, "why">,
  nodes: readonly NodeReport[],
  quorum: number,
): "held" | "unknown" {
  const isOthers = why !== "unreachable" && why !== "slow";
  return isOthers && ableToVote(nodes) >= quorum ? "held" : "unknown";
}

/** Whether a late answer may change the meaning: such an answer can only show that its node cannot vote. */
export function mayChange(
  denial: Pick<Denial, "why">,
  nodes: readonly NodeReport[],
  quorum: number,
): boolean {
  const answered = nodes.filter(({ verdict }) => verdict !== "unanswered");
  return meaningOf(denial, nodes, quorum) !== meaningOf(denial, answered, quorum);
}

/** The holder that most nodes name; undefined on a tie. A value without `#` comes from another library and counts as the owner. */
export function holderIn(
  nodes: readonly NodeReport[],
): Pick<Attempt & { outcome: "held" }, "owner" | "holder" | "remainingMs"> {
  const held = nodes.filter(({ holder }) => holder !== undefined);
  const count = (holder: string | undefined) => held.filter((each) => each.holder === holder).length;
  const [first, second] = [...new Set(held.map(({ holder }) => holder))].sort((a, b) => count(b) - count(a));
  const holder = second !== undefined && count(first) === count(second) ? undefined : first;
  const remaining = held.filter((each) => each.holder === holder).map(({ remainingMs = 0 }) => remainingMs);
  return { owner: holder && (ownerIn(holder) ?? holder), holder, remainingMs: Math.max(0, ...remaining) };
}
