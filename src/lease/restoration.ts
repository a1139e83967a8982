/** Puts a locker's locks back on the servers that lack them (K4), a few at a time, so that extensions and new calls go between them. */
import { type Clock, nextMicrotask } from "../clock/clock.ts";
import { sleep, within } from "../clock/latch.ts";
import type { Extender } from "./extender.ts";

const AT_A_TIME = 100;
/** Rounds that wait for another server hold up the next ones for no longer than this. */
const TURN_MS_MAX = 1_000;
/** A turn is followed by a pause this many times as long. It takes longer behind overdue extensions, which then get the time. */
const PAUSE_FACTOR = 2;

type Restorable = Pick<Extender, "pursue">;

export class Restoration {
  readonly #clock: Clock;
  /** In order. A lease that still waits keeps its place when another server returns. */
  readonly #waiting = new Set<Restorable>();
  /** Those of this turn. It outlasts a run, since each batch of extensions may add too few leases to fill one. */
  readonly #rounds: Promise<void>[] = [];
  #isRunning = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(lease: Restorable): void {
    this.#waiting.add(lease);
    if (!this.#isRunning) nextMicrotask(() => void this.#run());
    this.#isRunning = true;
  }

  async #run(): Promise<void> {
    for (const each of this.#waiting) {
      this.#waiting.delete(each);
      if (this.#rounds.push(each.pursue("restore").then(() => {})) < AT_A_TIME) continue;
      const began = this.#clock.coarseNow();
      await within(this.#clock, TURN_MS_MAX, Promise.all(this.#rounds.splice(0)));
      await sleep(this.#clock, PAUSE_FACTOR * (this.#clock.coarseNow() - began));
    }
    this.#isRunning = false;
  }
}
