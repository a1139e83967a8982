/**
 * Tells a slow reply from one that this process has read late. A reply was slow only for as long as the process has looked for it in
 * vain, which holds whatever paused the process: its own work, a garbage collection or a signal. No validity depends on it.
 */
import type { Clock, Instant, Timer } from "./clock.ts";

/** The time between two looks grows from this, with the wait. */
const LOOK_MS_MIN = 10;
const LOOK_FRACTION = 1 / 8;
/** A request whose connection has ended gets no reply. */
const WATCH_MS_MAX = 10_000;

export class ReplyWatch {
  readonly #clock: Clock;
  /** Each look in vain: the reply had not come `at` that instant, and the `next` look was planned for then. */
  #looks: { readonly at: Instant; readonly next: Instant }[] = [];
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Call with each request. */
  start(): void {
    const now = this.#clock.coarseNow();
    this.#timer?.cancel();
    this.#looks = [];
    this.#planLook(now, now);
  }

  /** Returns the round trip, without the time by which the process was late for its last look. */
  stop(askedAt: Instant, answeredAt: Instant): number {
    this.#timer?.cancel();
    this.#timer = undefined;
    const { next = answeredAt } = this.#looks.findLast(({ at }) => at < answeredAt) ?? {};
    return Math.max(0, Math.min(answeredAt, next) - askedAt);
  }

  #planLook(beganAt: Instant, at: Instant): void {
    const clock = this.#clock;
    const next = at + Math.max(LOOK_MS_MIN, LOOK_FRACTION * (at - beganAt));
    this.#looks.push({ at, next });
    if (next > beganAt + WATCH_MS_MAX) return;
    const look = (): void => {
      // Not the time after the read: the process may pause again before it continues here.
      const now = clock.coarseNow();
      clock.whenRead(() => void (this.#timer === timer && this.#planLook(beganAt, now)));
    };
    const timer = (this.#timer = clock.at(next, look, true));
  }
}
