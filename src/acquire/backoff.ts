/** Delays between attempts; pure. After a split vote the delay has full jitter, so that the same contenders do not meet again. */
import { syncResult } from "../callbacks.ts";
import { OptionRangeError } from "../errors.ts";
import type { Denial } from "../protocol/contract.ts";
import type { RetryFunction, RetryState } from "../options/retry-strategies.ts";

/** The longest delay while a key is held and no notice can come: a compromise between a quick acquire and load on the nodes. */
const HELD_DELAY_MS_MAX = 50;
/**
 * Where an answer takes long, because the node is far away or somebody is busy, the delay is so many round trips. A thousand lockers that wait for their
 * connections for notices would otherwise take all the time that these connections need.
 */
const HELD_ROUND_TRIPS = 16;
/** A call in line asks again after about this time: the locker that was notified first may hang, and a notice may be lost. */
const RECHECK_MS = 500;
/** The more lockers are ahead in the line, the more of them ask: it is enough if one asks every 50 ms. */
const RECHECK_MS_PER_LOCKER = 50;
/** And all calls of a process that wait in lines ask once a millisecond together: so waiting costs little, for however many keys. */
const RECHECK_MS_PER_CALL = 1;
/** A call for which others ask asks by itself after some minutes, in case these are wrong. */
const WATCHED_MS = 300_000;
/** A line is forgotten on the nodes after a minute. */
const RECHECK_MS_MAX = 10_000;
/** After split votes the delay grows to 64 round trips (rule C7). */
const SPLIT_ROUND_TRIPS_MAX = 64;
/** More split votes in a row are no herd, but votes of a client that died: the key then counts as held. */
const SPLITS_IN_A_ROW_MAX = 12;
/** A fleet that cannot vote is asked less and less often. This bound lets a call notice the return of the fleet in a fifth of a second. */
const UNREACHABLE_DELAY_MS_MAX = 200;
/** Where too few nodes may vote, the call hears when they are back: hundreds of lockers that ask meanwhile would only hold up their own connections. */
const OUTAGE_DELAY_MS = 10_000;
/** The round trip of a loopback is too short to spread contenders over. */
export const ROUND_TRIP_MS_MIN = 0.2;
/** After an expiry, the lockers in line try one after the other, so many round trips apart (Q5). */
const TURN_ROUND_TRIPS = 4;

/** C7: so long a client leaves the others to one that was quicker at the probed node, which is told of no end if that one fails. */
const PROBED_ROUND_TRIPS = 16;
/** The quicker one may have to wait for nodes that hang. */
const PROBED_MS_MIN = 20;
/** Where a crowd waits, it is enough if some look: all of them would keep the quicker one from its end. */
const PROBED_MS_PER_LOCKER = 10;
const PROBED_MS_MAX = 2_000;

/** After so many futile notices in a row (others were quicker), the call answers further notices more slowly. */
const FUTILE_MAX = 3;
/** The slow-down ends at 64 round trips. */
const FUTILE_EXPONENT_MAX = 6;

export interface Situation {
  /** How many attempts in a row failed for the same reason, from 1. */
  readonly failures: number;
  /** Uniform in [0, 1). */
  readonly chance: number;
  /** The user's strategy; undefined for the library's own. */
  readonly retry: RetryFunction | undefined;
  /** How many calls of this process wait for notices; default this one. */
  readonly listening?: number | undefined;
  /** Whether the nodes are asked for this call, together with others, whether it still has to wait. */
  readonly isWatched?: boolean | undefined;
  /** Whether a single node said so, which was probed first. */
  readonly isProbed?: boolean | undefined;
  /** Whether too few nodes may vote, and the call hears when that is over. */
  readonly isOut?: boolean | undefined;
  /** Whether the call asked for a place in the lines, and a node that refused it had none. */
  readonly isLineFull?: boolean | undefined;
}

/** Whether the call has to wait for the end of somebody else's lock. */
export function waitsForHolder({ why }: Denial, failures: number): boolean {
  return why === "held" || (isContested(why) && failures > SPLITS_IN_A_ROW_MAX);
}

