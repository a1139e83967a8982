/**
 * Takes a lock from the holder that a person has seen, by the rules: it is adopted, and then released, so that nothing that is still under way brings
 * it back. Whoever came after the person had looked is another holder, and keeps the lock (S7).
 */
import { LeaseLostError, type Locker } from "../index.ts";
import { fenceIn } from "../node/holder.ts";
import { READERS } from "../node/readers.ts";
import { messageOf } from "../text.ts";
import type { LockView } from "./fleet-view.ts";
import { printable } from "./layout.ts";

/** A lock as it was seen. */
export interface Taking extends Pick<LockView, "key" | "holder"> {
  /** Those who share it. */
  readonly readers?: readonly string[];
  /** Those who share it, too, and keep it. */
  readonly staying?: readonly string[];
  /** Of all nodes, for the key. */
  readonly largestFence: number;
  /** When it would end, by the clock of this process; undefined where it is taken at once. */
  readonly endsAtMs?: number;
  readonly ttlMs: number;
}

interface Taken {
  readonly outcome: string;
  /** None of those that were seen holds it any more. */
  readonly isDone: boolean;
}

const GONE: Taken = { outcome: "not held any more, and what was left of it is deleted", isDone: true };

/** All whom a release takes the lock from, by the values of their own. */
export function holdersOf(holder: string, readers: readonly string[]): string {
  return (readers.length > 0 ? readers : [holder]).map(printable).join(" and ");
}

export async function takeAway(locker: Locker, lock: Taking): Promise<Taken> {
  try {
    if (lock.holder === READERS) return await takeFromReaders(locker, lock);
    if (!(await isTheSame(locker, lock)))
      return { outcome: "left as it is: it may have been extended or taken anew meanwhile", isDone: false };
    return await takeFrom(locker, lock.holder, lock);
  } catch (error) {
    return { outcome: `not released: ${messageOf(error)}`, isDone: false };
  }
}

/** All readers together have one value under the key: each is released by its own. */
async function takeFromReaders(locker: Locker, lock: Taking): Promise<Taken> {
  const ends: Taken[] = [];
  for (const reader of lock.readers ?? []) ends.push(await takeFrom(locker, reader, lock));
  const { readers } = await locker.inspect(lock.key);
  const later = readers.filter(({ holder }) => lock.staying?.includes(holder) !== true).length;
  const failed = ends.find(({ isDone }) => !isDone);
  if (failed !== undefined) return failed;
  const outcome = ends.some((end) => end !== GONE) ? "released" : GONE.outcome;
  const newcomers = later === 1 ? "1 reader came later, and stays" : `${later} readers came later, and stay`;
  return { outcome: later === 0 ? outcome : `${outcome}; ${newcomers}`, isDone: true };
}

async function takeFrom(
  locker: Locker,
  holder: string,
  { key, holder: value, largestFence, ttlMs }: Taking,
): Promise<Taken> {
  const fence = fenceIn(holder) ?? largestFence;
  // The nodes' fences are smaller where they were reset, or where a record was deleted.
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

/** Two readings of a time that is left, by different clocks. */
const READING_MS = 250;

/** Many other libraries write the same value for each of their locks: only a later end tells the next one from the one that was seen. */
async function isTheSame(locker: Locker, { key, holder, endsAtMs }: Taking): Promise<boolean> {
  if (endsAtMs === undefined || fenceIn(holder) !== undefined) return true;
  const seen = await locker.inspect(key);
  if (seen.state === "unknown") return false;
  return seen.holder !== holder || performance.now() + seen.remainingMs <= endsAtMs + READING_MS;
}
