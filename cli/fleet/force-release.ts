/**
 * Force-releases a lock by adopting it first, so that no request in flight can restore it. Only the holder that the operator saw
 * is affected: a later holder keeps the lock (S7).
 */
import { LeaseLostError, type Locker, type LockerOptions } from "../../src/index.ts";
import { fenceIn } from "../../src/node/holder-parts.ts";
import { OTHER_TYPE } from "../../src/node/memory/lock-record.ts";
import { READERS } from "../../src/node/memory/readers.ts";
import { messageOf } from "../../src/support/text.ts";
import { openLocker } from "../flags.ts";
import type { LockView } from "./fleet-view.ts";
import { printable } from "../output/layout.ts";

/** The lock as it was shown to the operator. */
export interface ShownLock extends Pick<LockView, "key" | "holder"> {
  /** The readers to release. */
  readonly readers?: readonly string[];
  /** The readers that keep the lock. */
  readonly staying?: readonly string[];
  /** The key's largest fence on any node. */
  readonly largestFence: number;
  /** The expiry on this process's clock. Omit it if the release follows the reading at once. */
  readonly endsAtMs?: number;
  readonly ttlMs: number;
}

interface ReleaseResult {
  readonly outcome: string;
  /** Whether all the holders that were shown are gone. */
  readonly isDone: boolean;
}

const GONE: ReleaseResult = {
  outcome: "not held any more, and what was left of it is deleted",
  isDone: true,
};

export const NOT_A_STRING =
  "left as it is: the key is not a string, so only the program that wrote it can release it";

/** Names the readers of a shared lock, or else the holder. */
export function describeHolders(holder: string, readers: readonly string[]): string {
  return (readers.length > 0 ? readers : [holder]).map(printable).join(" and ");
}

/** With `options`, those of `guarded`, it also works during a quarantine, except in a cluster. */
export async function forceRelease(
  guarded: Locker,
  lock: ShownLock,
  options?: LockerOptions,
): Promise<ReleaseResult> {
  if (lock.holder === OTHER_TYPE) return { outcome: NOT_A_STRING, isDone: false };
  try {
    await using unguarded = options && (await unguardedIfNeeded(guarded, options, lock.key));
    const locker = unguarded ?? guarded;
    if (lock.holder === READERS) return await releaseReaders(locker, lock);
    if (!(await isSameAcquisition(locker, lock)))
      return { outcome: "left as it is: it may have been extended or taken anew meanwhile", isDone: false };
    return await releaseHolder(locker, lock.holder, lock);
  } catch (error) {
    return { outcome: `not released: ${messageOf(error)}`, isDone: false };
  }
}

/** A quarantine refuses an adoption, while the holder may still extend (E4). The adopted lease guards no work, so it needs no restart guard. */
async function unguardedIfNeeded(
  locker: Locker,
  options: LockerOptions,
  key: string,
): Promise<Locker | undefined> {
  // A cluster lacks E4. And a locker without a guard would begin a slot's quarantine without its witnesses (D1).
  if (options.mode === "cluster") return undefined;
  await locker.inspect(key); // Waits for the first connections.
  if (!locker.nodes().some(({ state }) => state === "quarantined" || state === "unadmitted"))
    return undefined;
  return openLocker({ ...options, readOnly: false, restartGuard: "trust", staleAfterMs: 0 } as LockerOptions);
}

/** The key has only a placeholder, so each reader is released by its own holder value. */
async function releaseReaders(locker: Locker, lock: ShownLock): Promise<ReleaseResult> {
  const results: ReleaseResult[] = [];
  for (const reader of lock.readers ?? []) results.push(await releaseHolder(locker, reader, lock));
  const { readers } = await locker.inspect(lock.key);
  const later = readers.filter(({ holder }) => lock.staying?.includes(holder) !== true).length;
  const failed = results.find(({ isDone }) => !isDone);
  if (failed !== undefined) return failed;
  const outcome = results.some((result) => result !== GONE) ? "released" : GONE.outcome;
  const newcomers = later === 1 ? "1 reader came later, and stays" : `${later} readers came later, and stay`;
  return { outcome: later === 0 ? outcome : `${outcome}; ${newcomers}`, isDone: true };
}

async function releaseHolder(
  locker: Locker,
  holder: string,
  { key, holder: value, largestFence, ttlMs }: ShownLock,
): Promise<ReleaseResult> {
  const fence = fenceIn(holder) ?? largestFence;
  // The nodes' fences can be below the holder's after a reset or a deleted record.
  const token = { keys: [key], holder, fence, proposal: Math.max(fence, largestFence), ttlMs };
  try {
    const shared = value === READERS ? { shared: [key] } : {};
    const lease = await locker.adopt({ ...token, ...shared }, { minValidityMs: 0 });
    const { outcome } = await lease.release();
    return { outcome, isDone: outcome === "released" };
  } catch (error) {
    if (error instanceof LeaseLostError) return GONE;
    throw error;
  }
}

/** Tolerance for comparing two ttl readings taken on different clocks. */
const TTL_TOLERANCE_MS = 250;

/** Other libraries may reuse one value for every lock, so only a later expiry reveals a new holder. */
async function isSameAcquisition(locker: Locker, { key, holder, endsAtMs }: ShownLock): Promise<boolean> {
  if (endsAtMs === undefined || fenceIn(holder) !== undefined) return true;
  const inspection = await locker.inspect(key);
  if (inspection.state === "unknown") return false;
  return (
    inspection.holder !== holder || performance.now() + inspection.remainingMs <= endsAtMs + TTL_TOLERANCE_MS
  );
}
