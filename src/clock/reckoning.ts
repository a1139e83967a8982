/**
 * A lone server's time as it would be without its jumps ahead of the last horizon (C8). It looks for no jump: whatever the server's clock
 * gains on the client's counts only one horizon later.
 * Kernel: one holder depends on this file.
 */
import { AGEING_US_PER_MS, ServerClock } from "./server-clock.ts";

/** Gains are remembered in steps of this size, which bounds their number. Every validity has 2 ms to spare. */
const STEP_US = 1_000;
/** By how much a request may be slower than the fastest. A later one may wait for an expired lock for `doubtUs`. */
const DELAY_US = 10_000;

/** A server whose time is within `slackUs` of `nowUs` has shown no fault. Any other subtracts `doubtUs`. */
export interface Reckoned {
  readonly nowUs: number;
  readonly slackUs: number;
  /** What the client's clock may have gained since the last reply, which would hide as much of a jump. */
  readonly doubtUs: number;
}

export class Reckoning {
  #clock = new ServerClock();
  readonly #horizonMs: number;
  readonly #driftFactor: number;
  /** The least offset since the last step. */
  #floor = Infinity;
  /** The floor before each step, rising, and until when it stands in. */
  readonly #former: { readonly floor: number; readonly until: number }[] = [];
  /** The offset was at least this then. */
  #proved = { low: -Infinity, at: 0 };

  /** Times are those of the monotonic clock. The elapsed clock would follow a step of the wall clock, which the server may share. */
  constructor({ horizonMs, driftFactor }: { readonly horizonMs: number; readonly driftFactor: number }) {
    this.#horizonMs = horizonMs;
    this.#driftFactor = driftFactor;
  }

  /** The server has read `nowUs` within the `ageMs` before `at`. */
  observe(nowUs: number, ageMs: number, at: number): void {
    const low = nowUs - at * 1_000;
    const least = this.#leastAt(at);
    const agrees = this.#clock.observe({ low, high: low + ageMs * 1_000, at });
    this.#proved = { low: agrees ? Math.max(low, least) : low, at };
    const floor = agrees ? this.#floor : Math.min(this.#floor, least);
    const offset = this.#clock.low;
    const isStep = offset > floor + STEP_US;
    this.#floor = isStep ? offset : Math.min(floor, offset);
    while ((this.#former.at(-1)?.floor ?? -Infinity) >= Math.min(floor, offset)) this.#former.pop();
    if (isStep) this.#former.push({ floor, until: at + this.#horizonMs });
  }

  /** Call for another process, whose machine has another clock. */
  forget(): void {
    [this.#clock, this.#floor, this.#proved] = [new ServerClock(), Infinity, { low: -Infinity, at: 0 }];
    this.#former.length = 0;
  }

  /** Undefined before the first reply. */
  at(now: number): Reckoned | undefined {
    while ((this.#former[0]?.until ?? Infinity) <= now) this.#former.shift();
    const floor = this.#former[0]?.floor ?? this.#floor;
    const { low, high } = this.#clock;
    if (floor === Infinity) return undefined;
    return {
      nowUs: Math.round(now * 1_000 + floor),
      slackUs: Math.round(high - low + DELAY_US + (now - this.#proved.at) * AGEING_US_PER_MS),
      doubtUs: Math.ceil(Math.max(0, floor - this.#leastAt(now))),
    };
  }

  #leastAt(now: number): number {
    return this.#proved.low - this.#driftFactor * (now - this.#proved.at) * 1_000;
  }
}
