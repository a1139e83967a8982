/** Who held a free key last, if its lock expired. A release leaves nothing. A server also has an attempt that it granted, and that died. */
import { lowerMedian, mostCommon, type Readings } from "../recipes/lock-view.ts";
import { quorumOf } from "../rules.ts";
import { noteIn, ownerIn } from "../table/holder.ts";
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

/** Null unless a server remembers a lock. The newest wins a tie. */
export function lastHolderOf(readings: Readings): LastHolder | null {
  const entries = readings.flatMap((reading) => reading?.expired ?? []).sort((a, b) => b.endsUs - a.endsUs);
  const holder = mostCommon(entries.map((entry) => entry.holder));
  if (holder === undefined) return null;
  const own = entries.filter((entry) => entry.holder === holder);
  const timeOf = (name: "firstUs" | "endsUs") =>
    isoTime(Number(lowerMedian(own.map((entry) => entry[name]))) / 1_000);
  const isConfirmed = own.length >= quorumOf(readings.length);
  return {
    holder,
    owner: ownerIn(holder) ?? null,
    note: noteIn(holder) ?? null,
    fence: own.find(({ fence }) => fence > 0)?.fence ?? null,
    acquiredAt: timeOf("firstUs"),
    expiredAt: isConfirmed ? timeOf("endsUs") : null,
    isConfirmed,
  };
}
