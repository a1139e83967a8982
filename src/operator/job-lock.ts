/** The lock of `holdfast run`, which the servers keep after the process has ended. */
import { controlOf } from "../lease/lease-control.ts";
import type { Lease } from "../lease/lease.ts";
import { type Locker, partsIn } from "../locker/locker.ts";
import { claimPeriod, periodMsOf } from "../recipes/periods/once-per.ts";
import type { Period } from "../options/options.ts";

export interface JobLockOptions {
  readonly owner: string | undefined;
  readonly ttlMs: number;
  readonly shared: boolean;
  readonly waitMs: number;
  readonly signal: AbortSignal;
  /** How long after the acquire the lock stays if the work is done; 0 for no longer than the work. */
  readonly holdAtLeastMs: number;
  /** As for `oncePer`. It takes one key, and no `shared`, `waitMs` or `holdAtLeastMs`. */
  readonly period: Period | undefined;
}

export interface JobLock {
  /** It extends itself. Release it with `done`. */
  readonly lease: Lease;
  /** Whether the lock should stay if the work were done now. */
  readonly shouldStay: () => boolean;
}

/** Undefined if the job of this period runs, or has run. Rejects like `locker.acquire`. */
export async function acquireForJob(
  locker: Locker,
  keys: readonly string[],
  { period, holdAtLeastMs, shared, waitMs, ...common }: JobLockOptions,
): Promise<JobLock | undefined> {
  const options = { ...common, autoExtend: true };
  const lease = await (period === undefined
    ? locker.acquire(keys, { ...options, shared, waitMs })
    : claimPeriod(partsIn(locker), periodMsOf(period), keys[0] ?? "", options));
  if (lease === undefined) return undefined;
  const { terms, clock } = controlOf(lease);
  if (holdAtLeastMs > 0) terms.doneUntil = clock.now() + holdAtLeastMs;
  const { doneUntil = -Infinity } = terms;
  return { lease, shouldStay: () => clock.now() < doneUntil };
}
