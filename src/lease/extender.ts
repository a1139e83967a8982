/**
 * The extensions of one lease, one at a time: when its holder asks, and in time by itself (rule K3), which is when a third of the ttl has gone, and
 * again soon after an extension that failed, until the validity ends. A lease that nobody extends has no extender.
 */
import { assert } from "../assert.ts";
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import { sleep } from "../clock/latch.ts";
import { type NodeReport, QuorumUnreachableError } from "../errors.ts";
import type { LockKeeper, NodeAnswers, Renewal } from "../protocol/contract.ts";
import { quoted } from "../text.ts";
import type { Place } from "./beats.ts";
import type { Lease } from "./lease.ts";
import type { ExtendableLock, LeaseTerms } from "./terms.ts";

/** A retry comes after this part of the remaining validity: soon enough for several retries, late enough for an overloaded node. */
const RETRY_FRACTION = 1 / 8;
const RETRY_MS_MIN = 10;
/** `refresh` extends at most once in this time. */
const REFRESH_MS_MIN = 1_000;
/** Between two attempts to become a reader. */
const DOWNGRADE_PAUSE_MS = 100;
const NO_REPORTS = (): NodeReport[] => [];
const NOT_RENEWED: Renewal = { kind: "unknown", reports: NO_REPORTS };

export class Extender implements LockKeeper {
  /** The ttl that extensions ask for. An extension by a shorter ttl leaves it alone, since later ones have to last as long as before. */
  ttlMs: number;
  count = 0;
  /**
   * The nodes' answers to the last extension that the holder asked for, and to the last one that failed. Those to automatic extensions are not kept: where a
   * process holds thousands of leases, they would live just long enough to make most work for the garbage collector.
   */
  answers: NodeAnswers | undefined;
  lastFailure: () => readonly NodeReport[] = NO_REPORTS;
  underWay: Promise<unknown> | undefined;
  /** Whether its lease is over. */
  isStopped = false;
  readonly lock: ExtendableLock;
  /** While it waits for a beat. */
  place: Place | undefined;
  readonly #lease: Lease;
  readonly #terms: LeaseTerms;
  readonly #clock: Clock;
  readonly #acquiredAt: Instant;
  /** For the next try after one that failed. */
  #timer: Timer | undefined;

  constructor(lease: Lease, terms: LeaseTerms) {
    this.#lease = lease;
    this.lock = lease.lock;
    this.#terms = terms;
    this.#clock = terms.home.clock;
    this.#acquiredAt = lease.lock.extendedAt;
    this.ttlMs = terms.call.askedTtlMs ?? lease.lock.ttlMs;
    this.lock.keeper = this;
  }

