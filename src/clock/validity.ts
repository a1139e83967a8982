/** Times that follow from the validity in rules.ts. A mistake here can cost a lease, but give no second holder. */
import { GRID_MS, type Margins, UNSLEWED } from "../rules.ts";

/** Effectively unlimited, while sums stay exact integers. */
export const TTL_MS_MAX: number = 2 ** 52;

/** The bounds of the shortest ttl on a node. A shorter one would leave no time for a round; a longer one needs the user's own `ttlMs`. */
export const STORED_TTL_MS = { least: 500, most: 1_000 } as const;

/** The inverse of `lastingMs`, rounded up. */
export function ttlThatLastsMs(ms: number, { driftFactor, clockWindowMs }: Margins): number {
  const leastMs = ms + GRID_MS + 1;
  const stepped = (leastMs + 3 * clockWindowMs) / (1 - Math.min(driftFactor, UNSLEWED));
  return Math.ceil(Math.max(leastMs / (1 - driftFactor), stepped));
}

/** The ttl of the lock for a lease of `ttlMs`. The margins would consume a very short one, so its client ends that lease itself. */
export function storedTtlMs(ttlMs: number, margins: Margins): number {
  return Math.max(ttlMs, STORED_TTL_MS.least, Math.min(halvedTtlMs(margins), STORED_TTL_MS.most));
}

/** The ttl of which the margins take half. */
export function halvedTtlMs({ driftFactor, clockWindowMs }: Margins): number {
  return Math.ceil((GRID_MS + 1 + 3 * clockWindowMs) / (0.5 - Math.min(driftFactor, UNSLEWED)));
}

/** How early the loss is signalled, so that the holder can stop in time. */
export function guardMs(ttlMs: number): number {
  return Math.min(Math.max(50, 0.05 * ttlMs), ttlMs / 4);
}
