/** Decides when a waiting call asks again. Pure: retry-loop.ts carries the decision out. */
import { syncResult } from "../callbacks.ts";
import { OptionRangeError } from "../errors.ts";
import type { RetryFunction, RetryState } from "../options/retry-strategies.ts";
import type { Denial } from "../protocol/contract.ts";
import { NEAR_MS } from "./claim.ts";

/** What triggers the next attempt. The wait lasts from `notBeforeMs` to `afterMs`. */
export type Next =
  | { readonly on: "never" }
  | {
      /** `recovery`: a quorum can vote again. `deadline`: nothing does, and the call fails after the wait. */
      readonly on: "now" | "timer" | "notice" | "notice or timer" | "recovery" | "deadline";
      readonly afterMs: number;
      readonly notBeforeMs: number;
    };

export interface Situation {
  readonly attempts: number;
  /** Denials in a row for the same reason, from 1. */
  readonly failures: number;
  /** Q9: whether the call claims its keys. claim.ts explains the next two. */
  readonly claims?: boolean;
  readonly settlesByAge?: boolean | undefined;
  readonly renewalMs?: number | undefined;
  readonly once: boolean;
  /** The caller of this single try queues if it fails. */
  readonly isSpare?: boolean | undefined;
  readonly retry: RetryFunction | undefined;
  readonly leftMs: number;
  /** C9: the least delay that the rate limit allows. */
  readonly paceMs: number;
  /** Uniform in [0, 1). */
  readonly chance: number;
  /** In the nodes' queues; undefined without notices. `watched`: queue-watch.ts polls for this call. */
  readonly place?: "not listening" | "can join" | "asked" | "watched" | undefined;
  /** How many calls of this locker wait for notices. */
  readonly listening?: number | undefined;
  readonly wasProbe?: boolean;
  /** Too few nodes can vote, and the fleet will report its recovery. */
  readonly isOut?: boolean | undefined;
}

/** A single try is repeated only while no contender wins. */
const SINGLE_TRY_ATTEMPTS_MAX = 4;
/** The last attempt starts this far before the deadline. */
const LAST_ATTEMPT_ROUND_TRIPS = 4;
/** A loopback round trip is too short to spread contenders over. */
const ROUND_TRIP_MS_MIN = 0.2;
/** C7: full jitter after a split vote. A longer series means votes of a dead client, and counts as held. */
const SPLIT = { roundTripsMax: 64, inARowMax: 12, probesInARowMax: 8 };
/** Polling a held key without notices: shorter is quicker and adds load. Slow nodes are polled less. */
const POLL = { ms: 50, roundTrips: 16 };
/** Q5: the timer behind a lost notice. It grows with the queue, and stays below the nodes' queue ttl of 60 s. */
const RECHECK = { ms: 500, msPerWaiter: 50, msPerCall: 1, msMax: 10_000, roundTripsPerWaiter: 4 };
/** The fallback of a watched call, in case the watch misses a release. */
const WATCHED_MS = 300_000;
/** C7: the time that the winner of a probe gets. It sends no notice if it fails. */
const PROBED = { roundTrips: 16, msMin: 20, msPerWaiter: 10, msMax: 2_000 };
/** Polling nodes that cannot vote; rarely if their recovery is reported, since polls delay reconnects. */
const UNREACHABLE = { msMax: 200, outageMs: 10_000 };

/** Throws what the user's strategy throws. */
export function nextAttempt(denial: Denial, situation: Situation): Next {
  const { once, leftMs, paceMs, place, renewalMs = Infinity } = situation;
  if (isFinal(denial, situation)) return { on: "never" };
  const listens =
    place !== undefined && (situation.claims === true || waitsForHolder(denial, situation.failures));
  // Q1: only an attempt can join the queue.
  if (listens && place === "can join" && paceMs === 0) return { on: "now", afterMs: 0, notBeforeMs: 0 };
  const delay = delayMs(denial, situation);
  if (delay === undefined) return { on: "never" };

  const roomMs = once ? Infinity : leftMs - LAST_ATTEMPT_ROUND_TRIPS * roundTripMs(denial);
  const hasRoom = roomMs >= Math.max(ROUND_TRIP_MS_MIN, paceMs);
  const afterMs = hasRoom ? Math.min(Math.max(Math.min(delay, renewalMs), paceMs), roomMs) : leftMs;
  const notBeforeMs = Math.min(afterMs, paceMs);
  return { on: triggerOf(situation, listens, hasRoom), afterMs, notBeforeMs };
}

