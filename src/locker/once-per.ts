/** `oncePer`: the first caller keeps the lock for most of the period, however short its job, so later callers find it taken. */
import { OptionRangeError } from "../errors.ts";
import { AT_LEAST_1, namedOptions, number } from "../options/checks.ts";
import type { Period } from "../options/options.ts";
import { checkBody } from "./deferred-work.ts";
import type { LockerParts } from "./environment.ts";
import type { RunResult } from "./try-using.ts";
import { type Body, workUnder } from "./using.ts";

/** Whether the job of `oncePer` ran in this process, and its result. */
export type OncePer<T> = RunResult<T>;

/** Options of `oncePer`. */
export interface OncePerOptions {
  /** The time limit of a run, in ms: its signal then aborts and its lock is freed. At least 1; default ten periods, but at least a day. */
  readonly maxHoldMs?: number | undefined;
  /** Rejects the call with its reason, unless the job has started. Default none. */
  readonly signal?: AbortSignal | undefined;
}

const PERIODS: Readonly<Record<string, number>> = { minute: 60_000, hour: 3_600_000, day: 86_400_000 };
const PERIOD_MS_MIN = 1_000;
const PERIOD_MS_MAX = 366 * 86_400_000;

/** The share of the period that the lock covers. The rest allows for early timers, 23-hour days and 28-day months. */
export const KEPT = 0.9;
/** A lock that a pause of the servers makes later than this share of the period is kept less long, or it would skip the next period. */
const LATE = 0.05;
/** Such a lock still outlasts the tries of other processes that the same pause has delayed. */
const LATE_HOLD_MS_MIN = 500;
/** With a shorter ttl, a brief process pause would lose the lease. */
const USUAL_TTL_MS_MIN = 2_000;
/** The default `maxHoldMs`, which only a hung job should reach. */
export const PERIODS_MAX = 10;
export const MAX_HOLD_MS_MIN = 86_400_000;

export function periodMsOf(period: Period): number {
  const ms = typeof period === "string" ? PERIODS[period] : period;
  if (typeof ms === "number" && ms >= PERIOD_MS_MIN && ms <= PERIOD_MS_MAX) return ms;
  const rule = `be "minute", "hour", "day" or a number of ms from ${PERIOD_MS_MIN} to ${PERIOD_MS_MAX}`;
  throw new OptionRangeError("period", rule, period);
}

export function maxHoldMsOf(given: OncePerOptions, periodMs: number): number {
  const { maxHoldMs } = namedOptions(given, { maxHoldMs: true, signal: true });
  return number("maxHoldMs", maxHoldMs, Math.max(MAX_HOLD_MS_MIN, PERIODS_MAX * periodMs), AT_LEAST_1);
}

export async function oncePer<T>(
  parts: LockerParts,
  period: Period,
  key: string,
  job: Body<T>,
  options: OncePerOptions = {},
): Promise<OncePer<T>> {
  const periodMs = periodMsOf(period);
  const maxHoldMs = maxHoldMsOf(options, periodMs);
  checkBody("job", job);
  // If the process dies during the job, the lock must expire before the next period.
  const mostMs = Math.max(USUAL_TTL_MS_MIN, Math.floor(periodMs / 2));
  const ttlMs = Math.min(parts.settings.ttlMs, mostMs);
  const call = parts.kinds.work(key, { ttlMs, maxHoldMs, signal: options.signal });
  // A run that is later still counts for the period in which it begins, so that no period gets two.
  const endsAt = call.began + (KEPT + LATE) * periodMs;
  const holdMsAt = (now: number) =>
    Math.max(LATE_HOLD_MS_MIN, now <= endsAt ? endsAt - now : periodMs - ((now - endsAt) % periodMs));
  // A failover must skip no job, however short the user's `nodeTimeoutMs`.
  const outageMs = parts.settings.defaultWaitMs;
  const lease = await parts.shards.claim({ ...call, outageMs, holdAtLeastMs: KEPT * periodMs, holdMsAt });
  if (lease === undefined) return { ran: false };
  return { ran: true, value: await workUnder(lease, call.nodeKeys, () => job(lease)) };
}