/** The delay before the next attempt; undefined where the user's strategy gives up. */
export function delayMs(denial: Denial, situation: Situation): number | undefined {
  const { failures, chance } = situation;
  if (waitsForHolder(denial, failures)) {
    if (denial.ahead !== undefined) return turnMs(denial, denial.ahead, situation);
    // Thousands wait already: the nodes would do nothing else than answer those that found no place.
    if (situation.isLineFull === true) return RECHECK_MS * (0.5 + chance);
    return chosenMs(situation, "held", heldDelayMs(denial, chance));
  }
  if (isContested(denial.why))
    return chance * Math.min(2 ** failures, SPLIT_ROUND_TRIPS_MAX) * turnaroundMs(denial);
  if (situation.isOut === true) return OUTAGE_DELAY_MS * (0.5 + 0.5 * chance);
  return chosenMs(situation, "unreachable", chance * Math.min(10 * 2 ** failures, UNREACHABLE_DELAY_MS_MAX));
}

/**
 * How long the call ignores notices. `futile`: how many notices in a row led to no lock; many of them are forged, or other clients are
 * faster. `chance`: uniform in [0, 1).
 */
export function ignoresNoticesMs(denial: Denial, futile: number, chance: number): number {
  const exponent = Math.min(Math.max(0, futile - FUTILE_MAX), FUTILE_EXPONENT_MAX);
  return chance * turnaroundMs(denial) * (2 ** exponent - 1);
}

/** Whether no holder is known: contenders split the votes, or the votes came too late. */
export function isContested(why: Denial["why"]): boolean {
  return why === "split" || why === "stale" || why === "slow";
}

function turnaroundMs({ roundTripMs }: Denial): number {
  return Math.max(roundTripMs, ROUND_TRIP_MS_MIN);
}

/** Adds 1 ms to the known expiry, since Redis drops a key only when its clock has passed the expiry. */
function heldDelayMs(denial: Denial, chance: number): number {
  const mostMs = Math.max(HELD_DELAY_MS_MAX, HELD_ROUND_TRIPS * turnaroundMs(denial));
  return Math.min((denial.freeInMs ?? Infinity) + 1, mostMs * (0.5 + 0.5 * chance));
}

/** The timer behind the notices of a call in line: the holder may never release, and a notice may be lost. */
function turnMs(
  denial: Denial,
  ahead: number,
  { chance, listening = 1, isWatched, isProbed }: Situation,
): number {
  if (isWatched === true) return WATCHED_MS * (0.5 + chance);
  const expiryMs = (denial.freeInMs ?? Infinity) + 1 + ahead * TURN_ROUND_TRIPS * turnaroundMs(denial);
  const shareMs = Math.min(listening * RECHECK_MS_PER_CALL, RECHECK_MS_MAX);
  const recheckMs = Math.min(Math.max(RECHECK_MS + ahead * RECHECK_MS_PER_LOCKER, shareMs), RECHECK_MS_MAX);
  const turn = Math.min(Math.max(expiryMs, shareMs), recheckMs * (0.5 + chance));
  if (isProbed !== true) return turn;
  const crowdMs = Math.min(ahead * PROBED_MS_PER_LOCKER, PROBED_MS_MAX);
  const probedMs = Math.max(PROBED_MS_MIN, PROBED_ROUND_TRIPS * turnaroundMs(denial), crowdMs);
  return Math.min(turn, probedMs * (0.5 + chance));
}

function chosenMs(
  { failures, chance, retry }: Situation,
  why: RetryState["why"],
  ownMs: number,
): number | undefined {
  if (retry === undefined) return ownMs;
  const delay = retry({ failures, why, chance });
  syncResult(delay); // The promise of an async function is refused below, and its rejection must not end the process.
  if (delay !== undefined && !(delay >= 0))
    throw new OptionRangeError("retry", "give delays of at least 0 ms", delay);
  return delay;
}
