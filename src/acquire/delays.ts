/** How long a call waits before its next attempt, in ms. call-step.ts decides which delay applies. `chance` is uniform in [0, 1). */
import { syncResult } from "../support/callbacks.ts";
import { OptionRangeError } from "../errors.ts";
import { RETRY_MS, retryMs } from "../node/patience.ts";
import type { RetryFunction, RetryState } from "../options/retry-strategies.ts";
import type { Denial } from "../quorum/contract.ts";
import type { Claim, QueueFacts } from "./claim.ts";

/** A loopback round trip is too short to spread contenders over. */
export const ROUND_TRIP_MS_MIN = 0.2;
/** Full jitter after a split vote (C7). A longer series means votes that stay, and the call waits as for a holder. */
const SPLIT = { roundTripsMax: 64, inARowMax: 12 };
/** Polling a held key without notices: shorter is quicker and adds load. Slow nodes are polled less. */
const POLL = { ms: 50, roundTrips: 16 };
/** The timer behind a lost notice (Q5). It grows with the queue, and stays below the nodes' queue ttl of 60 s. */
const RECHECK = { ms: 500, msPerWaiter: 50, msPerCall: 1, msMax: 10_000, roundTripsPerWaiter: 4 };
/** The fallback of a watched call, in case the watch misses a release. */
const WATCHED_MS = 300_000;
/** The time that the winner of a tiebreak gets (C7). It sends no notice if it fails. */
const TIEBREAK = { roundTrips: 16, msMin: 20, msPerWaiter: 10, msMax: 2_000 };
/** Nodes whose recovery is reported are polled rarely, since polls delay reconnects. */
const OUTAGE_POLL_MS = 10_000;

export function waitsForHolder({ why }: Denial, failures: number): boolean {
  return why === "held" || (why !== "unreachable" && failures > SPLIT.inARowMax);
}

/** A random delay, so that the contenders do not split the vote again (C7). */
export function afterSplit(denial: Denial, failures: number, chance: number): number {
  return chance * Math.min(2 ** failures, SPLIT.roundTripsMax) * roundTripMs(denial);
}

/** Of a single try. If another call has won the tiebreak or has a reservation, it needs a round trip to get its lock. */
export function afterRivals(denial: Denial, attempts: number, chance: number): number {
  const turnMs = denial.why === "held" ? roundTripMs(denial) : 0;
  return turnMs + Math.min(afterSplit(denial, attempts, chance), chance * RETRY_MS.most);
}

/** After a split vote, the first waiter asks again while its reservations stand, and the others give it time to win (Q9). */
export function byAge(denial: Denial, chance: number): number {
  return (denial.ahead ?? 0) === 0 ? chance * roundTripMs(denial) : forWinner(denial, chance);
}

/** A tiebreak has queued a claim on only one node, and the others may be granting later calls (L8). */
export function afterTiebreak(denial: Denial, claim: Claim, chance: number): number {
  return claim.ms > 0 && denial.ahead === 0 ? roundTripMs(denial) : forWinner(denial, chance);
}

function forWinner(denial: Denial, chance: number): number {
  const crowdMs = Math.min((denial.ahead ?? 0) * TIEBREAK.msPerWaiter, TIEBREAK.msMax);
  return Math.max(TIEBREAK.msMin, TIEBREAK.roundTrips * roundTripMs(denial), crowdMs) * (0.5 + chance);
}

/** When a queued call asks again, in case its notice is lost (Q5). */
export function inQueue(denial: Denial, { place, calls }: QueueFacts, chance: number): number {
  if (place === "watched") return WATCHED_MS * (0.5 + chance);
  const { ahead = 0 } = denial;
  const turnMs = expiryMs(denial) + ahead * RECHECK.roundTripsPerWaiter * roundTripMs(denial);
  const shareMs = Math.min(calls * RECHECK.msPerCall, RECHECK.msMax);
  const recheckMs = Math.min(Math.max(RECHECK.ms + ahead * RECHECK.msPerWaiter, shareMs), RECHECK.msMax);
  return Math.min(Math.max(turnMs, shareMs), recheckMs * (0.5 + chance));
}

/** No notice will come. A call that asked for a place and got none has met a full queue, or another library's lock. */
export function polling(denial: Denial, queue: QueueFacts | undefined, chance: number): number {
  if (queue?.place === "asked") return RECHECK.ms * (0.5 + chance);
  const pollMs = Math.max(POLL.ms, POLL.roundTrips * roundTripMs(denial));
  return Math.min(expiryMs(denial), pollMs * (0.5 + 0.5 * chance));
}

export function withoutQuorum(failures: number, chance: number): number {
  return chance * retryMs(failures);
}

export function inOutage(chance: number): number {
  return OUTAGE_POLL_MS * (0.5 + 0.5 * chance);
}

/** The user's strategy, if there is one, replaces the usual delay. Undefined if it gives up. */
export function chosen(
  retry: RetryFunction | undefined,
  state: RetryState,
  usualMs: number,
): number | undefined {
  if (retry === undefined) return usualMs;
  const delay = retry(state);
  syncResult(delay); // An async strategy is refused below; its rejection must not end the process.
  if (delay === undefined || delay >= 0) return delay;
  throw new OptionRangeError("retry", "give delays of at least 0 ms", delay);
}

export function roundTripMs(denial: Denial): number {
  return Math.max(denial.roundTripMs, ROUND_TRIP_MS_MIN);
}

/** Redis drops a key only after its clock has passed the expiry, hence the extra ms. */
function expiryMs({ freeInMs = Infinity }: Denial): number {
  return freeInMs + 1;
}
