/**
 * Whether a lease is valid. It reads the clock each time it is asked (K1), aborts the signal, by a local timer or at a check,
 * before the validity ends (K2), and never revives a lease that is lost or released. A lease whose lock outlasts its validity is in
 * doubt in between, unless its holder has been told (E6).
 * Kernel: mutual exclusion (S1) depends on this file, which decides `isHeld()` (spec/audit.md).
 */
import { assert } from "../support/assert.ts";
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import { guardMs } from "../clock/validity.ts";
import type { Configuration } from "../node/configuration.ts";
import type { Grant, HeldLock, LockLease } from "../quorum/held-lock.ts";
import type { Tally } from "../quorum/tally.ts";
import type { LockKeys } from "./lock-keys.ts";

export type DetectedLoss = "expired" | "gone" | "max-hold" | "closed";

/** The keys that the caller asked for, and the limits that end a lease before its lock. */
export interface LeaseLimits {
  readonly asked: LockKeys;
  /** Infinity for no limit. */
  readonly maxHoldMs: number;
  /** The part of the ttl that is reserved for the last writes of a lost holder. */
  readonly lockDelayMs: number;
  /** The same, as a part of the validity. */
  readonly reserveMs: number;
  /** The caller's ttl, if it is shorter than the lock's and nothing extends it by itself (K14). */
  readonly shortTtlMs?: number | undefined;
  /** The holder of a plain lock of holdfast/redlock has no signal, and works on whatever happens. */
  readonly cannotBeTold?: boolean;
  /** The lease renews although its call didn't ask for that (K15). */
  readonly mayBeDropped?: boolean;
}

/**
 * How much running time a process gets to confirm a lease after a pause. A shorter time would not cover a new connection; a longer one
 * delays the signal of a holder that is cut off.
 */
const DOUBT_MS = 1_000;

/** Nothing is due in this part of a first validity, and most leases end in it. So they cost one timer, and no plan for their renewal. */
const YOUNG_FRACTION = 1 / 8;

export abstract class LeaseState<Reason> implements LockLease {
  readonly lock: HeldLock;
  readonly acquiredAt: Instant;
  readonly clock: Clock;
  readonly #limits: LeaseLimits;
  /** `until` freezes the validity, so that a later extension cannot restore the lease (K3). */
  #loss: { readonly cause: DetectedLoss; readonly reason: Reason; readonly until: Instant } | undefined;
  #hasEnded = false;
  #endReason: Reason | undefined;
  #allowsReaders = false;
  #abort: AbortController | undefined;
  #timer: Timer;
  #isYoung = true;
  #shortUntil: Instant;

  constructor({ lock }: Grant, limits: LeaseLimits, clock: Clock) {
    assert(limits.asked.areLockedBy(lock) && limits.reserveMs >= 0, "a lease would exceed its grant");
    this.lock = lock;
    this.acquiredAt = lock.extendedAt;
    this.clock = clock;
    this.#limits = limits;
    this.#shortUntil = this.acquiredAt + (limits.shortTtlMs ?? Infinity);
    lock.attach(this);
    this.#timer = clock.at(this.youngUntil, () => this.watch());
  }

  abstract onLateExtension(tally: Tally): void;
  protected abstract reasonFor(cause: DetectedLoss | "released"): Reason;
  /** Called once, if the lease outlives its youth. */
  protected abstract onWatched(): void;
  /** Called before and after the signal aborts. */
  protected abstract onLost(cause: DetectedLoss): void;
  protected abstract onAborted(): void;
  /** A timer that discounts the pauses of this process. Only a signal depends on it, and no validity. */
  protected abstract afterRunningFor(ms: number, run: () => void): Timer;

  /** The keys of the call that this lease answers. */
  get asked(): LockKeys {
    return this.#limits.asked;
  }

  get configuration(): Configuration | undefined {
    return this.asked.configuration;
  }

  get allowsReaders(): boolean {
    return this.#allowsReaders;
  }

  /** Only `Lease.downgrade` calls this, so no other path can share the lock (J6). */
  allowReaders(): void {
    this.#allowsReaders = true;
  }

  /** Neither released nor lost, as far as was noticed: `loss` also reads the clock. */
  get isOpen(): boolean {
    return this.#loss === undefined && !this.#hasEnded;
  }

