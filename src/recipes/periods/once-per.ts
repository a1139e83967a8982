/** `oncePer`: the first caller of a period keeps the lock until that period ends, however short its job, so later callers find it taken. */
import { maxBlockMsOf } from "../../locker/call.ts";
import { OptionRangeError } from "../../errors.ts";
import { controlOf, type LeaseControl, withCallersStack } from "../../lease/lease-control.ts";
import { Lease, ownLease } from "../../lease/lease.ts";
import type { UsingOptions } from "../../options/call-options.ts";
import { AT_LEAST_1, namedOptions, number } from "../../options/checks.ts";
import type { Period } from "../../options/options.ts";
import { warn } from "../../support/callbacks.ts";
import { quoted } from "../../support/text.ts";
import type { LockerParts } from "../../locker/environment.ts";
import type { RunResult } from "../../locker/try-using.ts";
import { type Body, workUnder } from "../../locker/using.ts";
import { EARLY, POLLED } from "./period-rule.ts";
import { noteRefusal, noteRun } from "./stored-schedule.ts";

/** Whether the job of `oncePer` ran in this process, and its result. */
export type OncePer<T> = RunResult<T> & {
  /** Only present if the job may run again in this period: it has said that it isn't done, or the servers have not confirmed the run. */
  readonly remembered?: false;
};

/** Options of `oncePer`. */
export interface OncePerOptions {
  /** The time limit of a run, in ms: its signal then aborts and its lock is freed. At least 1; default ten periods, but at least a day. */
  readonly maxHoldMs?: number | undefined;
  /** How long the work may block the event loop at a time: see `AcquireOptions`. 0 … 86 400 000; default 0. */
  readonly maxBlockMs?: number | undefined;
  /** Rejects the call with its reason, unless the job has started. Default none. */
  readonly signal?: AbortSignal | undefined;
}

const PERIODS: Readonly<Record<string, number>> = { minute: 60_000, hour: 3_600_000, day: 86_400_000 };
const PERIOD_MS_MIN = 1_000;
const PERIOD_MS_MAX = 366 * 86_400_000;

/** An option for a key that stands for one occurrence. It has no schedule, so each run begins a period. */
export const NO_SCHEDULE: unique symbol = Symbol.for("holdfast.no-schedule");

/** With a shorter ttl, a brief process pause would lose the lease. */
const USUAL_TTL_MS_MIN = 2_000;
/** The margins for clocks would take more than half of a shorter ttl. */
const TTL_WINDOWS_MIN = 7;
/** The default `maxHoldMs`, which only a hung job should reach. */
const PERIODS_MAX = 10;
const MAX_HOLD_MS_MIN = 86_400_000;

export function periodMsOf(period: Period): number {
  const ms = typeof period === "string" ? PERIODS[period] : period;
  if (typeof ms === "number" && ms >= PERIOD_MS_MIN && ms <= PERIOD_MS_MAX) return ms;
  const rule = `be "minute", "hour", "day" or a number of ms from ${PERIOD_MS_MIN} to ${PERIOD_MS_MAX}`;
  throw new OptionRangeError("period", rule, period);
}

export function maxHoldMsOf(given: OncePerOptions, periodMs: number): number {
  const { maxHoldMs } = namedOptions(given, { maxHoldMs: true, maxBlockMs: true, signal: true });
  maxBlockMsOf(given);
  return number("maxHoldMs", maxHoldMs, Math.max(MAX_HOLD_MS_MIN, PERIODS_MAX * periodMs), AT_LEAST_1);
}

export async function oncePer<T>(
  parts: LockerParts,
  period: Period,
  key: string,
  job: Body<T>,
  options: OncePerOptions,
): Promise<OncePer<T>> {
  const periodMs = periodMsOf(period);
  const maxHoldMs = maxHoldMsOf(options, periodMs);
  // If the process dies during the job, the lock must expire before the next period.
  const leastMs = Math.max(USUAL_TTL_MS_MIN, Math.ceil(TTL_WINDOWS_MIN * parts.settings.clockWindowMs));
  const mostMs = Math.max(leastMs, Math.floor(periodMs / 2));
  const { maxBlockMs, signal } = options;
  const terms = { ttlMs: Math.min(parts.settings.ttlMs, mostMs), maxHoldMs, maxBlockMs, signal };
  const lease = await claimPeriod(parts, periodMs, key, terms, !(NO_SCHEDULE in options));
  if (lease === undefined) return { ran: false };
  const control = controlOf(lease);
  let isForgotten = false;
  const value = await workUnder(lease, control.lock.nodeKeys, job).finally(async () => {
    isForgotten = await warnIfForgotten(control);
  });
  if (control.stoppedBy !== undefined) throw withCallersStack(control.stoppedBy);
  return isForgotten || control.work !== "done"
    ? { ran: true, value, remembered: false }
    : { ran: true, value };
}

/** Whether the run counts as done, but too few servers have confirmed that. Callers such as a scheduler ignore the result. */
async function warnIfForgotten(control: LeaseControl): Promise<boolean> {
  const { clock, lease, terms, work } = control;
  const { outcome } = await control.release();
  if (work !== "done" || outcome === "detached" || clock.now() >= (terms.doneUntil ?? -Infinity))
    return false;
  warn(
    `the job ${quoted(lease.keys)} has run, but the servers have not confirmed that they remember it, so it may run again in this period`,
    "HOLDFAST_JOB_UNRECORDED",
  );
  return true;
}

/** A lease whose release, if its work is done, keeps the key for the rest of the period. Undefined if the key is held. */
export async function claimPeriod(
  parts: LockerParts,
  periodMs: number,
  key: string,
  options: UsingOptions,
  hasSchedule = true,
): Promise<Lease | undefined> {
  const { clock, kinds, settings, shards } = parts;
  // A failover must skip no job, however short the user's `nodeTimeoutMs`.
  const call = { ...kinds.work(key, options), outageMs: settings.defaultWaitMs };
  const result = await shards.acquire(call);
  if (!(result instanceof Lease)) {
    const tried = await shards.of(call.nodeKeys).failures.attempt(result, call);
    if (tried.outcome !== "held") throw tried.error;
    // Most refusals come right after a run, and cost no further request.
    if (hasSchedule && (tried.remainingMs ?? 0) <= POLLED * periodMs)
      await noteRefusal(parts, call, periodMs);
    return undefined;
  }
  const lease = ownLease(result, call);
  try {
    const endsAt = hasSchedule ? await noteRun(parts, call, periodMs) : undefined;
    call.signal?.throwIfAborted();
    shards.throwIfClosed();
    controlOf(lease).terms.doneUntil = endsAt ?? clock.now() + (1 - EARLY) * periodMs;
    return lease;
  } catch (error) {
    await lease.release();
    throw error;
  }
}
