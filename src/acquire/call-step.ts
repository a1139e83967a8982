/**
 * The life of one call that asks the nodes: from its state and an event to its next step, which is to send, wait or settle. Pure:
 * running-call.ts gathers the facts and takes the step. No grant rests on this file, since quorum/attempt.ts alone makes one.
 */
import type { Instant } from "../clock/clock.ts";
import { pausedMs } from "../clock/running-time.ts";
import type { Outlook } from "../node/fleet.ts";
import type { RetryFunction } from "../options/retry-strategies.ts";
import type { Denial } from "../quorum/contract.ts";
import { hadQuorum } from "../quorum/denial.ts";
import { type Claim, claimAfter, gathering, NO_CLAIM, type QueueFacts, settlesByAge } from "./claim.ts";
import * as delays from "./delays.ts";
import { type Evidence, evidenceAfter, NO_EVIDENCE } from "./evidence.ts";

/** `held` needs evidence of a holder. Whatever else keeps a call from its lock is `undecided`. */
export type Answer = "granted" | "held" | "undecided";

/** What stays the same throughout a call. */
export interface CallTerms {
  /** It waits for no holder, and never queues. */
  readonly isSingleTry: boolean;
  /** For how long a single try is repeated while the nodes vote and leave it undecided. */
  readonly patienceMs: number;
  /** How long a single try waits for a new connection. */
  readonly contactMs: number;
  /** It may meet a dropped connection, or an outdated estimate of the nodes' time (G13). */
  readonly followsQuietTime: boolean;
  readonly retry: RetryFunction | undefined;
}

export type CallEvent =
  /** `holdBackMs` is the time that a waiter gets first, which this locker's own release has notified (Q6). */
  | { readonly type: "began"; readonly holdBackMs: number }
  /** Its turn has come while the key is rate-limited (C9). It goes on from the denial of the call before it. */
  | { readonly type: "inherited"; readonly denial: Denial }
  | { readonly type: "granted" }
  | { readonly type: "denied"; readonly denial: Denial; readonly tookMs: number }
  /** The attempt did not end within the time that its step allowed. */
  | { readonly type: "overdue" }
  /** The wait has ended. `freed`: the keys for which a notice has come since the last attempt began. */
  | { readonly type: "woke"; readonly freed: readonly string[] };

/** What is true at the time of an event. */
export interface CallFacts {
  readonly now: Instant;
  /** When its wait began, or has started over after a pause of the servers. */
  readonly start: Instant;
  /** The end of its wait for holders. */
  readonly deadline: Instant;
  /** The end of its wait for servers (L10). Undefined unless they are silent, out or in quarantine. */
  readonly patientUntil: Instant | undefined;
  /** Its signal has aborted, or its locker closes. */
  readonly isCancelled: boolean;
  readonly outlook: Outlook;
  /** Undefined without notices. */
  readonly queue: QueueFacts | undefined;
  /** The least delay that the rate limit allows (C9). */
  readonly paceMs: number;
  /** Uniform in [0, 1). */
  readonly chance: number;
}

export interface Send {
  readonly do: "send";
  /** One node must grant before the others are asked (C7). */
  readonly breaksTie: boolean;
  readonly isNotified: boolean;
  readonly withinMs: number;
}

/** Lasts from `notBeforeMs` to `afterMs`, and ends in between on a notice, once a quorum can vote, or when a reconnect has ended either way. */
export interface Wait {
  readonly do: "wait";
  readonly on: "timer" | "notice" | "quorum" | "reconnect";
  readonly afterMs: number;
  readonly notBeforeMs: number;
}

export type Step = Send | Wait | { readonly do: "settle"; readonly answer: Answer };

