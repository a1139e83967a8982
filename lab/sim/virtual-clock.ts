/** A deterministic clock for tests and simulations: it moves only when advanced, from one timer to the next. */

export interface Timer {
  /** Idempotent; a cancelled timer never runs. */
  cancel(): void;
}

interface Entry {
  readonly instant: number;
  /** Timers of one instant run in the order in which they were set. */
  readonly sequence: number;
  /** Undefined once the timer was cancelled or has run. */
  run: (() => void) | undefined;
}

export class VirtualClock {
  /** A binary heap. Cancelled timers stay in it until they are the earliest. */
  readonly #heap: Entry[] = [];
  #sequence = 0;
  #pending = 0;
  #now: number;

  constructor(start = 0) {
    this.#now = start;
  }

  now(): number {
    return this.#now;
  }

  coarseNow(): number {
    return this.#now;
  }

  at(instant: number, run: () => void): Timer {
    const entry = { instant, sequence: this.#sequence++, run };
    this.#pending++;
    this.#rise(entry, this.#heap.length);
    return { cancel: () => void this.#take(entry) };
  }

  /** @internal Data that arrives now is read before the next ms. */
  whenRead(run: () => void): void {
    this.at(this.#now + 1, run);
  }

  /** How many timers are set; 0 after every locker was closed. */
  get pending(): number {
    return this.#pending;
  }

  /** Advances by `ms`, and drains promise callbacks after each timer. */
  async advance(ms: number): Promise<void> {
    const end = this.#now + ms;
    await settled();
    while (await this.step(end));
    this.#now = end;
  }

  /** Runs the next timer that is due by `end`; false if there is none. */
  async step(end: number): Promise<boolean> {
    while (this.#heap.length > 0 && this.#heap[0]?.run === undefined) this.#dropFirst();
    const [next] = this.#heap;
    if (next === undefined || next.instant > end) return false;
    this.#now = Math.max(this.#now, next.instant);
    this.#take(next)?.();
    await settled();
    return true;
  }

  /** Advances without running timers, like a blocked event loop. They run late, on `advance`. */
  skip(ms: number): void {
    this.#now += ms;
  }

  #take(entry: Entry): Entry["run"] {
    const { run } = entry;
    if (run !== undefined) this.#pending--;
    entry.run = undefined;
    return run;
  }

  /** The gap sinks to a leaf, where the last entry fills it. */
  #dropFirst(): void {
    const [heap, last] = [this.#heap, this.#heap.pop()];
    let gap = 0;
    for (let left = heap[1]; left !== undefined; left = heap[2 * gap + 1]) {
      const right = heap[2 * gap + 2];
      const isRight = right !== undefined && isBefore(right, left);
      heap[gap] = isRight ? right : left;
      gap = 2 * gap + (isRight ? 2 : 1);
    }
    if (last !== undefined && heap.length > 0) this.#rise(last, gap);
  }

  #rise(entry: Entry, from: number): void {
    let place = from;
    for (
      let parent = this.#heap[(place - 1) >> 1];
      parent && isBefore(entry, parent);
      parent = this.#heap[(place - 1) >> 1]
    ) {
      this.#heap[place] = parent;
      place = (place - 1) >> 1;
    }
    this.#heap[place] = entry;
  }
}

function isBefore(a: Entry, b: Entry): boolean {
  return a.instant < b.instant || (a.instant === b.instant && a.sequence < b.sequence);
}

/** Drains microtasks and one level of ticks, ten times faster than a turn of the event loop. */
function settled(): Promise<void> {
  return new Promise((resolve) => process.nextTick(() => process.nextTick(resolve)));
}
