/**
 * A lock on the nodes, and the border of the kernel. Outside code gets a `Grant` with a `HeldLock`: it cannot
 * make either or set a validity, and assertions stop it from ending a lock under a valid lease.
 * Kernel: mutual exclusion (S1) depends on this file (spec/audit.md).
 */
import { assert } from "../support/assert.ts";
import type { Clock, Instant } from "../clock/clock.ts";
import { surelyExpiredMs, validityMs } from "../clock/validity.ts";
import type { Configured } from "../node/configuration.ts";
import type { AcquireRequest, Extended, LockNode, Request, SharedKeys, Vote } from "../node/lock-node.ts";
import { quorumOf } from "../node/majority.ts";
import type { AttemptRequest } from "./attempt.ts";
import type { KernelContext } from "./context.ts";
import { extend, isGone, type Renewal, restore } from "./extend.ts";
import { LockPresence } from "./lock-presence.ts";
import type { Tally } from "./tally.ts";
import { type Finding, verify } from "./verify.ts";

type KernelOnly = "context" | "presence" | "follow" | "followExchange" | "record" | "setValidity";

/** A lock as code outside the kernel sees it. */
export type HeldLock = Readonly<Omit<VotedLock, KernelOnly>>;

/** What a lock needs to know of its lease: see lease/lease-state.ts. */
export interface LockLease extends Configured {
  readonly clock: Clock;
  /** Whether the holder has called `downgrade` (J6). */
  readonly allowsReaders: boolean;
  isHeld(): boolean;
  /** False once the lease is released or lost. A lease that has expired by `now` is lost by this call. */
  isOpenAt(now: Instant): boolean;
  /** An extension that had timed out was confirmed after all (K3). */
  onLateExtension(tally: Tally): void;
}

/** The result of `lease.release`. */
export interface ReleaseReport {
  /**
   * `released`: a quorum of nodes confirmed the release within the validity. `expired`: the validity had ended before the release; nodes that still
   * had the lock released it anyway. `uncertain`: too few nodes confirmed in time; the others are retried in the background until the ttl expires.
   * `detached`: the lock was left to an adopter, or to expire.
   */
  readonly outcome: "released" | "expired" | "uncertain" | "detached";
  /** Names of the nodes that may still hold the lock, at most until its ttl expires. */
  readonly uncertain: readonly string[];
}

/** What the thread that renews a lock reports of it. */
export type LockTimes = Pick<HeldLock, "endsAt" | "validUntil" | "confirmedAt" | "ttlMs" | "waiting">;

export class VotedLock implements Extended {
  readonly context: KernelContext;
  readonly presence: LockPresence;
  readonly nodeKeys: readonly string[];
  readonly holder: string;
  readonly fence: number;
  sharedKeys: SharedKeys;
  /** The release raises the fence to this, so that the nodes refuse a late acquire or top-up of this lock (R2, K4). */
  largestProposal: number;
  /** Above the first floor of every node in a round that has counted, and below that of every later incarnation (E6). */
  provenFence: number;
  /** The ttl and t0 of the last round that moved `endsAt`. */
  ttlMs = 0;
  extendedAt: Instant = -Infinity;
  /** The nodes have the lock until then, unless they lose their data. */
  endsAt: Instant = -Infinity;
  /** The t0 of the last round that counted. */
  confirmedAt: Instant = -Infinity;
  /** No other client gets the keys until then, even if the nodes lose their data (K13). Between this and `endsAt`, the lock is in doubt. */
  validUntil: Instant = -Infinity;
  /** The t0 of the last round that was sent in doubt (E6). */
  doubtedAt: Instant = -Infinity;
  /** No request extends a lock that is not `open`. A `detached` one belongs to its adopter. */
  state: "open" | "ended" | "detached" = "open";
  lease: LockLease | undefined;
  /** Its lease is over, and it gets no other. So no limit applies to its ttl, and no quarantine waits for it (O1). */
  hasNoLease = false;
  /** The votes on the last failed extension. */
  failure: Tally | undefined;
  /** The length of the nodes' queues at the last extension (Q7). */
  waiting = 0;
  /** Whether a node notified a waiter of the release (Q6). */
  hasNotifiedWaiter = false;
  wire: Extended["wire"];
  /** The latest end that any request has asked for, whether or not it has counted. */
  askedUntil: Instant = -Infinity;
  /** The latest t0 and the longest ttl of any request, whichever replies were lost. */
  #askedAt: Instant = -Infinity;
  #longestTtlMs = 0;

