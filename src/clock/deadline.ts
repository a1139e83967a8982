import type { Clock, Instant, Timer } from "./clock.ts";

/** A timeout that first reads pending socket data. Otherwise a paused process would mistake its own pause for a silent node. */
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
