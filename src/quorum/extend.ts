/**
 * Extends one lock (E2, E5, E6, K3, K4, K13). No other file prolongs a validity.
 * Kernel: mutual exclusion (S1) depends on this file (spec/audit.md).
 */
import { assert } from "../support/assert.ts";
import type { Instant } from "../clock/clock.ts";
import { reliableMs, ttlForValidityMs } from "../clock/validity.ts";
import type { AcquireRequest, ExtendRequest, Request, Vote } from "../node/lock-node.ts";
import type { ClientContext, KernelContext, Poll } from "./context.ts";
import type { VotedLock } from "./held-lock.ts";
import { quorumOf } from "../node/majority.ts";
import { Tally } from "./tally.ts";

/** `unknown`: too few nodes replied, and the old validity stands. `tally` is absent if no node was asked. */
export type Renewal = { readonly tally?: Tally } & (
  { readonly kind: "renewed" | "unknown" } | { readonly kind: "lost"; readonly cause: "gone" | "expired" }
);

/** What an extension asks, of one lock or of several. */
interface Extension {
  readonly locks: readonly VotedLock[];
  readonly request: ExtendRequest;
  readonly countsFromUs: readonly number[];
  readonly endsBy?: Instant;
  /** The ttl of a repeat that begins at `t0`. */
  readonly ttlAt: (t0: Instant) => number;
}

/** A pause of more than twice this part of the validity repeats the extensions in flight. */
const PAUSE_FRACTION = 1 / 12;

/** A ttl of 0 confirms the lock without moving its end (K13). */
export async function extend(lock: VotedLock, askedTtlMs: number, until: Instant): Promise<Renewal> {
  const { context, presence } = lock;
  const { clock } = context;
  // Late votes may have proved the loss (E2). A lost lock must not be put back.
  if (isGone(lock) || lock.state !== "open") return { kind: "lost", cause: "gone" };
  const t0 = clock.now();
  const remainingMs = lock.endsAt - t0;
  if (remainingMs <= 0) return { kind: "lost", cause: "expired" };

  const ttlMs = ttlFrom(lock, t0, askedTtlMs, until);
  const endsBy = askedTtlMs === 0 ? lock.endsAt : Infinity;
  const request = extendRequest(lock, ttlMs, t0);
  // Only nodes that had the lock before this round count, since a rival may have held it on the others (E2).
  const countsFromUs = presence.countsFromUs();
  const tally = new Tally(context, t0, request.tauUs, withTopUps(lock, request, t0), countsFromUs);
  const ttlAt = (at: Instant) => ttlFrom(lock, at, askedTtlMs, until);
  await pollExtension(context, tally, remainingMs, { locks: [lock], request, countsFromUs, endsBy, ttlAt });
  lock.follow(tally, ttlMs);
  const now = clock.now();
  // A busy process may read the votes after the validity that they give (K8).
  if (renew(lock, tally, ttlMs, now, endsBy))
    return { kind: now < lock.validUntil ? "renewed" : "unknown", tally };
  tally.onLateVote(() => renewLate(lock, tally, ttlMs, endsBy));
  if (now >= lock.endsAt) return { kind: "lost", cause: "expired", tally };
  return isGone(lock) ? { kind: "lost", cause: "gone", tally } : { kind: "unknown", tally };
}

/** The ttl must cover the end that was already promised. */
function ttlFrom(lock: VotedLock, t0: Instant, askedTtlMs: number, until: Instant): number {
  const { rules } = lock.context;
  const wantedTtlMs = Math.min(askedTtlMs, ttlForValidityMs(until - t0, rules));
  const neededMs = Math.max(wantedTtlMs, ttlForValidityMs(lock.endsAt - t0, rules));
  return lock.hasNoLease ? neededMs : Math.min(neededMs, rules.maxTtlMs);
}

/** A busy process may need several of its pauses to read the votes, so it repeats the request after each (K3, L12). */
export async function pollExtension(
  context: KernelContext,
  tally: Tally,
  remainingMs: number,
  extension: Extension,
): Promise<void> {
  const { rules, voters } = context;
  const voting = voters.poll(tally, extensionPoll(rules, remainingMs));
  const pauseMs = PAUSE_FRACTION * reliableMs(extension.request.ttlMs, rules);
  const pauses = context.afterEachPause(pauseMs, () => repeat(context, extension));
  await voting;
  pauses.cancel();
}