function isFinal(denial: Denial, { once, attempts, isSpare }: Situation): boolean {
  // L8: a distant client would lose the repeats too, and queue many round trips later.
  const attemptsMax = isSpare === true && denial.roundTripMs > NEAR_MS ? 1 : SINGLE_TRY_ATTEMPTS_MAX;
  return denial.isLasting || (once && !(isContested(denial.why) && attempts < attemptsMax));
}

function triggerOf({ isOut, retry }: Situation, listens: boolean, hasRoom: boolean) {
  if (listens) return hasRoom ? "notice or timer" : "notice";
  if (!hasRoom) return "deadline";
  return isOut === true && retry === undefined ? "recovery" : "timer";
}

/** Undefined if the user's strategy gives up. */
export function delayMs(denial: Denial, situation: Situation): number | undefined {
  const { failures, chance, isOut, place, retry } = situation;
  if (waitsForHolder(denial, failures)) {
    if (denial.ahead !== undefined) return queuedMs(denial, denial.ahead, situation);
    if (place === "asked") return RECHECK.ms * (0.5 + chance); // The queue is full.
    const pollMs = Math.max(POLL.ms, POLL.roundTrips * roundTripMs(denial));
    return chosenMs(situation, "held", Math.min(expiryMs(denial), pollMs * (0.5 + 0.5 * chance)));
  }
  if (isContested(denial.why)) return contestedMs(denial, situation);
  if (isOut === true && retry === undefined) return UNREACHABLE.outageMs * (0.5 + 0.5 * chance);
  return chosenMs(situation, "unreachable", chance * Math.min(10 * 2 ** failures, UNREACHABLE.msMax));
}

/** C7. Q9: among distant waiters, the first waiter asks again while its reservations stand, and the others give it time to win. */
function contestedMs(denial: Denial, { chance, settlesByAge, failures, place }: Situation): number {
  const isQueued = place === "asked" || place === "watched";
  if (settlesByAge !== true || !isQueued)
    return chance * Math.min(2 ** failures, SPLIT.roundTripsMax) * roundTripMs(denial);
  const { ahead = 0 } = denial;
  return ahead === 0 ? chance * roundTripMs(denial) : winnerMs(denial, ahead, chance);
}

function winnerMs(denial: Denial, ahead: number, chance: number): number {
  const crowdMs = Math.min(ahead * PROBED.msPerWaiter, PROBED.msMax);
  return Math.max(PROBED.msMin, PROBED.roundTrips * roundTripMs(denial), crowdMs) * (0.5 + chance);
}

function queuedMs(
  denial: Denial,
  ahead: number,
  { chance, claims, listening = 1, place, wasProbe }: Situation,
): number {
  if (place === "watched") return WATCHED_MS * (0.5 + chance);
  const turnMs = expiryMs(denial) + ahead * RECHECK.roundTripsPerWaiter * roundTripMs(denial);
  const shareMs = Math.min(listening * RECHECK.msPerCall, RECHECK.msMax);
  const recheckMs = Math.min(Math.max(RECHECK.ms + ahead * RECHECK.msPerWaiter, shareMs), RECHECK.msMax);
  const delay = Math.min(Math.max(turnMs, shareMs), recheckMs * (0.5 + chance));
  if (wasProbe !== true || denial.freeInMs !== undefined) return delay;
  // L8: a probe has queued the claim on only one node, and the others may be granting later calls.
  return Math.min(
    delay,
    claims === true && ahead === 0 ? roundTripMs(denial) : winnerMs(denial, ahead, chance),
  );
}

function chosenMs({ failures, chance, retry }: Situation, why: RetryState["why"], defaultMs: number) {
  if (retry === undefined) return defaultMs;
  const delay = retry({ failures, why, chance });
  syncResult(delay); // An async strategy is refused below; its rejection must not end the process.
  if (delay === undefined || delay >= 0) return delay;
  throw new OptionRangeError("retry", "give delays of at least 0 ms", delay);
}

/** C7. Every eighth attempt asks all nodes, in case the probed node is the problem. */
export function probesFirst({ why }: Denial, failures: number): boolean {
  return (why === "split" || why === "stale") && failures % SPLIT.probesInARowMax !== 0;
}

export function waitsForHolder({ why }: Denial, failures: number): boolean {
  return why === "held" || (isContested(why) && failures > SPLIT.inARowMax);
}

/** No holder is known: the votes were split, or came too late. */
export function isContested(why: Denial["why"]): boolean {
  return why === "split" || why === "stale" || why === "slow";
}

function roundTripMs(denial: Denial): number {
  return Math.max(denial.roundTripMs, ROUND_TRIP_MS_MIN);
}

/** Redis drops a key only after its clock has passed the expiry, hence the extra ms. */
function expiryMs({ freeInMs = Infinity }: Denial): number {
  return freeInMs + 1;
}
