/**
 * Two delays per key, shared by all calls of a locker. Retries are rate-limited after a burst of failures (C9).
 * A first attempt yields to the waiter that our own release notified, or a loop would starve it (Q6).
 */
import type { Clock, Instant } from "../clock/clock.ts";
import type { Denial } from "../quorum/contract.ts";

/** Contenders need fewer attempts than this to settle a split vote. */
export const BURST = 16;
/** The gap between two attempts after the burst: 50 a second. */
export const GAP_MS = 20;
/** Time for the notice and the attempt of the waiter, in multiples of the release. */
const RELEASES = 3;
const HOLD_BACK_MS_MIN = 1;
export const HOLD_BACK_MS_MAX = 50;
/** Bounds memory. */
const KEYS_MAX = 10_000;

interface RecentFailures {
  /** One failure is forgotten every `GAP_MS`; this is when the last one is. */
  readonly forgottenAt: Instant;
  readonly last: Denial;
}

export class AttemptPace {
  /** After this instant, nothing that was noted so far delays any key. */
  delaysUntil: Instant = -Infinity;
  readonly #clock: Clock;
  /** By key, in the order of the last failure. */
  readonly #failures = new Map<string, RecentFailures>();
  readonly #holdBackUntil = new Map<string, Instant>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Limits the keys that others hold, or all keys if none is known to be held. */
  noteFailure(nodeKeys: readonly string[], last: Denial): void {
    const now = this.#clock.coarseNow();
    this.#forget(now);
    for (const key of last.heldNodeKeys.length > 0 ? last.heldNodeKeys : nodeKeys) {
      const before = Math.max(this.#failures.get(key)?.forgottenAt ?? 0, now);
      // Single tries are not limited, so cap the delay that they cause for others at one gap.
      const forgottenAt = Math.min(before, now + BURST * GAP_MS) + GAP_MS;
      this.#failures.delete(key);
      this.#failures.set(key, { forgottenAt, last });
      this.delaysUntil = Math.max(this.delaysUntil, forgottenAt);
    }
  }

  noteGrant(nodeKeys: readonly string[]): void {
    for (const key of nodeKeys) this.#failures.delete(key);
  }

  /** The least delay of a retry. */
  delayMs(nodeKeys: readonly string[]): number {
    if (this.#failures.size === 0) return 0;
    const forgottenAt = Math.max(...nodeKeys.map((key) => this.#failures.get(key)?.forgottenAt ?? 0));
    return Math.max(0, forgottenAt - BURST * GAP_MS - this.#clock.coarseNow());
  }

  /** The last denial on these keys, if they are rate-limited now. */
  last(nodeKeys: readonly string[]): Denial | undefined {
    const slow = nodeKeys.find((key) => this.delayMs([key]) > 0);
    return slow === undefined ? undefined : this.#failures.get(slow)?.last;
  }

  /** A release that took `tookMs` has notified a waiter. */
  noteNotified(
    nodeKeys: readonly string[],
    tookMs: number,
    confirmedAt: Instant = this.#clock.coarseNow(),
  ): void {
    if (this.#holdBackUntil.size >= KEYS_MAX) this.#holdBackUntil.clear();
    const until = confirmedAt + HOLD_BACK_MS_MIN + Math.min(RELEASES * tookMs, HOLD_BACK_MS_MAX);
    for (const key of nodeKeys) this.#holdBackUntil.set(key, until);
    this.delaysUntil = Math.max(this.delaysUntil, until);
  }

  /** The delay of a first attempt. Only one call gets it. */
  holdBackMs(nodeKeys: readonly string[]): number {
    let until = -Infinity;
    for (const key of nodeKeys) {
      until = Math.max(until, this.#holdBackUntil.get(key) ?? -Infinity);
      this.#holdBackUntil.delete(key);
    }
    return Math.max(0, until - this.#clock.coarseNow());
  }

  #forget(now: Instant): void {
    if (this.#failures.size >= KEYS_MAX) this.#failures.clear();
    for (const [key, { forgottenAt }] of this.#failures) {
      if (forgottenAt > now) return;
      this.#failures.delete(key);
    }
  }
}