/** A repeat serves only valid leases. It restores no lock and passes no quarantine, and its grants count like late ones. */
function repeat(context: KernelContext, { locks, request, countsFromUs, endsBy, ttlAt }: Extension): void {
  const t0 = context.clock.now();
  const valid = locks.filter((lock) => t0 < lock.validUntil && lock.lease?.isOpenAt(t0) === true);
  if (valid.length === 0) return;
  const [ttlMs, tauUs] = [ttlAt(t0), context.nodeTime.estimateUs(t0)];
  const again = { ...request, ttlMs, tauUs, validUntil: undefined, others: request.others && valid };
  const tally = new Tally(context, t0, tauUs, toHolders(again, countsFromUs), countsFromUs);
  tally.askAll(() => valid.forEach((lock, place) => renewLate(lock, tally.part(place), ttlMs, endsBy)));
  for (const lock of valid) lock.record(tally, ttlMs);
}

/** Leaves out the nodes whose grant would not count. */
export function toHolders(
  request: ExtendRequest,
  countsFromUs: readonly number[],
): (index: number) => Request | undefined {
  return (index) => (countsFromUs[index] === Infinity ? undefined : request);
}

/** A round that moves no validity (K4). It finds the nodes that lack the lock, or puts the lock back there. */
export async function restore(lock: VotedLock): Promise<Pick<Renewal, "tally">> {
  const { context, presence } = lock;
  const { clock, rules, voters } = context;
  const t0 = clock.now();
  const remainingMs = lock.endsAt - t0;
  if (isGone(lock) || lock.state !== "open" || remainingMs <= 0) return {};

  const ttlMs = Math.min(ttlForValidityMs(remainingMs, rules), rules.maxTtlMs);
  const request = extendRequest(lock, ttlMs, t0);
  const tally = new Tally(context, t0, request.tauUs, withTopUps(lock, request, t0), presence.countsFromUs());
  await voters.poll(tally, extensionPoll(rules, remainingMs));
  lock.follow(tally, ttlMs);
  if (tally.won && counts(lock, tally, clock.now())) noteCounted(lock, tally);
  else lock.failure = tally;
  return { tally };
}

/** By node: the extension, a reclaim if it has lost the lock with its data (E5), or a top-up if it lacks the lock otherwise (K4). */
function withTopUps(lock: VotedLock, extension: ExtendRequest, t0: Instant): (index: number) => Request {
  const { context, presence } = lock;
  const isInDoubt = t0 >= lock.validUntil;
  if (isInDoubt) lock.doubtedAt = t0;
  // Only a request with a validity is sent to a node in quarantine (E4), which may have restarted from a disk without a forced release.
  // In doubt, no vote from there counts. The lock still goes back, for a holder that can't be told.
  const validUntil = presence.mayBeReleased ? undefined : isInDoubt ? lock.endsAt : lock.validUntil;
  const request = { ...extension, validUntil };
  let topUp: AcquireRequest | undefined;
  return (index) => {
    if (presence.of(index) === "emptied") return reclaimRequest(lock, request, index) ?? request;
    if (presence.mayHold(index) || isInDoubt) return request;
    presence.noteLacking(index);
    topUp ??= topUpRequest(lock, request, context.proposals.next(request.keys, request.tauUs));
    presence.noteTopUp(index, topUp.proposal);
    return topUp;
  };
}

/** Whether a round that has won shows that no other client has held the keys: by the old validity (K3), or by the nodes' word (E6). */
function counts(lock: VotedLock, tally: Tally, now: Instant): boolean {
  if (now >= lock.endsAt || lock.isExposed) return false;
  return (now < lock.validUntil && tally.t0 > lock.doubtedAt) || isVouchedFor(lock, tally);
}

/** Whether a quorum has had the lock without a break since the last round that counted (E6). */
export function isVouchedFor(lock: VotedLock, { votes }: Tally): boolean {
  return votes.filter((vote, index) => vouches(lock, vote, index)).length >= quorumOf(votes.length);
}

function vouches(
  { context, presence, provenFence }: VotedLock,
  vote: Vote | undefined,
  index: number,
): boolean {
  const isSameTerm = (context.voters.nodes[index]?.firstFloor ?? Infinity) < provenFence;
  return vote?.kind === "granted" && vote.quarantine === undefined && isSameTerm && presence.isProven(index);
}