export interface CallState {
  readonly step: Step | undefined;
  /** Those that ended without a grant. */
  readonly attempts: number;
  readonly last: Denial | undefined;
  /** The denial that an error describes: the last one, unless that only lost a tiebreak. */
  readonly reported: Denial | undefined;
  /** Denials in a row for the same reason, and in which no node replied. */
  readonly failures: number;
  readonly timeoutsInARow: number;
  readonly evidence: Evidence;
  readonly claim: Claim;
  /** Of its first denial. Patience counts from here, so that a wait for the limit (C8) or for the first connection uses up none. */
  readonly deniedAt: Instant;
  /** The fastest of its attempts. */
  readonly roundTripMs: number;
  /** When the wait before a repeat ends at the latest. */
  readonly wakesBy: Instant;
  /** By when the next attempt must have ended. Undefined if the present wait has no room for one, and only a notice brings another. */
  readonly attemptEndsBy: Instant | undefined;
  /** The deadline when the present wait began. */
  readonly deadline: Instant;
}

type Stepped = CallState & { readonly step: Step };

export const NEW_CALL: CallState = {
  step: undefined,
  attempts: 0,
  last: undefined,
  reported: undefined,
  failures: 0,
  timeoutsInARow: 0,
  evidence: NO_EVIDENCE,
  claim: NO_CLAIM,
  deniedAt: Infinity,
  roundTripMs: Infinity,
  wakesBy: Infinity,
  attemptEndsBy: Infinity,
  deadline: Infinity,
};

/** A first attempt may outlast any deadline, or a call with a short one could never succeed. */
const FIRST_ATTEMPT: Send = { do: "send", breaksTie: false, isNotified: false, withinMs: Infinity };
const GRANTED: Step = { do: "settle", answer: "granted" };
/** The last attempt starts this far before the deadline. */
const LAST_ATTEMPT_ROUND_TRIPS = 4;
/** So many grants in a row with too little validity are no accident. */
const SLOW_GRANTS_MAX = 4;
/** Every eighth attempt asks all nodes, in case the tiebreak node is the problem (C7). */
const TIEBREAKS_IN_A_ROW_MAX = 8;

/** Throws what the user's retry strategy throws. */
export function nextStep(state: CallState, event: CallEvent, terms: CallTerms, facts: CallFacts): Stepped {
  switch (event.type) {
    case "began":
      return facts.isCancelled ? settled(state) : begun(state, event.holdBackMs, facts);
    case "woke":
      return facts.isCancelled ? settled(state) : woken(state, event.freed, facts);
    case "granted":
      return { ...state, step: GRANTED };
    case "overdue":
      return settled({ ...state, attempts: state.attempts + 1 });
    case "denied":
    case "inherited": {
      const known = afterDenial(state, event, terms, facts.now);
      return nextWait(known, event.denial, terms, facts) ?? settled(known);
    }
  }
}

/** Undefined if the call ends with this denial. */
function nextWait(state: CallState, denial: Denial, terms: CallTerms, facts: CallFacts): Stepped | undefined {
  if (facts.isCancelled || denial.isLasting) return undefined;
  // The first attempt after a quiet time may only have shown what has changed, so any call repeats it as a single try would.
  const wasOutdated =
    terms.followsQuietTime && state.attempts === 1 && denial.why !== "held" && denial.why !== "split";
  const repeat = terms.isSingleTry || wasOutdated ? repeated(state, denial, terms, facts) : undefined;
  if (repeat !== undefined || (terms.isSingleTry && facts.patientUntil === undefined)) return repeat;
  return waiting(state, denial, terms, facts);
}

/** What a call without a grant says if it ends now. A holder that it once saw doesn't hide that too few nodes vote. */
export function answerOf({ evidence, reported }: CallState): Exclude<Answer, "granted"> {
  const couldVote = reported !== undefined && hadQuorum(reported);
  return evidence.suggestsHolder && couldVote ? "held" : "undecided";
}

function settled(state: CallState): Stepped {
  return { ...state, step: { do: "settle", answer: answerOf(state) } };
}

