/** Who held a free key last, by its records on the nodes. A node also records an attempt that it granted and that then missed the quorum. */
import { type KeyReading, lowerMedian, mostCommonHolder } from "../listing/lock-view.ts";
import { READERS } from "../node/format/readers.ts";
import { fenceIn, noteIn, ownerIn } from "../node/holder-parts.ts";
import { quorumOf } from "../node/majority.ts";
import { isoTime } from "./time.ts";

/** As in the JSON form, where an unknown value is null. Times are ISO 8601, by the nodes' clocks. */
export interface LastHolder {
  readonly holder: string;
  readonly owner: string | null;
  readonly note: string | null;
  readonly fence: number | null;
  readonly acquiredAt: string | null;
  /** Set if a quorum shows that the lock ended without a release. */
  readonly expiredAt: string | null;
  /** Whether a quorum names it. Otherwise it may have been a failed attempt. */
  readonly isConfirmed: boolean;
}

/** For a free key, with a reading for each node. Null unless a node remembers a lock. */
export function lastHolderOf(
  readings: readonly (Pick<KeyReading, "holder" | "lastLock"> | undefined)[],
): LastHolder | null {
  const locks = readings
    .flatMap((reading) =>
      reading?.lastLock ? [{ ...reading.lastLock, hasEnded: reading.holder === undefined }] : [],
    )
    // The newest wins a tie.
    .sort((a, b) => b.untilMs - a.untilMs);
  const holder = mostCommonHolder(locks.map((lock) => lock.holder));
  if (holder === undefined) return null;
  const quorum = quorumOf(readings.length);
  const own = locks.filter((lock) => lock.holder === holder);
  const expiries = own.filter(({ isStored, hasEnded }) => isStored && hasEnded).map(({ untilMs }) => untilMs);
  const fence = fenceIn(holder);
  return {
    holder,
    owner: holder === READERS ? null : (ownerIn(holder) ?? null),
    note: noteIn(holder) ?? null,
    fence: fence ?? null,
    // A fence is the node time of its attempt, in µs.
    acquiredAt: isoTime(Number(fence) / 1_000),
    expiredAt: expiries.length >= quorum ? isoTime(Number(lowerMedian(expiries))) : null,
    isConfirmed: own.length >= quorum,
  };
}