/** The lease has had no gap until now, so the nodes of this round can vouch for it from now on (E2, E6). */
function noteCounted(lock: VotedLock, { votes }: Tally): void {
  lock.presence.renew();
  for (const [index, { firstFloor = 0 }] of lock.context.voters.nodes.entries())
    if (votes[index]?.kind === "granted") lock.provenFence = Math.max(lock.provenFence, firstFloor + 1);
}

export function renew(lock: VotedLock, tally: Tally, ttlMs: number, now: Instant, endsBy?: Instant): boolean {
  lock.waiting = 0;
  for (const vote of tally.votes)
    if (vote?.kind === "granted") lock.waiting = Math.max(lock.waiting, vote.waiting ?? 0);
  if (!tally.won || !counts(lock, tally, now)) {
    lock.failure = tally;
    return false;
  }
  // A lease can expire before its lock (K8). It must be lost before the validity moves, or it would revive.
  lock.lease?.isOpenAt(now);
  noteCounted(lock, tally);
  prolong(lock, tally.t0, ttlMs, endsBy);
  return true;
}

/** Votes that arrive after the timeout still count, unless a quorum has lacked the lock since (K3, E2). */
export function renewLate(lock: VotedLock, tally: Tally, ttlMs: number, endsBy?: Instant): void {
  if (tally.t0 <= lock.confirmedAt || isGone(lock) || tally.grants() < quorumOf(tally.votes.length)) return;
  const now = lock.context.clock.now();
  if (!counts(lock, tally, now) || lock.lease?.isOpenAt(now) === false) return;
  prolong(lock, tally.t0, ttlMs, endsBy);
  if (now < lock.validUntil) lock.lease?.onLateExtension(tally);
}

function prolong(lock: VotedLock, t0: Instant, ttlMs: number, endsBy: Instant = Infinity): void {
  const validUntil = Math.min(t0 + reliableMs(ttlMs, lock.context.rules), endsBy);
  lock.setValidity(t0, ttlMs, Math.max(lock.validUntil, validUntil), endsBy);
}

export function isGone({ presence, context }: VotedLock): boolean {
  return presence.isGoneFrom(quorumOf(context.voters.nodes.length));
}

/** Waits for a busy node until the validity ends, since a second request would only queue behind this one (C3). */
function extensionPoll(
  { nodeTimeoutMs, horizonMs = Infinity }: ClientContext["rules"],
  remainingMs: number,
): Poll {
  return {
    timeoutMs: Math.min(nodeTimeoutMs, remainingMs / 2),
    longestMs: Math.min(remainingMs, horizonMs),
  };
}

export function extendRequest(lock: VotedLock, ttlMs: number, t0: Instant): ExtendRequest {
  assert(ttlMs > 0, "an extension would have no ttl");
  const tauUs = lock.context.nodeTime.estimateUs(t0);
  const { nodeKeys: keys, holder, sharedKeys: shared, validUntil, hasNoLease } = lock;
  return { op: "extend", keys, holder, tauUs, ttlMs, shared, validUntil, hasNoLease };
}

/** It has the smallest proposal of the incarnation, which the node refuses if any client has had a key since the data was lost (E5). */
function reclaimRequest(
  lock: VotedLock,
  extension: ExtendRequest,
  index: number,
): AcquireRequest | undefined {
  const { nodes } = lock.context.voters;
  const firstFloor = nodes[index]?.firstFloor;
  if (firstFloor === undefined) return undefined;
  // The bound of K4 is for a wrong clock, and a lone node's is right by assumption.
  lock.presence.noteTopUp(index, nodes.length > 1 ? firstFloor + 1 : 0);
  return topUpRequest(lock, extension, firstFloor + 1);
}

/** Puts the lock back on a node, by an ACQUIRE of the same holder with another proposal (K4, E5). */
function topUpRequest(
  lock: VotedLock,
  { keys, holder, tauUs, ttlMs, shared, validUntil, hasNoLease }: ExtendRequest,
  proposal: number,
): AcquireRequest {
  lock.largestProposal = Math.max(lock.largestProposal, proposal);
  return {
    op: "acquire",
    keys,
    holder,
    proposal,
    tauUs,
    ttlMs,
    shared,
    validUntil,
    hasNoLease,
    isTopUp: true,
  };
}
