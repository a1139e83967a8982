/**
 * The rounds of one lease: from their state and an event to the next step, which is to send, wait or settle (K12). Pure: rounds.ts
 * gathers the facts and takes the step. No validity rests on this file, since each round is safe by itself.
 */
import type { Instant } from "../clock/clock.ts";
import { pausedMs } from "../clock/running-time.ts";
import { PATIENCE_MS, RETRY_MS, retryMs } from "../node/patience.ts";

/** `renew` is the automatic extension or confirmation, and `confirm` one that a caller awaits. `end` is a release or a detach: it needs no round, and none follows it. */
export type Goal = "extend" | "renew" | "confirm" | "downgrade" | "restore" | "adopt" | "end";

/** What another round could do for a goal, by the replies to the last one and the servers' present state. */
export interface Prospect {
  /**
   * - `corrected`: it can win with what the replies have taught, such as that a server lacks the lock.
   * - `recovered`: it can win with servers that were late or away, and are back.
   * - `pending`: it depends on a reply or a connection that has yet to come.
   * - `hopeless`: it would do no better than the last.
   */
  readonly kind: "corrected" | "recovered" | "pending" | "hopeless";
  /** How many earlier rounds got the same replies. */
  readonly repeats: number;
}

export interface Job<Result> {
  readonly goal: Goal;
  /** Of `extend`. */
  readonly ttlMs: number;
  /** Absent before its first round. */
  readonly tried?: Tried<Result>;
}

interface Tried<Result> {
  readonly results: readonly Result[];
  /** Of the last round. */
  readonly sentAt: Instant;
  readonly endedAt: Instant;
  readonly patientUntil: Instant;
}

export interface RoundsState<Own> {
  /** One at a time: a round must know what the last one found, and a release must follow them all. */
  readonly inFlight: { readonly jobs: readonly Own[]; readonly sentAt: Instant } | undefined;
  readonly waiting: readonly Own[];
  readonly hasEnded: boolean;
  readonly step: RoundStep<Own>;
}

export type RoundsEvent<Own, Result> =
  | { readonly type: "asked"; readonly job: Own }
  /** A request for many leases extends this one too. */
  | { readonly type: "batched" }
  /** The round in flight is over. A batch has no result for a single lease. */
  | { readonly type: "replied"; readonly result?: Result }
  /** A wait has ended, a late reply has come, or the last step was to settle. */
  | { readonly type: "woke" }
  /** The lease is lost or released, or its locker closes. */
  | { readonly type: "ended" };

export interface RoundsFacts<Result> {
  readonly now: Instant;
  /** Of the lock's validity. */
  readonly remainingMs: number;
  /** How far a restarted server's fences may be ahead of its clock. */
  readonly leadMs: number;
  /** How long a call waits for a silent server: Infinity, unless the user has set `nodeTimeoutMs`. */
  readonly bearsSilenceMs: number;
  /** Whether this result ends its jobs. */
  isDecided(result: Result): boolean;
  prospectOf(goal: Goal, results: readonly Result[]): Prospect;
}

type RoundStep<Own> =
  | { readonly do: "send"; readonly job: Own }
  | { readonly do: "wait"; readonly until: Instant }
  | { readonly do: "settle"; readonly jobs: readonly Own[] };

const NO_JOBS: readonly never[] = [];
const FOR_AN_EVENT = { do: "wait", until: Infinity } as const;
export const IDLE: RoundsState<never> = {
  inFlight: undefined,
  waiting: NO_JOBS,
  hasEnded: false,
  step: FOR_AN_EVENT,
};
const BATCH = { jobs: NO_JOBS, sentAt: -Infinity };

/** An automatic extension starts over after this part of the remaining validity: more allows fewer tries, less adds load. */
export const RETRY_FRACTION: number = 1 / 8;
const DOWNGRADE_RETRY_MS = 100;
/** A restarted server may refuse one top-up, and its next grant may not count, until its clock has reached its fences. */
const REPEATS_MAX = 2;

export function nextRoundStep<Result, Own extends Job<Result>>(
  state: RoundsState<Own>,
  event: RoundsEvent<Own, Result>,
  facts: RoundsFacts<Result>,
): RoundsState<Own> {
  const { inFlight, hasEnded } = state;
  const waiting = afterWait(state, facts);
  switch (event.type) {
    case "asked":
      return stepped(inFlight, [...waiting, event.job], hasEnded, facts);
    case "batched":
      return stepped(BATCH, waiting, hasEnded, facts);
    case "replied":
      if (inFlight !== undefined && event.result !== undefined && facts.isDecided(event.result))
        return { inFlight: undefined, waiting, hasEnded, step: { do: "settle", jobs: inFlight.jobs } };
      return stepped(undefined, afterRound(state, event.result, facts), hasEnded, facts);
    case "woke":
      return stepped(inFlight, waiting, hasEnded, facts);
    case "ended":
      return stepped(inFlight, waiting, true, facts);
  }
}

/** A pause of this process uses up no call's patience. */
function afterWait<Result, Own extends Job<Result>>(
  { waiting, step }: RoundsState<Own>,
  facts: RoundsFacts<Result>,
): readonly Own[] {
  if (step.do !== "wait" || step.until === Infinity) return waiting;
  return waiting.map((job) => {
    const { goal, tried } = job;
    if (tried === undefined || startsOverMs(goal, facts.remainingMs) !== undefined) return job;
    const patientUntil = tried.patientUntil + pausedMs(step.until, facts.now);
    return { ...job, tried: { ...tried, patientUntil } };
  });
}

