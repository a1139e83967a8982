/**
 * How long a lock can be trusted, given its ttl, clock drift and the clock window (C4, K2, K3).
 * Kernel: mutual exclusion (S1) depends on this file, by which a lease ends before its lock (spec/audit.md).
 */

export interface ValidityRules {
  /** ρ: how much slower than the nodes' clocks the client's may run, as a fraction. */
  readonly driftFactor: number;
  /** W: the largest accepted difference between two nodes' clocks; 0 if none is enforced. */
  readonly clockWindowMs: number;
}

/** The default of ρ. It covers chrony's default `maxslewrate` of 8.33 %, plus natural drift. */
export const DRIFT_FACTOR = 0.085;

/** Redis expires keys on a grid of 1 ms: one ms for the rounding at each end of a ttl. */
const EXPIRY_GRID_MS = 2;

/**
 * M, in windows: how much sooner than its ttl a lock can end on the node that two quorums share, if that node's clock is wrong. In each
 * quorum the node is within W of a good clock, and two good clocks are within W of each other: see "Why the margin is 3 W" in spec/algorithm.md.
 */
const MARGIN_WINDOWS = 3;

/**
 * ρ₀: the part of ρ for clocks that are not slewed, which drift by about 0.05 %. Only this part is added to the margin:
 * a client slewed at the limit while its nodes step by W would be two faults at once.
 */
export const UNSLEWED = 0.01;

export function unslewed({ driftFactor }: ValidityRules): number {
  return Math.min(driftFactor, UNSLEWED);
}

/** How long a lock can be trusted, from just before its request was sent: the ttl, less allowances for drift and clock steps (C4). */
export function validityMs(ttlMs: number, rules: ValidityRules): number {
  const slew = Math.ceil(rules.driftFactor * ttlMs);
  const steps = Math.ceil(unslewed(rules) * ttlMs) + MARGIN_WINDOWS * rules.clockWindowMs;
  return ttlMs - EXPIRY_GRID_MS - Math.max(slew, steps);
}

export interface HorizonRules extends ValidityRules {
  /** H: the ttl that a quarantine waits out. By default, and without a guard, a lock is relied on for its whole ttl. */
  readonly horizonMs?: number;
}

export interface NoteRules extends Pick<HorizonRules, "horizonMs"> {
  readonly notesWholeTtl?: boolean;
}

/** How long one round lets a client rely on its lock. A server that loses a longer lock grants the key again after a quarantine (K13). */
export function reliableMs(ttlMs: number, rules: HorizonRules): number {
  return validityMs(Math.min(ttlMs, rules.horizonMs ?? Infinity), rules);
}

/** The inverse of `validityMs`, rounded up. */
export function ttlForValidityMs(validMs: number, rules: ValidityRules): number {
  const leastMs = validMs + EXPIRY_GRID_MS + 1;
  const slewed = leastMs / (1 - rules.driftFactor);
  const stepped = (leastMs + MARGIN_WINDOWS * rules.clockWindowMs) / (1 - unslewed(rules));
  return Math.ceil(Math.max(slewed, stepped));
}

/** The bounds of the shortest ttl on a node. A shorter one would leave no time for a round; a longer one needs the user's own `ttlMs`. */
export const STORED_TTL_MS = { least: 500, most: 1_000 } as const;

/** The ttl of the lock for a lease of `ttlMs`. The margins would consume a very short one, so its client ends that lease itself (K14). */
export function storedTtlMs(ttlMs: number, rules: ValidityRules): number {
  const halvedMs = (EXPIRY_GRID_MS + 1 + MARGIN_WINDOWS * rules.clockWindowMs) / (0.5 - unslewed(rules));
  return Math.max(ttlMs, STORED_TTL_MS.least, Math.min(Math.ceil(halvedMs), STORED_TTL_MS.most));
}

/** How early the loss is signalled, so that the holder can stop in time (K2). */
export function guardMs(ttlMs: number): number {
  return Math.min(Math.max(50, 0.05 * ttlMs), ttlMs / 4);
}

/** The time after its last request by which a lock has expired on every node. */
export function surelyExpiredMs(ttlMs: number, rules: ValidityRules): number {
  return ttlMs + Math.ceil(rules.driftFactor * ttlMs) + EXPIRY_GRID_MS + MARGIN_WINDOWS * rules.clockWindowMs;
}

/** Longer ttls count as a day, so that a lock for weeks does not cause quarantines of weeks (N3). */
export const QUARANTINE_TTL_MS_MAX = 86_400_000;

/** What a marker records of a granted ttl: at least as much as its client relies on (N3). */
export function notedTtlMs(ttlMs: number, { horizonMs = Infinity, notesWholeTtl }: NoteRules): number {
  return Math.min(ttlMs, notesWholeTtl === true ? Infinity : horizonMs, QUARANTINE_TTL_MS_MAX);
}

/** How long a node may not vote after a data loss (G3). It counts by the node's clock, like the ttls of the lost locks. */
export function quarantineMs(maxTtlMs: number, rules: ValidityRules): number {
  return Math.ceil(maxTtlMs * (1 + unslewed(rules))) + 2 * rules.clockWindowMs;
}

/** How far a fence may be ahead of a node's clock. The bound lets a restarted node start above every fence that it forgot (B in N8). */
export function leadMs(clockWindowMs: number): number {
  return clockWindowMs > 0 ? clockWindowMs : 1_000;
}

/** The largest number of these times that fit in one window (C4). NaN fits in none. */
export function agreeing(timesUs: readonly number[], clockWindowMs: number): number {
  const windowUs = (clockWindowMs || Infinity) * 1_000;
  let most = 0;
  for (const first of timesUs) {
    let count = 0;
    for (const us of timesUs) if (us >= first && us <= first + windowUs) count++;
    most = Math.max(most, count);
  }
  return most;
}

/** Effectively unlimited, while sums stay exact integers. */
export const TTL_MS_MAX: number = 2 ** 52;