  get validUntil(): Instant {
    return Math.min(this.#loss?.until ?? this.endsAt, this.lock.validUntil);
  }

  /** The end of the validity, ignoring a loss. */
  get grantedUntil(): Instant {
    return Math.min(this.endsAt, this.lock.validUntil);
  }

  protected get youngUntil(): Instant {
    return this.acquiredAt + YOUNG_FRACTION * (this.grantedUntil - this.acquiredAt);
  }

  /** When the lease ends unless it is extended. Until then, a confirmation is enough to move the validity (K13). */
  get endsAt(): Instant {
    const { maxHoldMs, reserveMs } = this.#limits;
    return Math.min(this.lock.endsAt - reserveMs, this.acquiredAt + maxHoldMs, this.#shortUntil);
  }

  /** Whether the validity has ended, but a confirmation can still continue it (E6). */
  get isInDoubt(): boolean {
    const { validUntil } = this.lock;
    const endsAt = this.#loss?.until ?? this.endsAt;
    if (validUntil >= endsAt || this.#hasEnded) return false;
    const now = this.clock.now();
    return now >= validUntil && now < endsAt;
  }

  /** Whether a ttl that is shorter than its lock's ends the lease (K14). */
  protected get isShort(): boolean {
    return this.#shortUntil === this.endsAt;
  }

  /** Call after an extension that began at `t0`. */
  prolongShort(t0: Instant, ttlMs: number): void {
    if (this.isOpen) this.#shortUntil = Math.max(this.#shortUntil, t0 + ttlMs);
  }

  remainingMs(): number {
    return this.#hasEnded ? 0 : Math.max(0, this.validUntil - this.clock.now());
  }

  isHeld(): boolean {
    return this.remainingMs() > 0;
  }

  isOpenAt(now: Instant): boolean {
    if (now >= this.endsAt) this.#expire();
    return this.isOpen;
  }

  /** Detects an expiry even if a blocked event loop has delayed the timer (K8). */
  loss(): Reason | undefined {
    if (this.isOpen) this.isOpenAt(this.clock.now());
    return this.#loss?.reason;
  }

  /** The controller is made on demand, since most holders never read the signal. */
  signal(Controller: new (check: () => Reason | undefined) => AbortController): AbortSignal {
    const wasUnheard = this.#isUnheard;
    this.#abort ??= new Controller(() => this.#checkSignal());
    if (wasUnheard && this.isOpen) this.watch();
    if (this.#loss !== undefined) this.#abort.abort(this.#loss.reason);
    return this.#abort.signal;
  }

  /**
   * Runs at each check of the signal, since a busy process runs no timer. After a release, the check fails although the signal has not
   * fired (K2). A holder that is told keeps no lease in doubt (E6).
   */
  #checkSignal(): Reason | undefined {
    if (this.#hasEnded) return (this.#endReason ??= this.reasonFor("released"));
    if (this.clock.now() >= this.endsAt - this.#warningMs) this.#expire();
    else if (!this.isHeld()) this.lose("expired");
    return undefined;
  }

  /** `isWarning`: the holder may finish its work until the lease ends, and a confirmation then still counts (K2, K10). */
  lose(cause: DetectedLoss, isWarning: boolean = cause === "closed"): void {
    if (!this.isOpen) return;
    const reason = this.reasonFor(cause);
    const until = isWarning ? this.endsAt : this.grantedUntil;
    this.#loss = { cause, reason, until: cause === "gone" ? -Infinity : until };
    this.#timer.cancel();
    this.onLost(cause);
    this.#abort?.abort(reason);
    this.onAborted();
  }

  /** Ends the validity, as a release or detach must do first. If it is still valid, a closing locker no longer counts as a loss (K10). */
  protected end(): void {
    if (this.#loss?.cause === "closed" && this.isHeld()) this.#loss = undefined;
    this.#hasEnded = true;
    this.#timer.cancel();
  }

  /** Sets the guard timer anew, which ends the lease's youth. */
  protected watch(): void {
    const wasYoung = this.#isYoung;
    this.#isYoung = false;
    this.#timer.cancel();
    this.#timer = this.#setGuardTimer();
    if (wasYoung) this.onWatched();
  }

  /** For a released lease whose work still runs. */
  abortSignal(reason: Reason): void {
    (this.#abort ??= new AbortController()).abort(reason);
  }

  /** For a lost lease: runs `run` when no confirmation can continue its validity, unless it is released first. */
  protected atExpiry(run: () => void): void {
    this.#timer = this.clock.at(this.#loss?.until ?? this.endsAt, run);
  }

  #expire(): void {
    const { maxHoldMs, reserveMs } = this.#limits;
    const lockEndsAt = Math.min(this.lock.endsAt - reserveMs, this.#shortUntil);
    this.lose(this.acquiredAt + maxHoldMs < lockEndsAt ? "max-hold" : "expired", true);
  }

  /**
   * Aborts the signal shortly before the validity ends (K2). The timer is set again when it fires, so that an extension costs no timer.
   * It also keeps the process alive, but for a lease that renews unasked only until its first extension (K15).
   */
  #setGuardTimer(): Timer {
    const unref = this.#limits.mayBeDropped === true && this.lock.confirmedAt > this.acquiredAt;
    const [{ endsAt }, { validUntil, horizonMs }] = [this, this.lock];
    // A warning ends the confirmations, and a holder that can't hear it needs them until its end (K13).
    const abortsAt = this.#isUnheard ? endsAt : endsAt - this.#warningMs;
    const lapsesAt = validUntil < endsAt && !this.#isUnheard ? validUntil - guardMs(horizonMs) : Infinity;
    if (lapsesAt < abortsAt) return this.clock.at(lapsesAt, () => this.#onUnconfirmed(validUntil), unref);
    const onDue = (): void => {
      if (this.endsAt > endsAt) this.#timer = this.#setGuardTimer();
      else this.#expire();
    };
    return this.clock.at(abortsAt, onDue, unref);
  }

  protected get hasSignal(): boolean {
    return this.#abort !== undefined;
  }

  get #warningMs(): number {
    const { maxHoldMs, lockDelayMs, shortTtlMs = Infinity } = this.#limits;
    return Math.min(guardMs(this.lock.ttlMs - lockDelayMs), maxHoldMs / 4, shortTtlMs / 4);
  }

  get #isUnheard(): boolean {
    return this.#limits.cannotBeTold === true && this.#abort === undefined;
  }

  /** Tells the holder at once if a confirmation has failed. Otherwise the process may have stood still, and gets the time for one (E6). */
  #onUnconfirmed(validUntil: Instant): void {
    const { clock, lock } = this;
    const decide = (): void => {
      if (lock.validUntil > validUntil) this.#timer = this.#setGuardTimer();
      else this.lose("expired");
    };
    if (lock.validUntil > validUntil || (lock.failure?.t0 ?? -Infinity) > lock.confirmedAt) return decide();
    const leftMs = validUntil - clock.now();
    this.#timer = this.afterRunningFor(leftMs > 0 ? leftMs / 2 : DOUBT_MS, decide);
  }
}
