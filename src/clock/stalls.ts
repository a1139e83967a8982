/** Remembers when this thread's timers were late, so that an error can name the cause. No decision depends on it. */
import type { Instant } from "./clock.ts";

/** Shorter delays are ordinary on a busy machine. */
const STALL_MS_MIN = 100;
const REMEMBERED = 16;

export class Stalls {
  #past: readonly { readonly from: Instant; readonly to: Instant }[] = [];

  /** An alarm that was due at `from` has rung at `to`. */
  note(from: Instant, to: Instant): void {
    if (to - from >= STALL_MS_MIN) this.#past = [...this.#past, { from, to }].slice(-REMEMBERED);
  }

  /** The least length of each stall that has ended after `since`, and of the one that lasts if an alarm is overdue. */
  after(since: Instant, dueAt: Instant, now: Instant): number[] {
    return [...this.#past, { from: dueAt, to: now }]
      .filter(({ from, to }) => to > since && to - from >= STALL_MS_MIN)
      .map(({ from, to }) => to - from);
  }
}
