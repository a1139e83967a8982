/** N11: clients queue released keys on the server. An hour later the floor replaces their records, which would otherwise stay for a day. */
import type { Clock, Instant } from "../../clock/clock.ts";
import { within } from "../../clock/latch.ts";
import type { ReleaseRequest } from "../../node/lock-node.ts";
import type { ForgetRequest } from "../../node/memory/node-state.ts";
import type { decodeSpent } from "../../node/wire/upkeep-codec.ts";

/** A clock that steps back by less than this blocks only the keys used meanwhile. */
export const FORGET_AFTER_MS = 3_600_000;
const PERIOD_MS_MAX = 60_000;
/** Flushes the noted keys early. */
const KEYS_MAX = 10_000;
/** The keys of one call, which keeps its server busy for a fraction of a ms. */
const KEYS_PER_CALL = 200;
const CLOSE_MS_MAX = 250;

interface SpentTerms {
  /** Infinity: the records stay for `fenceTtlMs`. */
  readonly forgetAfterMs: number;
  /** Queues keys, and dequeues those older than `forgetAfterMs`, if any. */
  readonly exchange: (
    keys: readonly string[],
    forgetAfterMs: number,
  ) => Promise<ReturnType<typeof decodeSpent>>;
  readonly forget: (request: ForgetRequest) => Promise<unknown>;
  readonly tauUs: () => number;
}

export class SpentRecords {
  readonly #clock: Clock;
  readonly #terms: SpentTerms;
  readonly #periodMs: number;
  readonly #keys = new Set<string>();
  #since: Instant = -Infinity;
  /** Until then the queue may have keys that this client put there. */
  #watchedUntil: Instant = -Infinity;
  #isFlushing = false;

  constructor(clock: Clock, terms: SpentTerms) {
    this.#clock = clock;
    this.#terms = terms;
    this.#periodMs = Math.min(PERIOD_MS_MAX, terms.forgetAfterMs);
  }

  /** The readers of a key have bounds of their own (J2). */
  note({ keys, shared }: ReleaseRequest): void {
    if (shared !== undefined || this.#terms.forgetAfterMs === Infinity) return;
    for (const key of keys) this.#keys.add(key);
    if (this.#keys.size >= KEYS_MAX) void this.#flush();
  }

  /** Called at each check-up. */
  collect(): void {
    const now = this.#clock.coarseNow();
    if (this.#keys.size > 0) this.#watchedUntil = now + this.#terms.forgetAfterMs + 2 * this.#periodMs;
    // The check-ups of a quiet locker are rare, so the last turn may come after `watchedUntil`.
    if (now - this.#since >= this.#periodMs && this.#since < this.#watchedUntil) void this.#flush();
  }

  async close(): Promise<void> {
    if (this.#keys.size > 0) await within(this.#clock, CLOSE_MS_MAX, this.#flush());
  }

  async #flush(): Promise<void> {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    this.#since = this.#clock.coarseNow();
    const keys = [...this.#keys];
    this.#keys.clear();
    for (;;) {
      const spent = await this.#terms.exchange(keys.splice(0, KEYS_PER_CALL), this.#terms.forgetAfterMs);
      if (spent !== undefined)
        await this.#terms.forget({ keys: spent.keys, floor: this.#floorFor(spent.atUs) });
      else if (keys.length === 0) break;
    }
    this.#isFlushing = false;
  }

  /** Overshoots, so that the marker changes only once a period. Beyond τ, a wrong clock would cost the node its vote after the correction. */
  #floorFor(releasedUs: number): number {
    return Math.min(releasedUs + this.#periodMs * 1_000, this.#terms.tauUs());
  }
}
