/**
 * N11: the records of released locks. A record would stay for a day, in case the clock of its server goes back. Clients note the keys that they have released in a
 * queue on the server. An hour later the floor of the server takes the place of the records, so a million locks a day, each on a key of its own, leave nothing.
 */
import type { Clock, Instant } from "../clock/clock.ts";
import { within } from "../clock/latch.ts";
import type { ReleaseRequest } from "../node/lock-node.ts";
import type { ForgetRequest } from "../node/node-state.ts";
import type { decodeSpent } from "../node/replies.ts";

/** The floor follows this far behind the clock of the server: a clock that goes back by less closes no key that was not used meanwhile. */
export const FORGET_AFTER_MS = 3_600_000;
const PERIOD_MS_MAX = 60_000;
/** So many keys are noted before the period is over. */
const KEYS_MAX = 10_000;
/** The keys of one call, which keeps its server busy for a fraction of a ms. */
const KEYS_PER_CALL = 200;
/** How long a client that closes may take for it. */
const CLOSE_MS_MAX = 250;

interface SpentTerms {
  /** Infinity: the records stay for `fenceTtlMs`. */
  readonly forgetAfterMs: number;
  /** Puts keys into the queue, and takes out the oldest that have been there for so long; undefined where there are none. */
  readonly exchange: (
    keys: readonly string[],
    forgetAfterMs: number,
  ) => Promise<ReturnType<typeof decodeSpent>>;
  readonly forget: (request: ForgetRequest) => Promise<unknown>;
}

export class SpentRecords {
  readonly #clock: Clock;
  readonly #terms: SpentTerms;
  readonly #periodMs: number;
  readonly #keys = new Set<string>();
  #since: Instant = -Infinity;
  /** Until then the queue may have keys that this client put there. */
  #watchedUntil: Instant = -Infinity;
  #isTidying = false;

  constructor(clock: Clock, terms: SpentTerms) {
    this.#clock = clock;
    this.#terms = terms;
    this.#periodMs = Math.min(PERIOD_MS_MAX, terms.forgetAfterMs);
  }

  /** The readers of a key have bounds of their own (J2). */
  note({ keys, shared }: ReleaseRequest): void {
    if (shared !== undefined || this.#terms.forgetAfterMs === Infinity) return;
    for (const key of keys) this.#keys.add(key);
    if (this.#keys.size >= KEYS_MAX) void this.#tidy();
  }

  /** The server was met just now. */
  collect(): void {
    const now = this.#clock.coarseNow();
    if (this.#keys.size > 0) this.#watchedUntil = now + this.#terms.forgetAfterMs + 2 * this.#periodMs;
    if (now - this.#since >= this.#periodMs && now < this.#watchedUntil) void this.#tidy();
  }

  async close(): Promise<void> {
    if (this.#keys.size > 0) await within(this.#clock, CLOSE_MS_MAX, this.#tidy());
  }

  async #tidy(): Promise<void> {
    if (this.#isTidying) return;
    this.#isTidying = true;
    this.#since = this.#clock.coarseNow();
    const keys = [...this.#keys];
    this.#keys.clear();
    for (;;) {
      const spent = await this.#terms.exchange(keys.splice(0, KEYS_PER_CALL), this.#terms.forgetAfterMs);
      // Further than needed, so that the marker changes once in a period.
      if (spent !== undefined)
        await this.#terms.forget({ keys: spent.keys, floor: spent.atUs + this.#periodMs * 1_000 });
      else if (keys.length === 0) break;
    }
    this.#isTidying = false;
  }
}