function begun(state: CallState, holdBackMs: number, { now, deadline }: CallFacts): Stepped {
  const afterMs = Math.min(holdBackMs, deadline - now);
  return {
    ...state,
    step: afterMs > 0 ? { do: "wait", on: "timer", afterMs, notBeforeMs: 0 } : FIRST_ATTEMPT,
  };
}

function afterDenial(
  state: CallState,
  event: Extract<CallEvent, { denial: Denial }>,
  terms: CallTerms,
  now: Instant,
): CallState {
  const { denial } = event;
  const isNotified = state.step?.do === "send" && state.step.isNotified;
  const loss = event.type === "denied" && { tookMs: event.tookMs, isNotified };
  return {
    ...state,
    attempts: state.attempts + (loss ? 1 : 0),
    last: denial,
    reported: denial.isLostTiebreak === true ? (state.reported ?? denial) : denial,
    failures: denial.why === state.last?.why ? state.failures + 1 : 1,
    timeoutsInARow: denial.isSilent === true ? state.timeoutsInARow + 1 : 0,
    evidence: evidenceAfter(state.evidence, denial, now),
    claim: loss && !terms.isSingleTry ? claimAfter(state.claim, denial, loss, now) : state.claim,
    deniedAt: Math.min(state.deniedAt, now),
    roundTripMs: Math.min(state.roundTripMs, delays.roundTripMs(denial)),
  };
}

/** A single try is repeated while it is undecided, and the next attempt may decide it (C10). */
function repeated(state: CallState, denial: Denial, terms: CallTerms, facts: CallFacts): Stepped | undefined {
  const { now, paceMs, start } = facts;
  const repeatsUntil = Math.max(state.deniedAt, start) + terms.patienceMs;
  if (state.evidence.showsHolder || now + denial.roundTripMs >= repeatsUntil) return undefined;
  const delay = beforeRepeat(state, denial, terms, facts);
  if (delay === undefined) return undefined;
  const afterMs = Math.max(delay.ms, paceMs);
  const step = { do: "wait", on: delay.on, afterMs, notBeforeMs: paceMs } as const;
  return { ...state, attemptEndsBy: Infinity, deadline: Infinity, wakesBy: now + afterMs, step };
}

/** Undefined if the next attempt would fail in the same way. */
function beforeRepeat(
  { attempts, failures }: CallState,
  denial: Denial,
  { contactMs }: CallTerms,
  { chance, outlook }: CallFacts,
): { readonly on: Wait["on"]; readonly ms: number } | undefined {
  const { hindrance, why } = denial;
  if (why === "slow" && failures >= SLOW_GRANTS_MAX) return undefined;
  if (why !== "unreachable") return { on: "timer", ms: delays.afterRivals(denial, attempts, chance) };
  if (outlook === "recovering") return { on: "reconnect", ms: contactMs };
  const hasPassed = outlook === "votes" && hindrance === "passing";
  return hasPassed ? { on: "timer", ms: delays.withoutQuorum(failures, chance) } : undefined;
}

/** A call waits for servers or for holders until that wait ends, or the user's retry strategy gives up. */
function waiting(state: CallState, denial: Denial, terms: CallTerms, facts: CallFacts): Stepped | undefined {
  const { now, paceMs } = facts;
  const deadline = facts.patientUntil ?? facts.deadline;
  const { on, ms } =
    denial.why === "unreachable" ? forQuorum(state, terms, facts) : forKey(state, denial, terms, facts);
  const leftMs = deadline - now;
  if (ms === undefined || leftMs <= 0) return undefined;
  // A first reply may have been late by accident, so it costs at most half of the time that is left.
  const lastMs = Math.min(
    LAST_ATTEMPT_ROUND_TRIPS * state.roundTripMs,
    state.attempts > 1 ? Infinity : leftMs / 2,
  );
  const roomMs = leftMs - lastMs;
  const hasRoom = ms === 0 ? leftMs > paceMs : roomMs >= Math.max(delays.ROUND_TRIP_MS_MIN, paceMs);
  const afterMs = hasRoom ? Math.max(Math.min(ms, roomMs), paceMs) : leftMs;
  const notBeforeMs = Math.min(afterMs, paceMs);
  const step = { do: "wait", on: hasRoom || on === "notice" ? on : "timer", afterMs, notBeforeMs } as const;
  return { ...state, deadline, attemptEndsBy: hasRoom ? deadline : undefined, wakesBy: now + afterMs, step };
}

