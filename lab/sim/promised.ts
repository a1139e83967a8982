/** The figures that the manual and the specification promise. The simulation states them itself, so that it notices a change in the library. */

export function quorumOf(size: number): number {
  return Math.floor(size / 2) + 1;
}

/** How long a confirmation that a server is the primary lasts (M1). */
export const MANDATE_MS = 2_000;

/** The default `driftFactor`, and its part for clocks that are not slewed. */
export const DRIFT_FACTOR = 0.085;
export const UNSLEWED = 0.01;

/** C1, with the default `driftFactor`. */
export function validityMs(ttlMs: number, clockWindowMs: number): number {
  const stepsMs = Math.ceil(UNSLEWED * ttlMs) + 3 * clockWindowMs;
  return ttlMs - 2 - Math.max(Math.ceil(DRIFT_FACTOR * ttlMs), stepsMs);
}

/** How old the readings of the clocks that date a quarantine may be (C7). */
export function datingMs(clockWindowMs: number): number {
  return 1_000 + 4 * clockWindowMs;
}

/** B: how far a mark may be ahead of its server's clock. */
export function leadMs(clockWindowMs: number): number {
  return clockWindowMs > 0 ? clockWindowMs : 1_000;
}

/** The default `nodeTimeoutMs`. */
export function nodeTimeoutMsOf(ttlMs: number): number {
  return Math.min(ttlMs / 20, 250);
}
