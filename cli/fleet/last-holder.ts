/** Who held a free key last, by its records on the nodes. A node also records an attempt that it granted and that then missed the quorum. */
import type { Inspection } from "../../src/index.ts";
import { fenceIn, noteIn, ownerIn } from "../../src/node/holder-parts.ts";
import { READERS } from "../../src/node/format/readers.ts";
import { quorumOf } from "../../src/node/majority.ts";
import { type KeyReading, lowerMedian, mostCommonHolder } from "../../src/listing/lock-view.ts";
import { printable } from "../../src/support/text.ts";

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

/** Null unless the key is free and a node remembers a lock. */
export function lastHolderOf(
  { state, nodes }: Pick<Inspection, "state"> & { readonly nodes: readonly unknown[] },
  readings: readonly (Pick<KeyReading, "holder" | "lastLock"> | undefined)[],
): LastHolder | null {
  const locks = readings
    .flatMap((reading) =>
      reading?.lastLock ? [{ ...reading.lastLock, hasEnded: reading.holder === undefined }] : [],
    )
    // The newest wins a tie.
    .sort((a, b) => b.untilMs - a.untilMs);
  const holder = mostCommonHolder(locks.map((lock) => lock.holder));
  if (state !== "free" || holder === undefined) return null;
  const quorum = quorumOf(nodes.length);
  const own = locks.filter((lock) => lock.holder === holder);
  const expiries = own.filter(({ isStored, hasEnded }) => isStored && hasEnded).map(({ untilMs }) => untilMs);
  const fence = fenceIn(holder);
  return {
    holder,
    owner: holder === READERS ? null : (ownerIn(holder) ?? null),
    note: noteIn(holder) ?? null,
    fence: fence ?? null,
    // A fence is the node time of its attempt, in µs.
    acquiredAt: timeOf(Number(fence) / 1_000),
    expiredAt: expiries.length >= quorum ? timeOf(Number(lowerMedian(expiries))) : null,
    isConfirmed: own.length >= quorum,
  };
}

/** Null for a number that is no date. */
function timeOf(ms: number): string | null {
  return new Date(ms).toJSON();
}

export function describeLastHolder(last: LastHolder): string {
  const { holder, owner, note, fence, acquiredAt, expiredAt, isConfirmed } = last;
  const name = holder === READERS ? "readers" : (owner ?? holder);
  const parts = [
    `last ${isConfirmed ? "held by" : "granted to"} ${name}`,
    note && ` (${note})`,
    acquiredAt && ` from ${acquiredAt}, fence ${fence}`,
    expiredAt && `; it expired without a release at ${expiredAt}`,
    isConfirmed ? "" : "; only a minority of the nodes names it, so it may have been a failed attempt",
  ];
  return printable(parts.join(""));
}