  confirmedLate(askedAt: Instant, count: () => void): void {
    if (this.#lease.loss() !== undefined || !this.#lease.isOpen) return;
    count();
    this.#noteExtended(askedAt);
  }

  /** See `Lease.extend`. */
  async extendBy(ttlMs: number = this.ttlMs): Promise<void> {
    this.#terms.home.checkTtl(ttlMs);
    const renewal = await this.#renew(ttlMs);
    if (renewal.kind !== "renewed") {
      this.#lease.refuseEnded();
      throw this.#unreachable(`extension of ${quoted(this.#lease.keys)} not confirmed`, renewal.reports());
    }
    const loss = this.#lease.loss();
    if (loss !== undefined) throw loss;
    // Also where its holder lets go of it meanwhile: programs extend and release without waiting for either.
    this.answers = renewal;
    this.ttlMs = Math.max(this.ttlMs, ttlMs);
  }

  /** See `Lease.downgrade`. */
  async downgrade(): Promise<void> {
    while (this.underWay !== undefined) await this.underWay;
    this.#lease.assertHeld();
    this.lock.share();
    this.#terms.home.share(this.#terms);
    for (;;) {
      const { kind } = await this.#renew(this.ttlMs);
      this.#lease.assertHeld();
      if (kind === "renewed") return;
      await sleep(this.#clock, DOWNGRADE_PAUSE_MS, [this.#lease.signal]);
    }
  }

  /** See `Lease.refresh`. */
  async refresh(): Promise<"extended" | "verified"> {
    const lease = this.#lease;
    if (this.#clock.now() - this.lock.extendedAt >= Math.max(this.ttlMs / 10, REFRESH_MS_MIN)) {
      await this.extendBy();
      return "extended";
    }
    const state = await lease.verify();
    if (state === "lost" && lease.isHeld()) lease.lose("gone");
    lease.refuseEnded();
    if (state === "unknown") throw this.#unreachable(`${quoted(lease.keys)} not verified`, []);
    return "verified";
  }

  /** From now on, the lease is extended in time by itself. */
  start(): void {
    const ttlMs = this.lock.ttlMs - this.#terms.call.lockDelayMs;
    if (!this.isStopped) this.#terms.home.beats.wait(this, this.lock.extendedAt + ttlMs / 3, ttlMs);
  }

  stop(): void {
    this.isStopped = true;
    this.#timer?.cancel();
    this.#terms.home.beats.leave(this);
  }

  /** No limit, and nothing under way: the extension of the lock is one like many others. */
  isUsual(): boolean {
    const { maxHoldMs, lockDelayMs } = this.#terms.call;
    return maxHoldMs === Infinity && lockDelayMs === 0 && this.underWay === undefined && this.#lease.isOpen;
  }

  /** An extension together with others, which began at `beganAt`, is over. */
  extendedTogether(beganAt: Instant): void {
    this.underWay = undefined;
    if (!this.#lease.isOpen) return this.stop();
    if (this.lock.extendedAt < beganAt) return this.extend();
    this.#lease.settle();
    this.#noteExtended(beganAt);
    this.start();
  }

  /** In time, and again until it succeeds. */
  extend(): void {
    const before = this.lock.extendedAt;
    void this.#renew(this.ttlMs).then(() => {
      if (!this.#lease.isOpen) return this.stop();
      if (this.lock.extendedAt > before) return this.start();
      const now = this.#clock.now();
      const retryMs = Math.max(RETRY_MS_MIN, (this.#validUntil() - now) * RETRY_FRACTION);
      if (!this.isStopped) this.#timer = this.#clock.at(now + retryMs, () => this.extend());
    });
  }

  /** A process may hold thousands of leases, so this creates as few promises as possible. */
  #renew(ttlMs: number): Promise<Renewal> {
    if (this.underWay !== undefined) return this.underWay.then(() => this.#renew(ttlMs));
    const lease = this.#lease;
    if (lease.loss() !== undefined || !lease.isOpen) return Promise.resolve(NOT_RENEWED);
    const { maxHoldMs, lockDelayMs, reserveMs } = this.#terms.call;
    const beganAt = this.#clock.coarseNow();
    const formerlyUntil = this.#validUntil();
    const asked = this.lock.extend(ttlMs + lockDelayMs, this.#acquiredAt + maxHoldMs + reserveMs);
    this.underWay = asked;
    return asked.then((answered) => {
      this.underWay = undefined;
      assert(this.#validUntil() >= formerlyUntil, "an extension shortened a lease");
      // K3: with a delay the nodes have the lock still, but its holder had to stop.
      const isLate = lockDelayMs > 0 && this.#clock.now() >= formerlyUntil;
      const renewal: Renewal = isLate
        ? { kind: "lost", cause: "expired", reports: answered.reports }
        : answered;
      if (renewal.kind === "renewed") lease.loss(); // K8: the lock is extended, and `maxHoldMs` may be over.
      if (!lease.isOpen) return renewal;
      if (renewal.kind === "renewed") this.#noteExtended(beganAt);
      else this.#noteFailed(renewal);
      return renewal;
    });
  }

  #noteFailed(renewal: Exclude<Renewal, { kind: "renewed" }>): void {
    const { keys, fence } = this.#lease;
    const { kind: outcome, reports } = renewal;
    this.lastFailure = reports;
    this.#terms.home.events.emit(() => ({
      type: "extension-failed",
      keys,
      fence,
      outcome,
      remainingMs: this.#lease.remainingMs(),
      nodes: reports(),
    }));
    if (renewal.kind === "lost") this.#lease.lose(renewal.cause);
  }

  #noteExtended(beganAt: Instant): void {
    const { events } = this.#terms.home;
    this.count++;
    if (!events.isHeard) return;
    const { keys, fence } = this.#lease;
    events.emit(() => ({
      type: "extended",
      keys,
      fence,
      durationMs: this.#clock.coarseNow() - beganAt,
      remainingMs: this.#lease.remainingMs(),
    }));
    this.#lease.noteWaiters();
  }

  /** The end of what the nodes have promised. */
  #validUntil(): Instant {
    return this.lock.validUntil - this.#terms.call.reserveMs;
  }

  #unreachable(what: string, nodes: readonly NodeReport[]): QuorumUnreachableError {
    return new QuorumUnreachableError(what, this.#terms.home.quorum, nodes);
  }
}
