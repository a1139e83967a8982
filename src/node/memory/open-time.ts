/**
 * A node's limit on reservations (Q10). Clients that poll can't get a reserved key, and the node can't see them. So after a run of reserved
 * turns, it leaves the key open to all for twice as long. lua/open-time.lua has the same rule.
 * Kernel: mutual exclusion (S1) depends on this file only in that it must leave locks alone (spec/audit.md).
 */

/** The member of a queue whose score stores a key's run or open time. A waiter's name has a `#`, so none has this name. */
export const OPEN_TIME = "open-time";
/**
 * That score is this plus twice the end of the open time, or minus twice the length of the run, both in ms. So it sorts after all waiters,
 * and is even like a writer's, at which a search for readers stops (J5).
 */
export const OPEN_TIME_SCORE = 8e15;
/** A node measures three quarters of a turn or more, so reserved turns get at most 40% of the time. A larger factor slows distant waiters. */
export const OPEN_TIME_FACTOR = 2;
/** Also limits what a wrong clock can cost. The queue that stores it expires after the same time. */
export const OPEN_TIME_MS_MAX = 60_000;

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
