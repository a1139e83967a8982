/**
 * Extends one lock (E2, K3, K4). No other file prolongs a validity.
 * Kernel: mutual exclusion (S1) depends on this file (docs/audit.md).
 */
import { assert } from "../support/assert.ts";
import type { Instant } from "../clock/clock.ts";
import { ttlForValidityMs, validityMs } from "../clock/validity.ts";
import type { AcquireRequest, ExtendRequest, Request } from "../node/lock-node.ts";
import type { Poll } from "./context.ts";
import type { VotedLock } from "./held-lock.ts";
import { quorumOf } from "../node/majority.ts";
import { Tally } from "./tally.ts";

/** `unknown`: too few nodes replied, and the old validity stands. `tally` is absent if no node was asked. */
export type Renewal = { readonly tally?: Tally } & (
  { readonly kind: "renewed" | "unknown" } | { readonly kind: "lost"; readonly cause: "gone" | "expired" }
);

export async function extend(lock: VotedLock, askedTtlMs: number, until: Instant): Promise<Renewal> {
  const { context, presence } = lock;
  const { clock, rules, voters } = context;
  // Late votes may have proved the loss (E2). A lost lock must not be put back.
  if (isGone(lock) || lock.state !== "open") return { kind: "lost", cause: "gone" };
  const t0 = clock.now();
  const remainingMs = lock.validUntil - t0;
  if (remainingMs <= 0) return { kind: "lost", cause: "expired" };

  // The ttl must cover the validity that was already promised.
  const wantedTtlMs = Math.min(askedTtlMs, ttlForValidityMs(until - t0, rules));
  const ttlMs = Math.min(Math.max(wantedTtlMs, ttlForValidityMs(remainingMs, rules)), rules.maxTtlMs);
  const request = extendRequest(lock, ttlMs, t0);
  // Only nodes that had the lock before this round count, since a rival may have held it on the others (E2).
  const tally = new Tally(context, t0, request.tauUs, withTopUps(lock, request), presence.countsFromUs());
  await voters.poll(tally, extensionPoll(rules.nodeTimeoutMs, remainingMs));
  lock.follow(tally, ttlMs);
  const now = clock.now();
  if (renew(lock, tally, ttlMs, now)) return { kind: "renewed", tally };
  tally.onLateVote(() => renewLate(lock, tally, ttlMs));
  if (now >= lock.validUntil) return { kind: "lost", cause: "expired", tally };
  return isGone(lock) ? { kind: "lost", cause: "gone", tally } : { kind: "unknown", tally };
}

/** A round that moves no validity (K4). It finds the nodes that lack the lock, or puts the lock back there. */
export async function restore(lock: VotedLock): Promise<Pick<Renewal, "tally">> {
  const { context, presence } = lock;
  const { clock, rules, voters } = context;
  const t0 = clock.now();
  const remainingMs = lock.validUntil - t0;
  if (isGone(lock) || lock.state !== "open" || remainingMs <= 0) return {};

  const ttlMs = Math.min(ttlForValidityMs(remainingMs, rules), rules.maxTtlMs);
  const request = extendRequest(lock, ttlMs, t0);
  const tally = new Tally(context, t0, request.tauUs, withTopUps(lock, request), presence.countsFromUs());
  await voters.poll(tally, extensionPoll(rules.nodeTimeoutMs, remainingMs));
  lock.follow(tally, ttlMs);
  if (tally.won && clock.now() < lock.validUntil) presence.renew();
  else lock.failure = tally;
  return { tally };
}

/** By node: the extension, or a top-up if the node lacks the lock. */
function withTopUps(lock: VotedLock, extension: ExtendRequest): (index: number) => Request {
  const { presence } = lock;
  // The nodes in quarantine may have restarted from a disk without the release (E4). A request without a validity isn't sent there.
  const request = presence.mayBeReleased ? { ...extension, validUntil: undefined } : extension;
  let topUp: AcquireRequest | undefined;
  const requestFor = (index: number): Request => {
    if (!presence.needsTopUp(index)) return request;
    presence.noteLacking(index);
    topUp ??= topUpRequest(lock, request);
    presence.noteTopUp(index, topUp.proposal);
    return topUp;
  };
  return requestFor;
}

/** An extension counts only if a quorum confirmed it within the old validity (K3). */
export function renew(lock: VotedLock, tally: Tally, ttlMs: number, now: Instant): boolean {
  lock.waiting = 0;
  for (const vote of tally.votes)
    if (vote?.kind === "granted") lock.waiting = Math.max(lock.waiting, vote.waiting ?? 0);
  if (!tally.won || now >= lock.validUntil) {
    lock.failure = tally;
    return false;
  }
  // A lease can expire before its lock (K8). It must be lost before the validity moves, or it would revive.
  lock.lease?.isOpenAt(now);
  lock.presence.renew();
  prolong(lock, tally.t0, ttlMs);
  return true;
}

/** Votes that arrive after the timeout still count, unless a quorum has lacked the lock since (K3, E2). */
export function renewLate(lock: VotedLock, tally: Tally, ttlMs: number): void {
  if (tally.t0 <= lock.extendedAt || isGone(lock) || tally.grants() < quorumOf(tally.votes.length)) return;
  const now = lock.context.clock.now();
  if (now >= lock.validUntil || lock.lease?.isOpenAt(now) === false) return;
  prolong(lock, tally.t0, ttlMs);
  lock.lease?.onLateExtension(tally);
}

function prolong(lock: VotedLock, t0: Instant, ttlMs: number): void {
  lock.setValidity(t0, ttlMs, Math.max(lock.validUntil, t0 + validityMs(ttlMs, lock.context.rules)));
}

export function isGone({ presence, context }: VotedLock): boolean {
  return presence.isGoneFrom(quorumOf(context.voters.nodes.length));
}

/** Waits for a busy node until the validity ends, since a second request would only queue behind this one (C3). */
export function extensionPoll(nodeTimeoutMs: number, remainingMs: number): Poll {
  return { timeoutMs: Math.min(nodeTimeoutMs, remainingMs / 2), patienceMs: remainingMs };
}

export function extendRequest(lock: VotedLock, ttlMs: number, t0: Instant): ExtendRequest {
  assert(ttlMs > 0, "an extension would have no ttl");
  const tauUs = lock.context.nodeTime.estimateUs(t0);
  const { nodeKeys: keys, holder, sharedKeys: shared, validUntil } = lock;
  return { op: "extend", keys, holder, tauUs, ttlMs, shared, validUntil };
}

/** Puts the lock back on a node, by an ACQUIRE of the same holder with a fresh proposal (K4). */
function topUpRequest(
  lock: VotedLock,
  { keys, holder, tauUs, ttlMs, shared, validUntil }: ExtendRequest,
): AcquireRequest {
  const proposal = lock.context.proposals.next(keys, tauUs);
  lock.largestProposal = Math.max(lock.largestProposal, proposal);
  return { op: "acquire", keys, holder, proposal, tauUs, ttlMs, shared, validUntil, isTopUp: true };
}
