/**
 * Whether a lease is valid. It reads the clock each time it is asked (K1), aborts the signal by a local timer
 * before the validity ends (K2), and never revives a lease that is lost or released.
 * Kernel: mutual exclusion (S1) depends on this file, which decides `isHeld()` (docs/audit.md).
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
}

export abstract class LeaseState<Reason> implements LockLease {
  readonly lock: HeldLock;
  readonly acquiredAt: Instant;
  readonly clock: Clock;
  readonly #limits: LeaseLimits;
  /** `until` freezes the validity, so that a later extension cannot restore the lease (K3). */
  #loss: { readonly cause: DetectedLoss; readonly reason: Reason; readonly until: Instant } | undefined;
  #hasEnded = false;
  #allowsReaders = false;
  #abort: AbortController | undefined;
  #timer: Timer;

  constructor({ lock }: Grant, limits: LeaseLimits, clock: Clock) {
    assert(limits.asked.areLockedBy(lock) && limits.reserveMs >= 0, "a lease would exceed its grant");
    this.lock = lock;
    this.acquiredAt = lock.extendedAt;
    this.clock = clock;
    this.#limits = limits;
    lock.attach(this);
    this.#timer = this.#setGuardTimer();
  }

  abstract onLateExtension(tally: Tally): void;
  protected abstract reasonFor(cause: DetectedLoss): Reason;
  /** Called before and after the signal aborts. */
  protected abstract onLost(cause: DetectedLoss): void;
  protected abstract onAborted(): void;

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
    return this.#loss?.until ?? this.grantedUntil;
  }

  /** The end of the validity, ignoring a loss. */
  get grantedUntil(): Instant {
    const { maxHoldMs, reserveMs } = this.#limits;
    return Math.min(this.lock.validUntil - reserveMs, this.acquiredAt + maxHoldMs);
  }

  remainingMs(): number {
    return this.#hasEnded ? 0 : Math.max(0, this.validUntil - this.clock.now());
  }

  isHeld(): boolean {
    return this.remainingMs() > 0;
  }

  isOpenAt(now: Instant): boolean {
    if (now >= this.grantedUntil) this.#expire();
    return this.isOpen;
  }

  /** Detects an expiry even if a blocked event loop has delayed the timer (K8). */
  loss(): Reason | undefined {
    if (this.isOpen) this.isOpenAt(this.clock.now());
    return this.#loss?.reason;
  }

  /** The controller is made on demand, since most holders never read the signal. */
  signal(Controller: new () => AbortController): AbortSignal {
    this.#abort ??= new Controller();
    if (this.#loss !== undefined) this.#abort.abort(this.#loss.reason);
    return this.#abort.signal;
  }

  lose(cause: DetectedLoss): void {
    if (!this.isOpen) return;
    const reason = this.reasonFor(cause);
    this.#loss = { cause, reason, until: cause === "gone" ? -Infinity : this.grantedUntil };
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

  /** For a released lease whose work still runs. */
  abortSignal(reason: Reason): void {
    (this.#abort ??= new AbortController()).abort(reason);
  }

  /** For a lost lease: runs `run` when its validity ends, unless it is released first. */
  protected atExpiry(run: () => void): void {
    this.#timer = this.clock.at(this.validUntil, run);
  }

  #expire(): void {
    this.lose(this.lock.validUntil - this.#limits.reserveMs > this.grantedUntil ? "max-hold" : "expired");
  }

  /** Aborts the signal shortly before the validity ends (K2). The timer is set again when it fires, so that an extension costs no timer. */
  #setGuardTimer(): Timer {
    const { maxHoldMs, lockDelayMs } = this.#limits;
    const guard = Math.min(guardMs(this.lock.ttlMs - lockDelayMs), maxHoldMs / 4);
    const end = this.grantedUntil;
    return this.clock.at(end - guard, () => {
      if (this.grantedUntil > end) this.#timer = this.#setGuardTimer();
      else this.#expire();
    });
  }
}
