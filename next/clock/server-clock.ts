/** What a client knows of one server's clock. The server reads it between a request and its reply, which bounds its offset. */
import type { Instant } from "./clock.ts";
import type { Offset } from "./rate-watch.ts";

/** How fast a bound loses precision: 200 ppm, twice the error that NTP allows. */
const AGEING_US_PER_MS = 0.2;
/** A smaller step ahead is no jump. The margin of a TTL of 250 ms covers it, and a lower limit would take the drift between two replies for one. */
const JUMP_US_MIN = 20_000;

export class ServerClock {
  /** Bounds on the server's time minus the client's, in µs. They narrow until a reply contradicts them. */
  low = -Infinity;
  high = Infinity;
  #at: Instant = 0;
  /** The lower bound before each recent jump ahead, and until when it stands in (C8). */
  #jumps: { readonly low: number; readonly until: Instant }[] = [];
  readonly #horizonMs: number;

  constructor(horizonMs: number) {
    this.#horizonMs = horizonMs;
  }

  get isKnown(): boolean {
    return this.high < Infinity;
  }

  observe({ low, high, at }: Offset): void {
    const aged = (at - this.#at) * AGEING_US_PER_MS;
    if (low > this.high + JUMP_US_MIN)
      this.#jumps = [
        ...this.#jumps.filter(({ until }) => at < until),
        { low: this.low, until: at + this.#horizonMs },
      ];
    const isContradicted = low > this.high + aged || high < this.low - aged;
    this.low = isContradicted ? low : Math.max(low, this.low - aged);
    this.high = isContradicted ? high : Math.min(high, this.high + aged);
    this.#at = at;
  }

  estimateUs(now: Instant): number {
    return Math.round(now * 1_000 + (this.low + this.high) / 2);
  }

  /** The server's time, without the jumps ahead of the last horizon. A lock from before them may still be relied on (C8). */
  reckonedUs(now: Instant): number {
    let { low } = this;
    for (const jump of this.#jumps) if (now < jump.until) low = Math.min(low, jump.low);
    return Math.round(now * 1_000 + low + JUMP_US_MIN);
  }
}
