/** Whether timers keep the process alive. */
import type { Clock } from "./clock.ts";

/** The same clock and timer queue, with `unref` set on every timer: for check-ups, reconnects and other background work. */
export function unrefed(clock: Clock): Clock {
  return {
    now: () => clock.now(),
    coarseNow: () => clock.coarseNow(),
    at: (instant, run) => clock.at(instant, run, true),
    whenRead: (run) => clock.whenRead(run),
  };
}

export const DAY_MS = 86_400_000;

/** Keeps the process alive until the work settles. */
export function keepAliveDuring<T>(clock: Clock, work: Promise<T>): Promise<T> {
  const timer = clock.at(clock.coarseNow() + DAY_MS, () => {});
  return work.finally(() => timer.cancel());
}
