/** Releases a lock as the operator saw it, through `locker.forceRelease`, and says what became of it. */
import { holderParts, type LockView, messageOf, printable } from "../../src/for-cli.ts";
import type { Locker } from "../../src/index.ts";

/** The lock as it was shown to the operator. */
export interface ShownLock extends Pick<LockView, "key" | "holder"> {
  /** The readers to release. */
  readonly readers?: readonly string[];
  /** The readers that keep the lock. */
  readonly staying?: readonly string[];
  /** The expiry on this process's clock. Omit it if the release follows the reading at once. */
  readonly endsAtMs?: number;
}

interface ReleaseResult {
  readonly outcome: string;
  /** Whether all the holders that were shown are gone. */
  readonly isDone: boolean;
}

const GONE = "not held any more, and what was left of it is deleted";

export const NOT_A_STRING =
  "left as it is: the key is not a string, so only the program that wrote it can release it";

/** Names the readers of a shared lock, or else the holder. */
export function describeHolders(holder: string, readers: readonly string[]): string {
  return (readers.length > 0 ? readers : [holder]).map(printable).join(" and ");
}

export async function forceRelease(locker: Locker, lock: ShownLock): Promise<ReleaseResult> {
  const { key, holder } = lock;
  const { kind } = holderParts(holder);
  if (kind === "not-a-string") return { outcome: NOT_A_STRING, isDone: false };
  try {
    if (kind === "readers") return { outcome: await releaseReaders(locker, lock), isDone: true };
    if (kind === "foreign" && !(await isSameAcquisition(locker, lock)))
      return { outcome: "left as it is: it may have been extended or taken anew meanwhile", isDone: false };
    return { outcome: (await locker.forceRelease({ key, holder })) ? "released" : GONE, isDone: true };
  } catch (error) {
    return { outcome: `not released: ${messageOf(error)}`, isDone: false };
  }
}

/** The key has only a placeholder, so each reader is released by its own holder value. */
async function releaseReaders(
  locker: Locker,
  { key, readers = [], staying = [] }: ShownLock,
): Promise<string> {
  let outcome = GONE;
  for (const holder of readers) if (await locker.forceRelease({ key, holder })) outcome = "released";
  const later = (await locker.inspect(key)).readers.filter(({ holder }) => !staying.includes(holder)).length;
  const newcomers = later === 1 ? "1 reader came later, and stays" : `${later} readers came later, and stay`;
  return later === 0 ? outcome : `${outcome}; ${newcomers}`;
}

/** Tolerance for comparing two ttl readings taken on different clocks. */
const TTL_TOLERANCE_MS = 250;

/** Other libraries may reuse one value for every lock, so only a later expiry reveals a new holder. */
async function isSameAcquisition(locker: Locker, { key, holder, endsAtMs }: ShownLock): Promise<boolean> {
  if (endsAtMs === undefined) return true;
  const inspection = await locker.inspect(key);
  if (inspection.state === "unknown") return false;
  return (
    inspection.holder !== holder || performance.now() + inspection.remainingMs <= endsAtMs + TTL_TOLERANCE_MS
  );
}