/** `ms` is undefined if the user's retry strategy gives up. */
type Delay = { readonly on: Wait["on"]; readonly ms: number | undefined };

function forQuorum(
  { failures }: CallState,
  { contactMs, retry }: CallTerms,
  { chance, outlook }: CallFacts,
): Delay {
  if (outlook === "recovering" && retry === undefined) return { on: "reconnect", ms: contactMs };
  if (outlook !== "votes" && retry === undefined) return { on: "quorum", ms: delays.inOutage(chance) };
  const usualMs = delays.withoutQuorum(failures, chance);
  return { on: "timer", ms: delays.chosen(retry, { failures, why: "unreachable", chance }, usualMs) };
}

function forKey(state: CallState, denial: Denial, terms: CallTerms, facts: CallFacts): Delay {
  const { claim, failures } = state;
  const { chance, queue } = facts;
  const isBehindHolder = delays.waitsForHolder(denial, failures);
  const on = queue !== undefined && (isBehindHolder || claim.ms > 0) ? "notice" : "timer";
  // Only an attempt can join the queue, or change the claim that is stored there (Q1).
  if (on === "notice" && (queue?.place === "can join" || claim.hasChanged)) return { on, ms: 0 };
  if (isBehindHolder) return { on, ms: behindHolderMs(state, denial, terms, facts) };
  return {
    on,
    ms: settlesByAge(claim, queue)
      ? delays.byAge(denial, chance)
      : delays.afterSplit(denial, failures, chance),
  };
}

function behindHolderMs(
  { claim, failures }: CallState,
  denial: Denial,
  { retry }: CallTerms,
  { chance, queue }: CallFacts,
): number | undefined {
  if (queue === undefined || denial.ahead === undefined)
    return delays.chosen(retry, { failures, why: "held", chance }, delays.polling(denial, queue, chance));
  const queuedMs = delays.inQueue(denial, queue, chance);
  return denial.isLostTiebreak === true
    ? Math.min(queuedMs, delays.afterTiebreak(denial, claim, chance))
    : queuedMs;
}

function woken(state: CallState, freed: readonly string[], facts: CallFacts): Stepped {
  const { attemptEndsBy, last, failures } = state;
  if (last === undefined) return { ...state, step: FIRST_ATTEMPT };
  const { now, queue, patientUntil: deadline = facts.deadline } = facts;
  const isNotified = freed.length > 0;
  const endsBy =
    deadline > state.deadline || (isNotified && attemptEndsBy === undefined) ? deadline : attemptEndsBy;
  if (endsBy === undefined) return withoutAttempt(state, deadline - now);
  const claim = gathering(state.claim, freed);
  const wasSplit = last.why === "split" || last.why === "stale";
  const breaksTie = wasSplit && !settlesByAge(claim, queue) && failures % TIEBREAKS_IN_A_ROW_MAX !== 0;
  return {
    ...state,
    claim,
    deniedAt: state.deniedAt + pausedMs(state.wakesBy, now),
    wakesBy: Infinity,
    step: { do: "send", breaksTie, isNotified, withinMs: Math.max(0, endsBy - now) },
  };
}

/** A subscription that has become ready also ends a wait for a notice, so the call may have time left. */
function withoutAttempt(state: CallState, leftMs: number): Stepped {
  const isEarly = state.step?.do === "wait" && state.step.on === "notice" && leftMs > 0;
  return isEarly
    ? { ...state, step: { do: "wait", on: "timer", afterMs: leftMs, notBeforeMs: 0 } }
    : settled(state);
}
