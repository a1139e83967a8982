/**
 * A clock that stands still until its owner advances it, and then goes from event to event: ten seconds of leases and timeouts pass in
 * microseconds, in the same order every time. For tests and simulations of the code that production runs.
 */
import type { Clock, Instant, Timer } from "./clock.ts";
import { TimerQueue } from "./timer-queue.ts";

export class VirtualClock implements Clock {
  readonly #queue = new TimerQueue();
  #now: Instant;

  constructor(start: Instant = 0) {
    this.#now = start;
  }

  now(): Instant {
    return this.#now;
  }

  coarseNow(): Instant {
    return this.#now;
  }

  at(instant: Instant, run: () => void): Timer {
    return this.#queue.add(instant, run);
  }

  /** @internal Data that arrives now is read before the next ms. */
  whenRead(run: () => void): void {
    this.at(this.#now + 1, run);
  }

  /** How many timers are set; 0 after every locker was closed. */
  get pending(): number {
    return this.#queue.size;
  }

  /** Lets `ms` pass, event by event; between events all promise callbacks run to their end. */
  async advance(ms: number): Promise<void> {
    const end = this.#now + ms;
    await settled();
    while (await this.step(end));
    this.#now = end;
  }

  /** Goes to the next event that is due by `end` and runs it. Returns false, and changes nothing, where there is none. */
  async step(end: Instant): Promise<boolean> {
    const next = this.#queue.next();
    if (next === undefined || next > end) return false;
    this.#now = Math.max(this.#now, next);
    this.#queue.takeDue(this.#now)?.();
    await settled();
    return true;
  }

  /** Lets `ms` pass without running timers, as in a blocked event loop or a stopped process. The timers run late, on `advance`. */
  skip(ms: number): void {
    this.#now += ms;
  }
}

/**
 * Node runs a tick only when no microtask is left, and then the microtasks of that tick. Two ticks in a row let code settle that uses ticks
 * itself. A turn of the event loop would do as well and take ten times as long.
 */
function settled(): Promise<void> {
  return new Promise((resolve) => process.nextTick(() => process.nextTick(resolve)));
}
