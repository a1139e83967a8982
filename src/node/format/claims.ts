/**
 * How a waiter's claim and its reservation are stored (Q9). lua/claim.lua and lua/queue.lua have the same formats.
 *
 * A score in a queue is a time in µs. Its lowest bit marks a reader (J5). The next five say for how many steps a node reserves the key for
 * this waiter. The reservation is the value `<waiter><score>`, in place of a lock.
 * Kernel: mutual exclusion (S1) depends on this file only in that a reservation must differ from every lock (spec/audit.md).
 */

/** The suffix of every waiter's name, by which a reservation is recognized. */
export const CLAIMING = "++";
export const CLAIM_MODULUS = 64;
export const CLAIM_STEP_MS = 32;
const CLAIM_STEPS_MAX = CLAIM_MODULUS / 2 - 1;

/** A lock has a dot after its `#` (holder.ts), and a waiter's name has none. */
const CLAIMED = /^([^#]*#[^#.]*\+\+)(\d+)$/;
/** The score is optional: after readers, a key is reserved under the waiter's bare name (J7). */
const RESERVED = /^[^#]*#[^#.]*\+(?:\+\d+)?$/;

export interface Reservation {
  readonly value: string;
  readonly ttlMs: number;
}

/** The score of a writer that began to wait at `sinceUs`. The claim is rounded up, to at most 992 ms. */
export function scoreOf(sinceUs: number, claimMs = 0): number {
  const steps = Math.min(Math.ceil(claimMs / CLAIM_STEP_MS), CLAIM_STEPS_MAX);
  return sinceUs - (sinceUs % CLAIM_MODULUS) + 2 * steps;
}

/** Undefined if the waiter has no claim. */
export function reservationFor(waiter: string, score: number): Reservation | undefined {
  const steps = Math.floor((score % CLAIM_MODULUS) / 2);
  if (steps === 0) return undefined;
  return { value: waiter + score, ttlMs: steps * CLAIM_STEP_MS };
}

export interface Claimant {
  readonly id: string;
  readonly score: number;
}

/** The waiter whose claim this value reserves a key for. */
export function claimantIn(value: string): Claimant | undefined {
  const [, id, score] = CLAIMED.exec(value) ?? [];
  return id === undefined ? undefined : { id, score: Number(score) };
}

/** Whether the value under a key is a reservation of either kind, and so names no holder. */
export function isReservation(value: string): boolean {
  return RESERVED.test(value);
}
