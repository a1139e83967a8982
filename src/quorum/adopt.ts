/**
 * Takes over a lock that another process detached (H1). That process sends no more top-ups, so a quorum that
 * has the lock now, and has lost no data since the detach, has had it all along (E6).
 * Kernel: mutual exclusion (S1) depends on this file (spec/audit.md).
 */
import { leadMs, reliableMs } from "../clock/validity.ts";
import type { KernelContext } from "./context.ts";
import { extendRequest, isVouchedFor } from "./extend.ts";
import { Grant, type HeldLock, VotedLock } from "./held-lock.ts";
import { Tally } from "./tally.ts";
import { verify } from "./verify.ts";

export type DetachedLock = Pick<
  HeldLock,
  "nodeKeys" | "holder" | "fence" | "largestProposal" | "sharedKeys"
> & {
  /** Its lease goes on in another thread, and may rely on any node that still has it (H2). */
  readonly isInUse?: boolean;
};

/** `slow`: extended with too little validity left (S6). After `slow` and `unknown` the token is still usable. */
export type Adoption = Grant | { readonly kind: "slow" | "lost" | "unknown"; readonly tally: Tally };

export async function adopt(
  context: KernelContext,
  detached: DetachedLock,
  ttlMs: number,
  minValidityMs: number,
): Promise<Adoption> {
  const { clock, proposals, rules, voters } = context;
  const lock = new VotedLock(context, detached, detached.holder, detached.fence);
  lock.largestProposal = detached.largestProposal;
  lock.provenFence = detached.largestProposal;
  proposals.learn(lock.nodeKeys, lock.largestProposal);
  // The token doesn't say which nodes were sent a top-up (K4). One may still be on its way, so all of them will need the release.
  voters.nodes.forEach((_, index) => {
    lock.presence.doubt(index);
    if (lock.largestProposal > lock.fence) lock.presence.noteTopUp(index, lock.largestProposal);
  });
  const waitMs = topUpAheadMs(lock);
  if (waitMs > 0) await new Promise<void>((resolve) => clock.at(clock.now() + waitMs, resolve));
  // Where a quarantine outlasts every lock, none comes back from before another holder's.
  const needsVouching = lock.horizonMs < Infinity;
  const finding = await verify(lock, (index, hasLock) => {
    const { firstFloor = -Infinity, isQuarantined } = voters.nodes[index] ?? {};
    // Another library's lock has no fence to date it by, so its proof begins here.
    if (lock.fence === 0) lock.provenFence = Math.max(lock.provenFence, firstFloor + 1);
    if (!hasLock || (needsVouching && firstFloor >= lock.provenFence)) return "gone";
    lock.presence.set(index, "holds");
    return isQuarantined === true ? "held for now" : "held";
  });
  // The top-ups on these nodes were sent under the detached lease.
  lock.presence.renew();

  // Only the nodes that had the lock are asked, since only they show that it was held without a gap (E2).
  const heldBefore = lock.presence.holders();
  const t0 = clock.now();
  const request = extendRequest(lock, ttlMs, t0);
  const requestFor = (index: number) => (heldBefore[index] ? request : undefined);
  const tally = new Tally(context, t0, request.tauUs, requestFor, lock.presence.countsFromUs());
  const longestMs = reliableMs(ttlMs, rules);
  await voters.poll(tally, { timeoutMs: Math.min(rules.nodeTimeoutMs, longestMs), longestMs });
  lock.follow(tally, ttlMs);

  const validUntil = t0 + reliableMs(ttlMs, rules);
  const leftMs = validUntil - clock.now();
  const isWon = tally.won && (!needsVouching || isVouchedFor(lock, tally));
  if (isWon && leftMs > 0 && leftMs >= minValidityMs) return new Grant(lock, tally, ttlMs, validUntil);
  if (isWon || finding !== "lost") return { kind: isWon ? "slow" : "unknown", tally };
  // The remains on a minority of nodes would block other clients.
  if (detached.isInUse !== true) lock.releaseEverywhere(true);
  return { kind: "lost", tally };
}

/** The time until a correct clock reaches the last top-up's proposal, which may be `leadMs` ahead. No extension counts before then (K4, N8). */
function topUpAheadMs({ context, fence, largestProposal }: VotedLock): number {
  const { clock, nodeTime, rules } = context;
  if (largestProposal <= fence) return 0;
  const aheadMs = (largestProposal - nodeTime.estimateUs(clock.now())) / 1_000;
  return Math.min(aheadMs, leadMs(rules.clockWindowMs)) + rules.clockWindowMs / 2;
}
