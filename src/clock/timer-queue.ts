import type { Instant, Timer } from "./clock.ts";

/** A smaller heap is not worth compacting. */
const SIZE_MIN = 64;

class Entry implements Timer {
  readonly queue: TimerQueue;
  readonly instant: Instant;
  /** Timers of one instant run in the order they were added. */
  readonly sequence: number;
  readonly unref: boolean;
  /** Undefined once the timer was cancelled or taken. */
  run: (() => void) | undefined;
  /** Its place among the unsorted timers, or -1. */
  place: number;
  /** A later timer that takes its place in the heap. */
  follower: Entry | undefined;

  constructor(queue: TimerQueue, instant: Instant, run: () => void, unref: boolean, place: number) {
    this.queue = queue;
    this.instant = instant;
    this.sequence = sequence++;
    this.unref = unref;
    this.run = run;
    this.place = place;
  }

  cancel(): void {
    this.queue.cancel(this);
  }
}

let sequence = 0;

/**
 * Nearly all timers are cancelled within a round trip, so a new one stays unsorted until the next is looked for. Most are added
 * in order, so the binary heap has only the first of each ascending run. There, a cancel only marks its entry, until half are marked.
 */
export class TimerQueue {
  /** How many timers are neither cancelled nor taken. */
  size = 0;
  /** How many of them keep the process alive. */
  refs = 0;
  readonly #heap: Entry[] = [];
  /** Never shrinks between two sortings, since V8 would allocate it again for each lock. */
  readonly #unsorted: (Entry | undefined)[] = [];
  #unsortedCount = 0;
  /** In the heap and its runs, with the marked ones. */
  #sortedCount = 0;
  readonly #onIdle: (() => void) | undefined;

  /** `onIdle` is called when `refs` drops to 0. */
  constructor(onIdle?: () => void) {
    this.#onIdle = onIdle;
  }

  /** The instant of the earliest timer. */
  next(): Instant | undefined {
    if (this.#unsortedCount > 0) this.#sort();
    for (let first = this.#heap[0]; first !== undefined && first.run === undefined; first = this.#heap[0]) {
      const next = first.follower ?? this.#heap.pop();
      first.follower = undefined;
      this.#sortedCount--;
      if (next !== undefined && next !== first) this.#sink(next);
    }
    return this.#heap[0]?.instant;
  }

  add(instant: Instant, run: () => void, unref = false): Timer {
    const entry = new Entry(this, instant, run, unref, this.#unsortedCount++);
    this.size++;
    if (!unref) this.refs++;
    return (this.#unsorted[entry.place] = entry);
  }

  /** @internal For `Timer.cancel`. */
  cancel(entry: Entry): void {
    if (entry.run === undefined) return;
    entry.run = undefined;
    this.size--;
    if (entry.place >= 0) {
      const last = this.#unsorted[--this.#unsortedCount] ?? entry;
      this.#unsorted[(last.place = entry.place)] = last;
      this.#unsorted[this.#unsortedCount] = undefined;
    } else if (this.#sortedCount > Math.max(SIZE_MIN, 2 * this.size)) this.#compact();
    if (!entry.unref && --this.refs === 0) this.#onIdle?.();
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

  #sort(): void {
    this.#unsortedCount = 0;
    this.#insert(this.#unsorted.splice(0));
  }

  #compact(): void {
    const entries = this.#heap.splice(0).flatMap((first) => [...runOf(first)]);
    this.#sortedCount = 0;
    this.#insert(entries);
  }

  #insert(entries: readonly (Entry | undefined)[]): void {
    let last: Entry | undefined;
    for (const entry of entries) {
      if (entry !== undefined) entry.follower = undefined;
      if (entry?.run === undefined) continue;
      entry.place = -1;
      this.#sortedCount++;
      if (last !== undefined && isBefore(last, entry)) last.follower = entry;
      else this.#rise(entry);
      last = entry;
    }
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

function* runOf(first: Entry): Generator<Entry> {
  for (let each: Entry | undefined = first; each !== undefined; each = each.follower) yield each;
}

function isBefore(a: Entry, b: Entry): boolean {
  return a.instant < b.instant || (a.instant === b.instant && a.sequence < b.sequence);
}
