/**
 * Tells a slow reply from one that this process has read late. While a request is open, a timer ticks, and the time by which it is late
 * doesn't count. That holds whatever paused the process: its own work, a garbage collection or a signal. No validity depends on it.
 */
import type { Clock, Instant, Timer } from "./clock.ts";

const TICK_MS = 10;
/** A tick may take this long without a pause. */
const TICK_MS_MAX = 2 * TICK_MS;
/** A request whose connection has ended gets no reply, and no server on earth is further away. */
const WATCH_MS_MAX = 2_000;

export class ReplyWatch {
  readonly #clock: Clock;
  readonly #timers: Clock;
  #ticks: Instant[] = [];
  #startedAt: Instant = -Infinity;
  #timer: Timer | undefined;

  /** `timers`: the clock of the process, on which all its lockers tick with one alarm. */
  constructor(clock: Clock, timers: Clock = clock) {
    this.#timers = timers;
    this.#clock = clock;
  }

  /** Call before each request. */
  start(): void {
    this.#startedAt = this.#clock.coarseNow();
    this.#ticks = this.#ticks.filter((at) => at > this.#startedAt - WATCH_MS_MAX);
    this.#timer?.cancel();
    this.#tick();
  }

  /** Returns the round trip without the pauses of this process. */
  stop(askedAt: Instant, answeredAt: Instant): number {
    if (askedAt >= this.#startedAt) this.#timer?.cancel();
    const ends = [...this.#ticks.filter((at) => at > askedAt && at < answeredAt), answeredAt];
    return ends.reduce((ms, at, index) => ms + Math.min(at - (ends[index - 1] ?? askedAt), TICK_MS_MAX), 0);
  }

  close(): void {
    this.#timer?.cancel();
  }

  readonly #tick = (): void => {
    const now = this.#clock.coarseNow();
    this.#ticks.push(now);
    if (now < this.#startedAt + WATCH_MS_MAX)
      this.#timer = this.#timers.at(this.#timers.coarseNow() + TICK_MS, this.#tick, true);
  };
}