  constructor(
    context: KernelContext,
    keys: Pick<AttemptRequest, "nodeKeys" | "sharedKeys">,
    holder: string,
    fence: number,
  ) {
    this.context = context;
    this.presence = new LockPresence(context.voters.nodes.length);
    this.nodeKeys = keys.nodeKeys;
    this.sharedKeys = keys.sharedKeys;
    this.holder = holder;
    this.fence = this.largestProposal = this.provenFence = fence;
  }

  get nodes(): readonly Pick<LockNode, "name" | "isFlushed" | "isHealthy" | "isQuarantined">[] {
    return this.context.voters.nodes;
  }

  get horizonMs(): number {
    return this.context.rules.horizonMs ?? Infinity;
  }

  get nodeTime(): Pick<KernelContext["nodeTime"], "estimateUs"> {
    return this.context.nodeTime;
  }

  /** Locks of one batch can be extended together: one key each, which the same quorum has (K3). Undefined for any other lock. */
  get batch(): number | undefined {
    const { nodeKeys, presence } = this;
    if (nodeKeys.length > 1) return undefined;
    return presence.isOnAllNodes || presence.isOnQuorum(quorumOf(this.nodes.length))
      ? presence.pattern
      : undefined;
  }

  /** Whether a node that probably can vote has not confirmed the lock (K4). */
  get needsRestoring(): boolean {
    return this.nodes.some(({ isHealthy }, index) => isHealthy && this.presence.of(index) !== "holds");
  }

  /** Never rejects, and never shortens the validity. No validity is needed after `until`. A ttl of 0 only confirms the lock (K13). */
  extend(ttlMs: number, until: Instant = Infinity): Promise<Renewal> {
    return this.context.limitExtension(() => extend(this, ttlMs, until));
  }

  /** Never rejects: see extend.ts. */
  restore(): Promise<Pick<Renewal, "tally">> {
    return this.context.limitExtension(() => restore(this));
  }

  /**
   * Whether another library, which knows no quarantine and leaves no fence, may have held the keys, or a client that ignores evictions.
   * No round counts any more (E5).
   */
  get isExposed(): boolean {
    const { wasEmptied, mayBeEvicted } = this.presence;
    return wasEmptied && (this.context.rules.redlockClients === true || mayBeEvicted);
  }

  /** Whether no node awaits its reclaim (E5). */
  get isRestored(): boolean {
    return this.nodes.every((_, index) => this.presence.of(index) !== "emptied");
  }

  /** Whether a quorum has lacked the lock, so that another client may have held it (E2). */
  get isGone(): boolean {
    return isGone(this);
  }

  verify(): Promise<Finding> {
    return verify(this);
  }

  /** Never rejects: see release.ts. */
  release(beganAt?: Instant, endsAt?: Instant): Promise<ReleaseReport> {
    return this.context.release(this, beganAt, endsAt);
  }

  /** Shares all keys (J6). The nodes learn it from the next extension. */
  share(): void {
    assert(this.lease?.allowsReaders !== false, "readers would join a holder that still writes");
    this.sharedKeys = this.nodeKeys;
    this.wire = undefined;
  }

  outliveLease(): void {
    assert(this.lease?.isHeld() !== true, "a valid lease would rely on a ttl that no marker records");
    this.hasNoLease = true;
  }

  attach(lease: LockLease): void {
    assert(this.lease === undefined && this.state === "open", "a grant would be used twice");
    assert(!this.hasNoLease, "a lease would rely on a ttl that no marker records");
    const { rules, shardName = "", voters } = this.context;
    // The validity and the quorum were computed from this context, which code outside the kernel has put together.
    assert(lease.clock === this.context.clock, "a lease would expire by another clock than its lock");
    assert(lease.configuration === rules.configuration, "a lease would come from another locker");
    rules.configuration?.assertTerms(rules);
    rules.configuration?.assertVoters(shardName, voters.nodes, this.nodeKeys);
    assert(this.validUntil <= this.confirmedAt + this.horizonMs, "a lease would outlast the quarantine");
    this.lease = lease;
  }

  end(state: "ended" | "detached"): void {
    assert(this.lease?.isHeld() !== true, "a lock would end under a valid lease");
    assert(this.state === "open" || this.state === state, "a lock would be both released and detached");
    this.state = state;
  }

  /** Leaves all rounds to an adopter in another thread, while the lease goes on here (H2). */
  entrust(): void {
    assert(this.state === "open", "a lock would have two owners");
    this.state = "detached";
  }

  followKeeper({ endsAt, validUntil, confirmedAt, ttlMs, waiting }: LockTimes): void {
    assert(this.state === "detached", "a lock's own rounds would not decide its validity");
    Object.assign(this, { endsAt, validUntil, confirmedAt, ttlMs, waiting });
  }

