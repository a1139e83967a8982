/**
 * The algorithm: one attempt to acquire a lock, in every mode (rules C1–C6 of spec/algorithm.md).
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */
import { reliableMs } from "../clock/validity.ts";
import { holderOf } from "../node/holder.ts";
import type { AcquireRequest, SharedKeys, Waiter } from "../node/lock-node.ts";
import type { KernelContext, Poll } from "./context.ts";
import { Grant, VotedLock } from "./held-lock.ts";
import { Tally } from "./tally.ts";

/** One repeat corrects a stale fence or estimate of the time. Further ones are left to the caller, which waits between them (C6). */
const ROUNDS_MAX = 2;

/** Never rejects. `from`: this client's own lock on the same keys, which the new one replaces (X1). */
export async function attempt<Denial extends { readonly why: RefusalKind }>(
  context: KernelContext,
  call: AttemptRequest,
  plan: AttemptPlan<Denial>,
  from?: VotedLock,
): Promise<Grant | Denial> {
  const { clock, entropy, nodeTime, proposals, rules, voters } = context;

  for (let round = 1; ; round++) {
    // Propose (C1, C2). Holder and fence are fresh, so votes on an earlier attempt can never count.
    const t0 = clock.now();
    const tauUs = nodeTime.estimateUs(t0);
    const fence = proposals.next(call.nodeKeys, tauUs);
    const lock = new VotedLock(
      context,
      call,
      holderOf(call.owner, fence, entropy.unique(), call.note),
      fence,
    );
    const request = new Acquire(lock, tauUs, call.ttlMs, plan.waiter);

    // Ask, until a quorum has granted or no longer can (C3). Late votes do not change that verdict: they only update the record of which
    // nodes have the lock.
    const tally = new Tally(context, t0, tauUs, from?.exchangeFor(request) ?? request);
    await voters.poll(tally, plan);
    lock.follow(tally, call.ttlMs);
    from?.followExchange(tally);

    // Read the clock again (C4). The validity counts from t0, so the round trip is already spent.
    const validUntil = t0 + reliableMs(call.ttlMs, rules);
    if (tally.won && validUntil - clock.now() >= call.minValidityMs)
      return plan.end(new Grant(lock, tally, call.ttlMs, validUntil));

    // Undo, also on silent nodes, which may still grant (C5). Waiters are notified if a quorum may have granted.
    const denial = plan.deny(tally, round > 1, lock.holder);
    lock.releaseEverywhere(denial.why === "slow" || denial.why === "unreachable");

    // The refusals carried the right fence or time, so try once more (C6).
    if (denial.why !== "stale" || round === ROUNDS_MAX) return plan.end(denial);
  }
}

export interface AttemptRequest {
  /** The names on the nodes, prefix included. */
  readonly nodeKeys: readonly string[];
  /** Those of `nodeKeys` that other readers may hold too. */
  readonly sharedKeys?: SharedKeys;
  readonly owner: string;
  readonly note?: string | undefined;
  readonly ttlMs: number;
  /** A grant with less validity left is undone. */
  readonly minValidityMs: number;
}

/** The parts of an attempt that cannot affect safety: timeouts, queueing, and the diagnosis of a failure. */
export interface AttemptPlan<Denial> extends Poll {
  readonly waiter: Waiter | undefined;
  deny(tally: Tally, isRepeat: boolean, holder: string): Denial;
  /** Returns the outcome, after noting it. */
  end<Outcome extends Grant | Denial>(outcome: Outcome): Outcome;
}

export type RefusalKind =
  | "held" // Another holder has the key.
  | "split" // Several contenders got votes, and none a quorum.
  | "stale" // The fence was too small, or the estimate of the nodes' time was wrong.
  | "unreachable" // Too few nodes can vote.
  | "slow"; // A quorum granted, but too little validity is left.

/** A class, because V8 pretenures object literals after a burst, which cost a third of the client's time. */
class Acquire implements AcquireRequest {
  readonly op = "acquire";
  readonly keys: readonly string[];
  readonly holder: string;
  readonly proposal: number;
  readonly tauUs: number;
  readonly ttlMs: number;
  readonly waiter: Waiter | undefined;
  readonly shared: SharedKeys;

  constructor(lock: VotedLock, tauUs: number, ttlMs: number, waiter: Waiter | undefined) {
    this.keys = lock.nodeKeys;
    this.holder = lock.holder;
    this.proposal = lock.fence;
    this.tauUs = tauUs;
    this.ttlMs = ttlMs;
    this.waiter = waiter;
    this.shared = lock.sharedKeys;
  }
}
