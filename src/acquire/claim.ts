/**
 * Q9: whether a waiting call asks the nodes to reserve its keys, and for how long. A reserved key is idle for all other clients, so a call
 * claims only once it has been overtaken. Pure.
 */
import type { Instant } from "../clock/clock.ts";
import type { Denial } from "../protocol/contract.ts";
import { hadQuorum } from "../protocol/denial.ts";

export interface QueueFacts {
  /** In the nodes' queues. `asked`: the last attempt asked for a place. `watched`: queue-watch.ts polls for this call. */
  readonly place: "not listening" | "can join" | "asked" | "watched";
  /** How many calls of this locker wait for notices. */
  readonly calls: number;
}

export interface Claim {
  /** For how long a node reserves a key for this call; 0 if the call has no claim. */
  readonly ms: number;
  /** Whether the next attempt claims all the call's keys, and not only the one that it waits for. */
  readonly isGathering: boolean;
  readonly hasLostRace: boolean;
  readonly slowestMs: number;
  readonly staleInARow: number;
  readonly suspendedUntil: Instant;
  /** Of a call for several keys: those that it waits for, and whether it has waited for others before. */
  readonly blockedOn: readonly string[];
  readonly hasChangedKeys: boolean;
}

export const NO_CLAIM: Claim = {
  ms: 0,
  isGathering: false,
  hasLostRace: false,
  slowestMs: 0,
  staleInARow: 0,
  suspendedUntil: 0,
  blockedOn: [],
  hasChangedKeys: false,
};

/** What a call knows of a denied attempt, besides the denial. */
export interface Loss {
  readonly tookMs: number;
  readonly isNotified: boolean;
  readonly waitedMs: number;
}

/** A call whose attempt takes longer loses every race against a near one. Lower, a busy machine would count as far. */
const NEAR_MS = 5;
/**
 * A call that has lost a race claims once it has waited this long. Its turn then takes two round trips, in which no poller finds the key
 * free. Without the 50 ms, five processes on loopback lost 15% of their turns to reservations.
 */
const DUE = { roundTrips: 6, extraMs: 50 };
/** A reservation covers the rest of an attempt in flight, a pause (C7, C9) and the next attempt. Longer, a hung waiter idles the key longer. */
const RESERVED = { roundTrips: 2.5, extraMs: 25 };
/** A call that the nodes can't serve would idle the key at each turn. After such a denial, it makes no claim for this many reservations. */
const SUSPENDED_RESERVATIONS = 10;
/** The same after more than this many STALE denials in a row despite its claim: the failed attempts of earlier releases can outbid every proposal. */
const STALE_IN_A_ROW_MAX = 3;
/** How much longer a call for several keys keeps the free ones reserved, for the holder of another to finish. */
const GATHERING_MS = 200;

export function claimAfter(claim: Claim, denial: Denial, loss: Loss, now: Instant): Claim {
  const staleInARow = denial.why === "stale" && claim.ms > 0 ? claim.staleInARow + 1 : 0;
  if (hadQuorum(denial) && staleInARow <= STALE_IN_A_ROW_MAX)
    return afterLoss({ ...claim, isGathering: false, staleInARow }, denial, loss, now);
  const suspendedUntil = Math.max(claim.suspendedUntil, now + SUSPENDED_RESERVATIONS * claim.ms);
  return { ...claim, ms: 0, isGathering: false, staleInARow, suspendedUntil };
}

function afterLoss(
  claim: Claim,
  { why, heldNodeKeys, roundTripMs }: Denial,
  loss: Loss,
  now: Instant,
): Claim {
  const hasLostRace = claim.hasLostRace || loss.isNotified || why !== "held";
  const hasWaited = loss.waitedMs >= DUE.roundTrips * roundTripMs + DUE.extraMs;
  const isDue = hasLostRace && hasWaited && now >= claim.suspendedUntil;
  const slowestMs = Math.max(claim.slowestMs, loss.tookMs);
  const isNew = (key: string) => claim.blockedOn.length > 0 && !claim.blockedOn.includes(key);
  return {
    ...claim,
    ms: isDue ? RESERVED.roundTrips * slowestMs + RESERVED.extraMs : 0,
    hasLostRace,
    slowestMs,
    blockedOn: heldNodeKeys.length > 0 ? heldNodeKeys : claim.blockedOn,
    hasChangedKeys: claim.hasChangedKeys || heldNodeKeys.some(isNew),
  };
}

/**
 * A call that waits for one key after another may never find them free together. So when the key that it waits for is released, it
 * reserves all free ones, once. Behind a holder that stays, it reserves nothing.
 */
export function gathering(claim: Claim, freed: readonly string[]): Claim {
  const isDue = claim.ms > 0 && claim.hasChangedKeys && freed.some((key) => claim.blockedOn.includes(key));
  return isDue ? { ...claim, ms: claim.ms + GATHERING_MS, isGathering: true } : claim;
}

/**
 * Whether the call settles a split vote by its age, since among claims the oldest wins. A near call probes instead (C7): its quick repeats
 * would split the votes of those who probe.
 */
export function settlesByAge({ ms, slowestMs }: Claim, queue: QueueFacts | undefined): boolean {
  return ms > 0 && slowestMs > NEAR_MS && queue !== undefined && queue.place !== "not listening";
}