  /** Ends this lock, and returns the request that replaces it (X1). */
  exchangeFor({ keys, holder, proposal, tauUs, ttlMs }: AcquireRequest): Request {
    this.end("ended");
    return { op: "exchange", keys, holder, proposal, tauUs, ttlMs, from: this.holder };
  }

  /** Sends a release to every node that has the lock or may still get it (C5). Returns their indices. */
  releaseEverywhere(wakes: boolean, onVote?: (vote: Vote, index: number) => void): number[] {
    this.end("ended");
    const { nodeKeys: keys, holder, largestProposal: proposal, sharedKeys: shared } = this;
    const request = { op: "release", keys, holder, proposal, wakes, shared } as const;
    const expiresBy = this.#askedAt + surelyExpiredMs(this.#longestTtlMs, this.context.rules);
    const asked = this.presence.possible();
    for (const index of asked) {
      this.context.voters.nodes[index]?.ensureReleased(request, expiresBy, (vote) => {
        if (vote.kind === "granted") this.presence.set(index, "absent");
        if (vote.kind === "granted" && vote.woke === true) this.hasNotifiedWaiter = true;
        onVote?.(vote, index);
      });
    }
    return asked;
  }

  /** The report on a release that began at `beganAt`. A confirmation after the validity does not count (K8). */
  report(beganAt: Instant, isConfirmed: boolean): ReleaseReport {
    const { clock } = this.context;
    const uncertain = this.presence.possible().map((index) => this.nodes[index]?.name ?? "");
    if (beganAt >= this.validUntil) return { outcome: "expired", uncertain };
    return { outcome: isConfirmed && clock.now() < this.validUntil ? "released" : "uncertain", uncertain };
  }

  /** Records the votes so far on an acquire or extension. A silent node may still execute it. */
  record({ t0, votes, asked }: Tally, ttlMs: number): void {
    this.#askedAt = Math.max(this.#askedAt, t0);
    this.#longestTtlMs = Math.max(this.#longestTtlMs, ttlMs);
    this.askedUntil = Math.max(this.askedUntil, t0 + ttlMs);
    for (let index = 0; index < votes.length; index++)
      if (asked[index] === true) this.#recordVote(votes[index], index);
  }

  /** Records the votes so far, and each late one. */
  follow(tally: Tally, ttlMs: number): void {
    this.record(tally, ttlMs);
    tally.onLateVote((vote, index) => this.#recordVote(vote, index, tally.won));
  }

  /** A node that grants the exchange no longer has this lock. */
  followExchange(tally: Tally): void {
    const record = (vote: Vote | undefined, index: number): void => {
      if (vote?.kind === "granted") this.presence.set(index, "absent");
    };
    tally.votes.forEach(record);
    tally.onLateVote(record);
  }

  /** A round has counted. It moves the end no further than `endsBy`. */
  setValidity(t0: Instant, ttlMs: number, validUntil: Instant, endsBy: Instant = Infinity): void {
    assert(validUntil >= this.validUntil, "a promised validity would shrink");
    this.confirmedAt = Math.max(this.confirmedAt, t0); // Its repeat may have counted first (K3).
    this.validUntil = validUntil;
    const endsAt = Math.min(t0 + validityMs(ttlMs, this.context.rules), endsBy);
    if (endsAt <= this.endsAt) return;
    this.endsAt = endsAt;
    this.extendedAt = t0;
    this.ttlMs = ttlMs;
  }

  #recordVote(vote: Vote | undefined, index: number, isOutvoted?: boolean): void {
    this.presence.recordVote(index, vote, isOutvoted);
    // Not from HELD: a loser would outbid a distant waiter's proposal on the nodes that it has yet to reach (Q9, R2).
    if (vote?.kind === "refused" && vote.reason === "stale")
      this.context.proposals.learn(this.nodeKeys, vote.fence);
  }
}

/** The only way to a lease. Its private field keeps other objects from passing as one. */
export class Grant {
  readonly kind = "granted";
  readonly lock: HeldLock;
  /** For reports: the votes on the acquire or the holder's last `extend`. Undefined if every node granted. */
  tally: Tally | undefined;
  readonly #presence: LockPresence;

  constructor(lock: VotedLock, tally: Tally, ttlMs: number, validUntil: Instant) {
    assert(tally.won, "a lock would be granted without a quorum");
    lock.setValidity(tally.t0, ttlMs, validUntil);
    this.lock = lock;
    this.tally = tally;
    this.#presence = lock.presence;
  }

  /** Drops the votes once all nodes have the lock, to save memory per lease. */
  compact(): void {
    if (this.#presence.isOnAllNodes) this.tally = undefined;
  }
}
