import type { Instant, Timer } from "./clock.ts";

const NOTHING = (): void => {};
/** Below this size a heap is not worth clearing up. */
const SIZE_MIN = 64;

/** One object for each timer. */
class Entry implements Timer {
  readonly instant: Instant;
  /** Entries of one instant run in the order they were added. */
  readonly sequence: number;
  run: () => void;
  /** Whether the timer was cancelled or taken. */
  isOver = false;
  /** The timer that was added next, if it has the same instant. */
  follower: Entry | undefined;
  readonly #queue: TimerQueue;

  constructor(queue: TimerQueue, instant: Instant, sequence: number, run: () => void) {
    this.#queue = queue;
    this.instant = instant;
    this.sequence = sequence;
    this.run = run;
  }

  cancel(): void {
    this.#queue.cancel(this);
  }
}

/**
 * The timers of one clock in a binary heap. Nearly every timer is cancelled, since a lock needs three of them and lives for milliseconds. A
 * cancelled timer stays where it is, without its callback, until there are as many cancelled timers as others: so a cancel costs next to
 * nothing, and leaves little behind. Thousands of leases are extended in one beat: timers of one instant that are added one after the other
 * take one place in the heap. The queue knows the order of its timers and reads no clock.
 */
export class TimerQueue {
  #heap: Entry[] = [];
  readonly #emptied: () => void;
  #last: Entry | undefined;
  #sequence = 0;
  #size = 0;
  /** With those that were cancelled, and are still here. */
  #kept = 0;

  /** `emptied` is called when the last timer was cancelled. */
  constructor(emptied: () => void = NOTHING) {
    this.#emptied = emptied;
  }

  get size(): number {
    return this.#size;
  }

  next(): Instant | undefined {
    while (this.#heap[0]?.isOver === true) this.#dropFirst();
    return this.#heap[0]?.instant;
  }

  add(instant: Instant, run: () => void): Timer {
    const entry = new Entry(this, instant, this.#sequence++, run);
    this.#size++;
    this.#put(entry);
    return entry;
  }

  /** @internal See `Entry`. */
  cancel(entry: Entry): void {
    if (entry.isOver) return;
    this.#end(entry);
    if (this.#kept > Math.max(SIZE_MIN, 2 * this.#size)) this.#clearUp();
    if (this.#size === 0) this.#emptied();
  }

  /** Removes the earliest timer and returns its callback if its instant has come. */
  takeDue(now: Instant): (() => void) | undefined {
    this.next(); // Drops those that were cancelled.
    const first = this.#heap[0];
    if (first === undefined || first.instant > now) return undefined;
    const { run } = first;
    this.#dropFirst();
    this.#end(first);
    return run;
  }

  clear(): void {
    while (this.takeDue(Infinity) !== undefined);
  }

  /** The callback may refer to much more than the timer. */
  #end(entry: Entry): void {
    entry.isOver = true;
    entry.run = NOTHING;
    this.#size--;
  }

  #clearUp(): void {
    const rows = this.#heap;
    this.#heap = [];
    this.#kept = 0;
    this.#last = undefined;
    for (const row of rows) {
      for (let entry: Entry | undefined = row; entry !== undefined;) {
        const { follower }: Entry = entry;
        entry.follower = undefined; // No timer that somebody still has refers to later ones.
        if (!entry.isOver) this.#put(entry);
        entry = follower;
      }
      this.#last = undefined; // Between timers of two rows others may come.
    }
  }

  #put(entry: Entry): void {
    const last = this.#last;
    this.#last = entry;
    this.#kept++;
    if (last !== undefined && last.instant === entry.instant && !last.isOver) last.follower = entry;
    else this.#rise(entry);
  }

  #dropFirst(): void {
    this.#kept--;
    const [first] = this.#heap;
    if (first?.follower !== undefined) {
      this.#heap[0] = first.follower; // No other timer comes between the two.
      first.follower = undefined;
      return;
    }
    const last = this.#heap.pop();
    if (last !== undefined && this.#heap.length > 0) this.#sink(last, 0);
  }

  /** Puts the entry at the end of the heap, or nearer to the top. */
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

  /** Puts the entry at this place, or at one further from the top. */
  #sink(entry: Entry, from: number): void {
    let place = from;
    for (;;) {
      const childPlace = this.#earlierChild(place);
      const child = this.#heap[childPlace];
      if (child === undefined || !isBefore(child, entry)) break;
      this.#heap[place] = child;
      place = childPlace;
    }
    this.#heap[place] = entry;
  }

  #earlierChild(place: number): number {
    const left = this.#heap[2 * place + 1];
    const right = this.#heap[2 * place + 2];
    return left !== undefined && right !== undefined && isBefore(right, left) ? 2 * place + 2 : 2 * place + 1;
  }
}

function isBefore(a: Entry, b: Entry): boolean {
  return a.instant < b.instant || (a.instant === b.instant && a.sequence < b.sequence);
}
