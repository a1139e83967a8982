/** Puts a locker's locks back on a server that has returned (K4), a few at a time, so that extensions and new calls go between them. */
import { type Clock, nextMicrotask } from "../clock/clock.ts";
import { within } from "../clock/latch.ts";
import type { Extender } from "./extender.ts";

const AT_A_TIME = 100;
/** Rounds that wait for another server hold up the next ones for no longer than this. */
const TURN_MS_MAX = 100;

type Restorable = Pick<Extender, "pursue">;

export class Restoration {
  readonly #clock: Clock;
  readonly #all: () => readonly Restorable[];
  /** In order. A lease that still waits keeps its place when another server returns. */
  readonly #waiting = new Set<Restorable>();
  #isRunning = false;

  constructor(clock: Clock, all: () => readonly Restorable[]) {
    this.#clock = clock;
    this.#all = all;
  }

  begin(): void {
    nextMicrotask(() => {
      for (const each of this.#all()) this.#waiting.add(each);
      if (!this.#isRunning) void this.#run();
    });
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    let rounds: Promise<unknown>[] = [];
    for (const each of this.#waiting) {
      this.#waiting.delete(each);
      if (rounds.push(each.pursue("restore")) < AT_A_TIME) continue;
      await within(this.#clock, TURN_MS_MAX, Promise.all(rounds));
      rounds = [];
    }
    this.#isRunning = false;
  }
}
