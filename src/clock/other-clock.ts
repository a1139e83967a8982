/**
 * Turns times on one thread's elapsed clock into times on another's. Both clocks follow the monotonic clock and never lose time
 * against it, so every reading that the other thread sends is a lower bound on its lead from then on.
 * Kernel: one holder depends on this file, by which a lease that a thread renews ends.
 */
import type { Instant } from "./clock.ts";

/** The other clock's least lead over this thread's monotonic clock, once its reading `sent` has arrived. */
export function leadAfter(leadMs: number, sent: Instant, arrivedMs: number): number {
  return Math.max(leadMs, sent - arrivedMs);
}

/** When `leftMs` of this thread's clock have passed, at the earliest. Read `monotonicMs` before `leftMs`. */
export function otherInstant(leadMs: number, monotonicMs: number, leftMs: number, pace: number): Instant {
  return leadMs + monotonicMs + leftMs / pace;
}
