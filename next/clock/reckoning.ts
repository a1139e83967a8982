/**
 * A lone server's time as it would be without its jumps ahead of the last horizon (C8). It looks for no jump: whatever the server's clock
 * gains on the client's counts only one horizon later.
 * Kernel: one holder depends on this file.
 */
import { ServerClock } from "./server-clock.ts";

/** Gains are remembered in steps of this size, which bounds their number. Every validity has 2 ms to spare. */
const STEP_US = 1_000;

export class Reckoning {
  readonly #clock = new ServerClock();
  readonly #steadyNow: () => number;
  readonly #horizonMs: number;
  /** The least offset since the last step. */
  #floor = Infinity;
  /** The floor before each step, rising, and until when it stands in. */
  readonly #former: { readonly floor: number; readonly until: number }[] = [];

  /** `steadyNow`: the monotonic clock. The elapsed clock would follow a step of the wall clock, which the server may share. */
  constructor(steadyNow: () => number, horizonMs: number) {
    this.#steadyNow = steadyNow;
    this.#horizonMs = horizonMs;
  }

  /** The server has read `nowUs` within the last `ageMs`. */
  observe(nowUs: number, ageMs: number): void {
    const at = this.#steadyNow();
    const low = nowUs - at * 1_000;
    this.#clock.observe({ low, high: low + ageMs * 1_000, at });
    const offset = this.#clock.low;
    const isStep = offset > this.#floor + STEP_US;
    if (isStep) this.#former.push({ floor: this.#floor, until: at + this.#horizonMs });
    if (isStep || offset < this.#floor) this.#floor = offset;
    while ((this.#former.at(-1)?.floor ?? -Infinity) >= this.#floor) this.#former.pop();
  }

  /** Infinity before the first reply. */
  nowUs(): number {
    const now = this.#steadyNow();
    while ((this.#former[0]?.until ?? Infinity) <= now) this.#former.shift();
    return Math.round(now * 1_000 + (this.#former[0]?.floor ?? this.#floor));
  }
}
