/** What a client knows of one server's clock. The server reads it between a request and its reply, which bounds its offset. */
import type { Instant } from "./clock.ts";
import type { Offset } from "./rate-watch.ts";

/** How fast a bound loses precision: 200 ppm, twice the error that NTP allows. */
export const AGEING_US_PER_MS = 0.2;

export class ServerClock {
  /** Bounds on the server's time minus the client's, in µs. They narrow until a reply contradicts them. */
  low: number = -Infinity;
  high: number = Infinity;
  #at: Instant = 0;

  get isKnown(): boolean {
    return this.high < Infinity;
  }

  /** Returns whether the reply agrees with the earlier ones. */
  observe({ low, high, at }: Offset): boolean {
    const aged = (at - this.#at) * AGEING_US_PER_MS;
    const isContradicted = low > this.high + aged || high < this.low - aged;
    this.low = isContradicted ? low : Math.max(low, this.low - aged);
    this.high = isContradicted ? high : Math.min(high, this.high + aged);
    this.#at = at;
    return !isContradicted;
  }

  estimateUs(now: Instant): number {
    return Math.round(now * 1_000 + (this.low + this.high) / 2);
  }
}
