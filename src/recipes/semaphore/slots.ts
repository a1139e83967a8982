import { controlOf } from "../../lease/lease-control.ts";
import type { Lease } from "../../lease/lease.ts";
import { slotIn } from "../../table/names.ts";

/** With a fifth of the slots free, a sample of this size has none once in a thousand times. */
const FIRST_SAMPLE = 32;
/** Shares no factor with any number of permits, so its multiples reach every slot, and far apart: taken slots lie side by side. */
const STRIDE = 7_919;

/** The slots of one semaphore that this process holds or is requesting. */
export class Slots {
  readonly permits: number;
  readonly requested: Set<number> = new Set();
  readonly #leases = new Map<number, Lease>();
  #last: number;

  /** `chance` is uniform in [0, 1), so that processes start at different slots. */
  constructor(permits: number, chance: number) {
    this.permits = permits;
    this.#last = Math.floor(chance * permits);
  }

  get last(): number {
    return this.#last;
  }

  /** Prefers the slot used last, which is probably free: an uncontended permit then costs one round trip. */
  next(): number | undefined {
    for (let step = 0; step < this.permits; step++) {
      const slot = (this.#last + step) % this.permits;
      // The next search begins there, or a burst of calls would pass the same slots again and again.
      if (!this.isInUse(slot)) return (this.#last = slot);
    }
    return undefined;
  }

  /** The `count` slots most likely to be free, starting at the one used last. Slots in use come last. */
  likeliest(count: number): number[] {
    const all = Array.from({ length: this.permits }, (_, step) => (this.#last + step) % this.permits);
    return all.sort((a, b) => Number(this.isInUse(a)) - Number(this.isInUse(b))).slice(0, count);
  }

  get all(): number[] {
    return Array.from({ length: this.permits }, (_, slot) => slot);
  }

  /** Every slot but one, in samples that grow eightfold, so that finding a free one costs no more in a larger semaphore. */
  *samples(but: number): Generator<number[]> {
    for (let [from, size] = [1, FIRST_SAMPLE]; from < this.permits; from += size, size *= 8) {
      const length = Math.min(size, this.permits - from);
      const sample = Array.from({ length }, (_, step) => (but + (from + step) * STRIDE) % this.permits);
      yield sample.sort((a, b) => a - b);
    }
  }

  isInUse(slot: number): boolean {
    return this.requested.has(slot) || this.isHeld(slot);
  }

  isHeld(slot: number): boolean {
    const lease = this.#leases.get(slot);
    return lease !== undefined && !controlOf(lease).isReleased && controlOf(lease).isLive;
  }

  noteLease(slot: number, lease: Lease): void {
    this.#leases.set(slot, lease);
    this.#last = slot;
  }
}

export function slotsOf(keys: readonly string[]): number[] {
  return keys.flatMap((key) => slotIn(key)?.slot ?? []);
}

export function rotated(slots: readonly number[], chance: number): number[] {
  const from = Math.floor(chance * slots.length);
  return [...slots.slice(from), ...slots.slice(0, from)];
}
