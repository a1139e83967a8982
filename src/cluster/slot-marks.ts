/**
 * All that a client keeps of each hash slot: enough to see that an older table has replaced a newer one (C12).
 * Kernel: one holder and rising fences depend on this file.
 */
import type { Head } from "../table/calls.ts";
import { SLOT_COUNT } from "./slots.ts";

export class SlotMarks {
  readonly #beganUs = new Float64Array(SLOT_COUNT);
  readonly #marks = new Float64Array(SLOT_COUNT);

  /** Takes a reply of the slot's server, which one connection has in order. Returns whether its table is older than the last. */
  isRolledBack(slot: number, { beganUs }: Head, mark: number): boolean {
    const knownUs = this.#beganUs[slot] as number;
    const isOlder = beganUs < knownUs || (beganUs === knownUs && mark < (this.#marks[slot] as number));
    if (isOlder) return true;
    this.#beganUs[slot] = beganUs;
    this.#marks[slot] = mark;
    return false;
  }

  /** Call when the slot has another server, or a new incarnation that this client has begun. */
  forget(slot: number): void {
    this.#beganUs[slot] = this.#marks[slot] = 0;
  }
}
