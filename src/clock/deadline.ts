import type { Clock, Instant, Timer } from "./clock.ts";

/** A timeout that first reads pending socket data. Otherwise a paused process would mistake its own pause for a silent node. */
export function deadline(clock: Clock, instant: Instant, run: () => void): Timer {
  return new Deadline(clock, instant, run);
}

class Deadline implements Timer {
  readonly #timer: Timer;
  #run: (() => void) | undefined;

  constructor(clock: Clock, instant: Instant, run: () => void) {
    this.#run = run;
    this.#timer = clock.at(instant, () => clock.whenRead(() => this.#run?.()));
  }

  cancel(): void {
    this.#run = undefined;
    this.#timer.cancel();
  }
}
