/** When a key had two holders, and when it had none. */
import { type History, type LeaseRecord, leasesOf } from "./history.ts";
import { joined, longestFirst, type Span, without } from "./spans.ts";

export interface Overlap extends Span {
  readonly first: LeaseRecord;
  readonly second: LeaseRecord;
}

/** For each lease, its overlap with the earlier lease that ends last. Two readers may overlap. */
export function overlapsOf(history: History): Overlap[] {
  const [holders, writers] = [new Map<string, LeaseRecord>(), new Map<string, LeaseRecord>()];
  const leases = leasesOf(history).sort((a, b) => a.acquiredAt - b.acquiredAt);
  return leases.flatMap((second) =>
    second.keys.flatMap((key) => {
      const isReader = second.shared.includes(key);
      const first = (isReader ? writers : holders).get(key);
      for (const latest of isReader ? [holders] : [holders, writers])
        if (second.endedAt > (latest.get(key)?.endedAt ?? -Infinity)) latest.set(key, second);
      if (first === undefined) return [];
      const [from, to] = [second.acquiredAt, Math.min(first.endedAt, second.endedAt)];
      return to > from ? [{ from, to, first, second }] : [];
    }),
  );
}

/** Longer than the TTL of any scenario, so an expiry cannot explain the wait. */
export const STARVED_MS = 10_000;

/** The longest time without a holder since the first lease; undefined if there was no lease. */
export function longestFree(history: History, endedAt: number): Span | undefined {
  const held = joined(leasesOf(history).map((lease) => ({ from: lease.acquiredAt, to: lease.endedAt })));
  const from = held[0]?.from;
  return from === undefined
    ? undefined
    : (longestFirst(without({ from, to: endedAt }, held))[0] ?? { from, to: from });
}
