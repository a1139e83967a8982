/**
 * Whether a waiting call asks the nodes to reserve its keys, and for how long (Q9). A reserved key is idle, and leads to an open time
 * in which no claim counts (Q10). So a call claims only after it has lost races for the free key. Pure.
 */
import type { Instant } from "../clock/clock.ts";
import { claimantIn, isReservation } from "../node/format/claims.ts";
import { READERS } from "../node/format/readers.ts";
import type { Denial } from "../quorum/contract.ts";
import { hadQuorum } from "../quorum/denial.ts";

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
  /** The last denial began or ended the claim, and the nodes learn that only from another attempt. */
  readonly hasChanged: boolean;
  readonly lostRaces: number;
  /** The value that the last attempt found on a quorum. */
  readonly blocker: string | undefined;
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
  hasChanged: false,
  lostRaces: 0,
  blocker: undefined,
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
}

/** A call whose attempt takes longer loses every race against a near one. Lower, a busy machine would count as far. */
const NEAR_MS = 5;
/**
 * A call claims after `from` lost races, and counts anew at `until`. After one race, six equal workers would leave a poller 65% of its
 * chances instead of 79%; after three, L8 fails. A claim on several keys reserves each of them and may still fail, so it costs more and doesn't last.
 */
const RACES = { oneKey: { from: 2, until: Infinity }, severalKeys: { from: 6, until: 8 } };
/** A reservation covers the rest of an attempt in flight, a pause (C7, C9) and the next attempt. Longer, a hung waiter idles the key longer. */
const RESERVED = { roundTrips: 2.5, extraMs: 25 };
/** A call that the nodes can't serve would idle the key at each turn. After such a denial, it makes no claim for this many reservations. */
const SUSPENDED_RESERVATIONS = 10;
/** The same after more than this many STALE denials in a row despite its claim: the attempts of nearer clients can outbid every proposal. */
const STALE_IN_A_ROW_MAX = 3;
/** How much longer a call for several keys keeps the free ones reserved, for the holder of another to finish. */
const GATHERING_MS = 200;

export function claimAfter(claim: Claim, denial: Denial, loss: Loss, now: Instant): Claim {
  const staleInARow = denial.why === "stale" && claim.ms > 0 ? claim.staleInARow + 1 : 0;
  if (hadQuorum(denial) && staleInARow <= STALE_IN_A_ROW_MAX)
    return afterLoss({ ...claim, isGathering: false, staleInARow }, denial, loss, now);
  const suspendedUntil = Math.max(claim.suspendedUntil, now + SUSPENDED_RESERVATIONS * claim.ms);
  return { ...claim, ms: 0, isGathering: false, hasChanged: false, staleInARow, suspendedUntil };
}

function afterLoss(claim: Claim, denial: Denial, loss: Loss, now: Instant): Claim {
  const { blocker, heldNodeKeys } = denial;
  const isNew = (key: string) => claim.blockedOn.length > 0 && !claim.blockedOn.includes(key);
  const hasChangedKeys = claim.hasChangedKeys || heldNodeKeys.some(isNew);
  const { from, until } = hasChangedKeys ? RACES.severalKeys : RACES.oneKey;
  // A proposal that had to be repeated has lost a race too: another client took the key since this call last asked.
  const races = Number(isLostRace(claim, denial, loss)) + Number(denial.isRepeat === true);
  const lostRaces = (claim.lostRaces + races) % until;
  const isDue = lostRaces >= from && now >= claim.suspendedUntil;
  const slowestMs = Math.max(claim.slowestMs, loss.tookMs);
  return {
    ...claim,
    ms: isDue ? RESERVED.roundTrips * slowestMs + RESERVED.extraMs : 0,
    hasChanged: isDue !== claim.ms > 0,
    lostRaces,
    blocker,
    slowestMs,
    blockedOn: heldNodeKeys.length > 0 ? heldNodeKeys : claim.blockedOn,
    hasChangedKeys,
  };
}

/** Each node sends its own notice of one release, so a winner counts once. An older call's claim has left no race open. */
function isLostRace(claim: Claim, { blocker, why }: Denial, { isNotified }: Loss): boolean {
  if (blocker === undefined) return isNotified || why !== "held";
  if (!isNotified || claimantIn(blocker) !== undefined) return false;
  // Readers leave the same value at each turn: their own, or the reservation for the next writer (J7).
  return blocker !== claim.blocker || blocker === READERS || isReservation(blocker);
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
 * Whether the call settles a split vote by its age, since among claims the oldest wins. A near call uses a tiebreak (C7): its quick repeats
 * would split the votes of the calls in a tiebreak.
 */
export function settlesByAge({ ms, slowestMs }: Claim, queue: QueueFacts | undefined): boolean {
  return ms > 0 && slowestMs > NEAR_MS && queue !== undefined && queue.place !== "not listening";
}