/** The jobs of the round wait behind the others, so that one that keeps failing starves none. */
function afterRound<Result, Own extends Job<Result>>(
  { inFlight = BATCH, waiting }: RoundsState<Own>,
  result: Result | undefined,
  facts: RoundsFacts<Result>,
): readonly Own[] {
  if (result === undefined) return waiting;
  const [{ jobs, sentAt }, { now, remainingMs }] = [inFlight, facts];
  return waiting.concat(
    jobs.map((job) => {
      const before = job.tried !== undefined && sentAt < job.tried.patientUntil ? job.tried : undefined;
      const patientUntil = before?.patientUntil ?? now + (startsOverMs(job.goal, remainingMs) ?? PATIENCE_MS);
      const results = before === undefined ? [result] : [...before.results, result];
      return { ...job, tried: { results, sentAt, endedAt: now, patientUntil } };
    }),
  );
}

/** Undefined for the goals that give up. The others start over until the lease ends. */
function startsOverMs(goal: Goal, remainingMs: number): number | undefined {
  if (goal === "renew") return Math.max(RETRY_MS.least, RETRY_FRACTION * remainingMs);
  return goal === "downgrade" ? DOWNGRADE_RETRY_MS : undefined;
}

function stepped<Result, Own extends Job<Result>>(
  inFlight: RoundsState<Own>["inFlight"],
  waiting: readonly Own[],
  hasEnded: boolean,
  facts: RoundsFacts<Result>,
): RoundsState<Own> {
  if (inFlight !== undefined) return { inFlight, waiting, hasEnded, step: FOR_AN_EVENT };
  if (waiting.length === 0) return hasEnded ? { ...IDLE, hasEnded } : IDLE;
  // An automatic extension restores the lock too, and must not wait for a round that cannot win.
  const isRenewing = waiting.some(({ goal }) => goal === "renew");
  const plans = waiting.map((job) => {
    if (hasEnded) return "settle";
    return isRenewing && job.goal === "restore" ? Infinity : planOf(job, facts);
  });
  if (plans.includes("settle")) {
    const [jobs, others] = partition(waiting, (_, index) => plans[index] === "settle");
    return { inFlight, waiting: others, hasEnded, step: { do: "settle", jobs } };
  }
  const job = waiting[plans.indexOf("send")];
  if (job === undefined) {
    const until = plans.reduce<Instant>((first, plan) => Math.min(first, Number(plan)), Infinity);
    return { inFlight, waiting, hasEnded, step: { do: "wait", until } };
  }
  if (job.goal === "end") {
    // It settles first, so that the others find the lease ended.
    const jobs = [job, ...waiting.filter((other) => other !== job)];
    return { inFlight, waiting: NO_JOBS, hasEnded: true, step: { do: "settle", jobs } };
  }
  // Calls that ask the same share the round, which begins after them all.
  const [jobs, others] = partition(
    waiting,
    ({ goal, ttlMs }, index) => plans[index] === "send" && goal === job.goal && ttlMs === job.ttlMs,
  );
  return { inFlight: { jobs, sentAt: facts.now }, waiting: others, hasEnded, step: { do: "send", job } };
}

/** An instant is the end of a wait. */
function planOf<Result>(
  { goal, tried }: Job<Result>,
  facts: RoundsFacts<Result>,
): "send" | "settle" | Instant {
  if (tried === undefined) return "send";
  if (tried.results.slice(-1).some((last) => facts.isDecided(last))) return "settle";
  const prospect = facts.prospectOf(goal, tried.results);
  const [{ now }, { sentAt, endedAt, patientUntil }] = [facts, tried];
  const sendAt = (instant: Instant) => (instant <= now ? "send" : instant);
  const nextAt = endedAt + delayMs(prospect, facts);
  if (startsOverMs(goal, facts.remainingMs) !== undefined) return sendAt(Math.min(nextAt, patientUntil));
  if (Math.max(now, nextAt) < patientUntil) return sendAt(nextAt);
  const silentUntil = Math.min(patientUntil, sentAt + facts.bearsSilenceMs);
  if (prospect.kind !== "pending" || now >= silentUntil) return "settle";
  // A late reply ends this wait, but a new connection doesn't.
  return Math.min(silentUntil, now + RETRY_MS.most, now + Math.max(RETRY_MS.least, (now - endedAt) / 4));
}

/** From the end of one round to the next; Infinity if there is no reason for one. New replies are progress, and need no delay. */
function delayMs<Result>(
  { kind, repeats }: Prospect,
  { leadMs, bearsSilenceMs }: RoundsFacts<Result>,
): number {
  if (kind !== "corrected" && kind !== "recovered") return Infinity;
  if (repeats === 0) return 0;
  if (kind === "corrected") return repeats <= REPEATS_MAX ? leadMs : Infinity;
  return bearsSilenceMs === Infinity ? retryMs(repeats - 1) : Infinity;
}

function partition<T>(all: readonly T[], isChosen: (each: T, index: number) => boolean): [T[], T[]] {
  const parts: [T[], T[]] = [[], []];
  all.forEach((each, index) => parts[isChosen(each, index) ? 0 : 1].push(each));
  return parts;
}
