/**
 * The time in which this process has run. Its own work, a garbage collection or a signal can pause it, and only a late timer shows that.
 * Timeouts leave such pauses out, or the process would blame the servers for them. No validity depends on this file.
 */
import type { Clock, Instant, Timer } from "./clock.ts";

/** A timer may be this late without a pause. */
const JITTER_MS = 10;
/** A pause uses up at most one part of a timeout. */
const PARTS = 8;
/** What took this part of its timeout has met a silent server. Timers may be a little early. */
export const TIMED_OUT = 0.9;
/** Shorter pauses are ordinary on a busy machine. */
const STALL_MS_MIN = 100;
const STALLS_MAX = 16;

/** For how long the process was paused at least, if a timer that was due at `dueAt` runs only `now`. */
export function pausedMs(dueAt: Instant, now: Instant): number {
  return Math.max(0, now - dueAt - JITTER_MS);
}

/** A timeout that first reads pending socket data, since the reply may have arrived during a pause. */
export function deadline(clock: Clock, instant: Instant, run: () => void): Timer {
  let isCancelled = false;
  const timer = clock.at(instant, () => clock.whenRead(() => isCancelled || run()));
  return {
    cancel() {
      isCancelled = true;
      timer.cancel();
    },
  };
}

/** A timeout in running time, for work of several round trips, such as connecting. A busy process would otherwise time out forever. */
export function afterRunning(clock: Clock, ms: number, run: () => void): Timer {
  let left = PARTS;
  let timer: Timer;
  const next = (): void => {
    if (left-- === 0) run();
    else timer = deadline(clock, clock.coarseNow() + ms / PARTS, next);
  };
  next();
  return { cancel: () => timer.cancel() };
}

/** Remembers the last long pauses, so that an error can name the cause. */
export class Stalls {
  #past: readonly { readonly from: Instant; readonly to: Instant }[] = [];

  /** An alarm that was due at `from` has rung at `to`. */
  note(from: Instant, to: Instant): void {
    if (to - from >= STALL_MS_MIN) this.#past = [...this.#past, { from, to }].slice(-STALLS_MAX);
  }

  /** The least length of each stall that has ended after `since`, and of the one that lasts if an alarm is overdue. */
  after(since: Instant, dueAt: Instant, now: Instant): number[] {
    return [...this.#past, { from: dueAt, to: now }]
      .filter(({ from, to }) => to > since && to - from >= STALL_MS_MIN)
      .map(({ from, to }) => to - from);
  }
}
