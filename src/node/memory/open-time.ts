/**
 * A node's limit on reservations (Q10). Clients that poll can't get a reserved key, and the node can't see them. So after a run of reserved
 * turns, it leaves the key open to all for twice as long. lua/open-time.lua has the same rule.
 * Kernel: mutual exclusion (S1) depends on this file only in that it must leave locks alone (spec/audit.md).
 */

import { OPEN_TIME_FACTOR, OPEN_TIME_MS_MAX, OPEN_TIME_SCORE } from "../format/queue.ts";

export interface Offer {
  readonly nowUs: number;
  /** When the waiter that claims the key began to wait; undefined if no waiter does. */
  readonly sinceUs: number | undefined;
  /** Of the lock that has just been released. It is the time of that lock's request. */
  readonly proposal?: number | undefined;
}

/** The next score of `OPEN_TIME`; undefined if there is nothing to store. */
export function scoreAfter(score: number | undefined, offer: Offer): number | undefined {
  const stored = afterOffer(score === undefined ? undefined : (score - OPEN_TIME_SCORE) / 2, offer);
  return stored === undefined ? undefined : OPEN_TIME_SCORE + 2 * stored;
}

/** Whether claims become reservations. */
export function isRun(score: number): boolean {
  return score <= OPEN_TIME_SCORE;
}

/** `stored` and the result are the end of the open time, or minus the length of the run. */
function afterOffer(stored: number | undefined, { nowUs, sinceUs, proposal }: Offer): number | undefined {
  const nowMs = Math.floor(nowUs / 1_000);
  if (stored !== undefined && stored <= 0) {
    if (proposal === undefined) return stored;
    const runMs = Math.max(0, Math.floor((nowUs - proposal) / 1_000)) - stored;
    // A run serves those that were waiting when it began, or it might never end.
    if (sinceUs !== undefined && nowUs - sinceUs > 1_000 * runMs) return -runMs;
    return nowMs + Math.min(OPEN_TIME_FACTOR * runMs, OPEN_TIME_MS_MAX);
  }
  if (stored !== undefined && stored > nowMs && stored <= nowMs + OPEN_TIME_MS_MAX) return stored;
  return sinceUs === undefined ? undefined : 0;
}
