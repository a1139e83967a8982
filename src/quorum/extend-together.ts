/**
 * For thousands of leases: one request extends many locks (K3), at a tenth of the client's cost per lock.
 * Kernel: mutual exclusion (S1) depends on this file (spec/audit.md).
 */
import { assert } from "../support/assert.ts";
import { validityMs } from "../clock/validity.ts";
import { extendRequest, pollExtension, renew, renewLate, toHolders } from "./extend.ts";
import type { VotedLock } from "./held-lock.ts";
import { Tally } from "./tally.ts";

/** A lock whose `confirmedAt` has not moved afterwards must be extended alone. */
export async function extendTogether(due: readonly VotedLock[], ttlMs: number): Promise<{ tally?: Tally }> {
  // A batch restores no lock, so it takes only those that a quorum has (E2).
  const locks = due.filter((lock) => lock.batch !== undefined && lock.state === "open");
  const [first] = locks;
  if (first === undefined) return {};
  const { clock, rules, voters } = first.context;
  for (const node of voters.nodes) assert(node.extendsTogether === true, "a node would extend only one lock");
  const t0 = clock.now();
  const ends = locks.map(({ validUntil }) => validUntil);
  const remainingMs = Math.min(...ends) - t0;
  // The ttl must cover every validity that was already promised. It only confirms a lock that ends later (K13).
  if (remainingMs <= 0 || Math.max(...ends) > t0 + validityMs(ttlMs, rules)) return {};

  const request = { ...extendRequest(first, ttlMs, t0), validUntil: Math.min(...ends), others: locks };
  // One tally serves all locks, so a node's grant counts only from the latest time that any of them demands (K4).
  const ofLocks = locks.map(({ presence }) => presence.countsFromUs());
  const countsFromUs = voters.nodes.map((_, index) =>
    Math.max(...ofLocks.map((times) => times[index] ?? Infinity)),
  );
  const tally = new Tally(first.context, t0, request.tauUs, toHolders(request, countsFromUs), countsFromUs);
  await pollExtension(first.context, tally, remainingMs, {
    locks,
    request,
    countsFromUs,
    ttlAt: () => ttlMs,
  });
  const now = clock.now();
  const isUniform = tally.votes.every((vote) => vote?.each === undefined);
  locks.forEach((lock, place) => {
    const own = isUniform ? tally : tally.part(place);
    lock.record(own, ttlMs);
    renew(lock, own, ttlMs, now);
  });
  tally.onLateVote((vote, index) =>
    locks.forEach((lock, place) => {
      const isRenewed = lock.confirmedAt >= t0;
      lock.presence.recordVote(index, vote.each?.[place] ?? vote, isRenewed);
      if (!isRenewed) renewLate(lock, tally.part(place), ttlMs);
    }),
  );
  return { tally };
}
