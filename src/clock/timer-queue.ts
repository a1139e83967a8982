import type { Instant, Timer } from "./clock.ts";

/** A smaller heap is not worth compacting. */
const SIZE_MIN = 64;

class Entry implements Timer {
  readonly instant: Instant;
  /** Timers of one instant run in the order they were added. */
  readonly sequence: number;
  readonly unref: boolean;
  /** Undefined once the timer was cancelled or taken. */
  run: (() => void) | undefined;
  readonly #queue: TimerQueue;

  constructor(queue: TimerQueue, instant: Instant, sequence: number, run: () => void, unref: boolean) {
    this.#queue = queue;
    this.instant = instant;
    this.sequence = sequence;
    this.run = run;
    this.unref = unref;
  }

  cancel(): void {
    this.#queue.cancel(this);
  }
}

/** A binary heap of timers. Nearly all are cancelled, so a cancel only marks its entry; the heap is compacted when half of it is marked. */
export class TimerQueue {
  readonly #heap: Entry[] = [];
  readonly #onIdle: (() => void) | undefined;
  #size = 0;
  #refs = 0;
  #sequence = 0;

  /** `onIdle` is called when `refs` drops to 0. */
  constructor(onIdle?: () => void) {
    this.#onIdle = onIdle;
  }

  /** How many timers are neither cancelled nor taken. */
  get size(): number {
    return this.#size;
  }

  /** How many of them keep the process alive. */
  get refs(): number {
    return this.#refs;
  }

  /** The instant of the earliest timer. */
  next(): Instant | undefined {
    while (this.#heap.length > 0 && this.#heap[0]?.run === undefined) {
      const last = this.#heap.pop();
      if (last !== undefined && this.#heap.length > 0) this.#sink(last);
    }
    return this.#heap[0]?.instant;
  }

  add(instant: Instant, run: () => void, unref = false): Timer {
    const entry = new Entry(this, instant, this.#sequence++, run, unref);
    this.#size++;
    if (!unref) this.#refs++;
    this.#rise(entry);
    return entry;
  }

  /** @internal For `Timer.cancel`. */
  cancel(entry: Entry): void {
    if (entry.run === undefined) return;
    entry.run = undefined;
    this.#size--;
    if (!entry.unref) {
      this.#refs--;
      if (this.#refs === 0) this.#onIdle?.();
    }
    if (this.#heap.length > Math.max(SIZE_MIN, 2 * this.#size)) this.#compact();
  }

  /** Removes the earliest timer if it is due, and returns its callback. */
  takeDue(now: Instant): (() => void) | undefined {
    this.next(); // Drops cancelled timers.
    const first = this.#heap[0];
    if (first === undefined || first.instant > now) return undefined;
    const { run } = first;
    this.cancel(first);
    return run;
  }

  #compact(): void {
    for (const entry of this.#heap.splice(0)) if (entry.run !== undefined) this.#rise(entry);
  }

  #rise(entry: Entry): void {
    let place = this.#heap.length;
    while (place > 0) {
      const parentPlace = (place - 1) >> 1;
      const parent = this.#heap[parentPlace];
      if (parent === undefined || !isBefore(entry, parent)) break;
      this.#heap[place] = parent;
      place = parentPlace;
    }
    this.#heap[place] = entry;
  }

  #sink(entry: Entry): void {
    let place = 0;
    for (;;) {
      const left = this.#heap[2 * place + 1];
      const right = this.#heap[2 * place + 2];
      const childPlace = 2 * place + (left && right && isBefore(right, left) ? 2 : 1);
      const child = this.#heap[childPlace];
      if (child === undefined || !isBefore(child, entry)) break;
      this.#heap[place] = child;
      place = childPlace;
    }
    this.#heap[place] = entry;
  }
}

function isBefore(a: Entry, b: Entry): boolean {
  return a.instant < b.instant || (a.instant === b.instant && a.sequence < b.sequence);
}
