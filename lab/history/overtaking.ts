/** Judges L8: how many turns in a row go to later calls while a call waits. Pure. */

/** One call, by a time that all clients share. */
export interface TimedCall {
  readonly client: string;
  readonly keys: readonly string[];
  readonly isReader: boolean;
  /** Of its semaphore; 0 for a lock. */
  readonly permits: number;
  /** Its client's longest round trip to a node. */
  readonly roundTripMs: number;
  readonly began: number;
  /** When it got its lease, or gave up. */
  readonly ended: number;
  readonly isGranted: boolean;
  /** It got the lock from a call of its own client (W3), or joined a reader of that client. */
  readonly continuesTurn: boolean;
  /** It got its lease at a release for which a node's open time had overruled all claims. */
  readonly isInOpenTime?: boolean;
  /** Whether L8 covers it: it waits for one key, and not behind a call of its own client. */
  readonly isCovered: boolean;
}

export interface Starved {
  readonly call: TimedCall;
  /** The most turns in a row that went to later calls. */
  readonly turns: number;
}

/** A call is in the nodes' queues after this many round trips, and this time. */
const QUEUED = { roundTrips: 10, extraMs: 50 };
/** Later calls may get this many turns in a row, or as many as fit into these round trips, which need not be adjacent. */
const IN_A_ROW = { turns: 3, roundTrips: 3 };
/** A semaphore adds these, since each of its bids loses its own races (W2). */
const SPARE = { turnsPerPermit: 3, roundTrips: 3 };
/** An earlier call for several keys loses its races too, and may then not take the turn that would end the run. */
const TURNS_PER_SEVERAL_KEYS = 2;
/** How long after a call began `overtakenCalls` allows an open time to last. */
const OPEN = { roundTrips: 10, extraMs: 2_000 };
/** A wanted key goes to some call within these round trips, and one timer of W4. */
const IDLE = { roundTrips: 8, extraMs: 750 };

/** The calls for which L8 was broken. */
export function starvedCalls(calls: readonly TimedCall[]): Starved[] {
  const turns = calls
    .filter((call) => call.isGranted && !call.continuesTurn)
    .sort((a, b) => a.ended - b.ended);
  return calls
    .filter(({ isCovered }) => isCovered)
    .map((call) => ({ call, turns: longestRun(call, calls, turns) }))
    .filter((each) => each.turns > 0 && each.turns > turnsAllowed(each.call, calls));
}

/** L8 for calls of which nobody knows whether they fell into an open time. The first turns after a call has queued count as such. */
export function overtakenCalls(calls: readonly TimedCall[]): Starved[] {
  return starvedCalls(calls).filter(({ call }) => {
    const openUntil = call.began + OPEN.roundTrips * call.roundTripMs + OPEN.extraMs;
    const judged = calls.map((each) =>
      each === call ? each : { ...each, isCovered: false, isInOpenTime: each.ended < openUntil },
    );
    return starvedCalls(judged).length > 0;
  });
}

function turnsAllowed(call: TimedCall, calls: readonly TimedCall[]): number {
  const ahead = calls.filter((other) => other.keys.length > 1 && isAheadOf(call, other));
  return IN_A_ROW.turns + SPARE.turnsPerPermit * call.permits + TURNS_PER_SEVERAL_KEYS * ahead.length;
}

/** The calls that waited while no call got any of their keys, for longer than `holdMs` and the slowest client's attempts explain. */
export function stalledCalls(calls: readonly TimedCall[], holdMs: number): TimedCall[] {
  const slowestMs = calls.reduce((most, { roundTripMs }) => Math.max(most, roundTripMs), 0);
  const limitMs = holdMs + IDLE.roundTrips * slowestMs + IDLE.extraMs;
  const grants = calls.filter(({ isGranted }) => isGranted).sort((a, b) => a.ended - b.ended);
  return calls.filter(({ began, ended, isCovered, keys }) => {
    if (!isCovered || ended - began <= limitMs) return false;
    const between = grants.filter(
      (grant) => grant.ended > began && grant.ended < ended && overlap(grant.keys, keys),
    );
    const instants = [began, ...between.map((grant) => grant.ended), ended];
    return instants.some((instant, index) => instant - (instants[index - 1] ?? instant) > limitMs);
  });
}

function isAheadOf(call: TimedCall, other: TimedCall): boolean {
  return other.began < call.began && other.ended > call.began && conflict(call, other);
}

/** Runs that fit into the round trips don't count. Those are the slowest call's ahead, which gets the notices until it has a claim (W2). */
function longestRun(call: TimedCall, calls: readonly TimedCall[], turns: readonly TimedCall[]): number {
  const queuedBy = call.began + QUEUED.roundTrips * call.roundTripMs + QUEUED.extraMs;
  if (call.ended <= queuedBy) return 0;
  const ahead = calls.filter((other) => isAheadOf(call, other));
  const spanMsAt = (at: number) =>
    Math.max(
      call.roundTripMs,
      ...ahead.filter(({ ended }) => ended > at).map(({ roundTripMs }) => roundTripMs),
    );
  const roundTrips = IN_A_ROW.roundTrips + (call.permits > 0 ? SPARE.roundTrips : 0);
  let [longest, length, spans, spanEnd] = [0, 0, 0, 0];
  const meanwhile = turns.filter(
    (turn) => turn.ended > queuedBy && turn.ended < call.ended && conflict(call, turn),
  );
  for (const turn of meanwhile) {
    if (turn.began > queuedBy && turn.isInOpenTime === true) continue;
    length = turn.began > queuedBy ? length + 1 : 0;
    if (length <= 1) [spans, spanEnd] = [0, -Infinity];
    if (turn.ended > spanEnd) [spans, spanEnd] = [spans + 1, turn.ended + spanMsAt(turn.ended)];
    if (spans > roundTrips) longest = Math.max(longest, length);
  }
  return longest;
}

function conflict(one: TimedCall, other: TimedCall): boolean {
  return !(one.isReader && other.isReader) && overlap(one.keys, other.keys);
}

function overlap(keys: readonly string[], others: readonly string[]): boolean {
  return keys.some((key) => others.includes(key));
}
