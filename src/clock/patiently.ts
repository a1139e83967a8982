import type { Clock, Timer } from "./clock.ts";
import { deadline } from "./deadline.ts";

/** A pause of the process uses up at most one part. */
const PARTS = 8;

/** A timeout for work of several round trips, such as connecting. It discounts pauses, or a busy process would time out forever. */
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
