import { type Clock, deadline, type Timer } from "./clock.ts";

/** A process that stood still meanwhile loses one of these parts, not all of the time. */
const PARTS = 8;

/**
 * Runs `run` after `ms` in which the process could read its sockets. For what takes several round trips, as a dial: a process that is busy for longer than
 * all of them would give up each time, and dial for ever.
 */
export function patiently(clock: Clock, ms: number, run: () => void): Timer {
  let left = PARTS;
  let timer: Timer;
  const next = (): void => {
    if (left-- === 0) run();
    else timer = deadline(clock, clock.coarseNow() + ms / PARTS, next);
  };
  next();
  return { cancel: () => timer.cancel() };
}
