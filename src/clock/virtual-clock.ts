/** A deterministic clock for tests and simulations: it moves only when advanced, from one timer to the next. */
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

  /** Advances by `ms`, and drains promise callbacks after each timer. */
  async advance(ms: number): Promise<void> {
    const end = this.#now + ms;
    await settled();
    while (await this.step(end));
    this.#now = end;
  }

  /** Runs the next timer that is due by `end`; false if there is none. */
  async step(end: Instant): Promise<boolean> {
    const next = this.#queue.next();
    if (next === undefined || next > end) return false;
    this.#now = Math.max(this.#now, next);
    this.#queue.takeDue(this.#now)?.();
    await settled();
    return true;
  }

  /** Advances without running timers, like a blocked event loop. They run late, on `advance`. */
  skip(ms: number): void {
    this.#now += ms;
  }
}

/** Drains microtasks and one level of ticks, ten times faster than a turn of the event loop. */
function settled(): Promise<void> {
  return new Promise((resolve) => process.nextTick(() => process.nextTick(resolve)));
}
