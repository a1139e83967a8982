/**
 * What each server says about its cluster, and whose slot map a client follows. No vote depends on that choice (M7).
 * Trusted: the kernel relies on this file to give the mandate the primaries' own replies.
 */
import type { Instant } from "../clock/clock.ts";
import { MANDATE_MS } from "../rules.ts";
import type { SlotRange } from "./slot-map.ts";

/** A reply to CLUSTER INFO: the last election that the server knows of, and the one that gave it its own slots. */
export type ClusterView = Readonly<{ epoch: number; ownEpoch: number; isOk: boolean }>;

/** Maps with the same masters have the same `signature`. */
export type SignedMap = Readonly<{ ranges: readonly SlotRange[]; signature: string }>;

/** A reply to CLUSTER SLOTS. */
export type ReadMap = SignedMap & { readonly askedAt: Instant };

export interface Polled {
  readonly view: ClusterView | undefined;
  readonly map: ReadMap | undefined;
}

/** Some services report no epochs. The mandate needs none (M7). */
export function viewIn(answer: unknown): ClusterView | undefined {
  const text = typeof answer === "string" ? answer : "";
  const number = (name: string) => Number(new RegExp(`^${name}:(\\d+)`, "m").exec(text)?.[1] ?? NaN);
  const [epoch, ownEpoch] = [number("cluster_current_epoch"), number("cluster_my_epoch")];
  const isOk = /^cluster_state:ok/m.test(text);
  if (Number.isSafeInteger(epoch)) return { epoch, ownEpoch, isOk };
  return isOk ? { epoch: 0, ownEpoch: 0, isOk } : undefined;
}

/** Sorted, so that the masters have one order whichever server answered. */
export function readMapOf(unsorted: readonly SlotRange[], askedAt: Instant): ReadMap | undefined {
  const ranges = unsorted.toSorted((a, b) => a.first - b.first);
  const signature = JSON.stringify(
    ranges.map(({ first, last, host, port, id }) => [first, last, host, port, id]),
  );
  return ranges.length === 0 ? undefined : { ranges, signature, askedAt };
}

/**
 * The server whose map to follow. Under `trust`, it knows of the latest election, and best has won it. A guard can use a winner only once
 * the others name it, so it follows the map that most servers have had lately.
 */
export function bestSource<Server extends Polled>(
  servers: readonly Server[],
  isGuarded: boolean,
): Server | undefined {
  const since = isGuarded
    ? Math.max(...servers.map(({ map }) => map?.askedAt ?? -Infinity)) - MANDATE_MS
    : -Infinity;
  const recent = servers.filter(({ map }) => map !== undefined && map.askedAt >= since);
  const counts = new Map<string | undefined, number>();
  for (const { map } of recent) counts.set(map?.signature, (counts.get(map?.signature) ?? 0) + 1);
  const agreement = ({ map }: Server) => counts.get(map?.signature) ?? 0;
  const merits: ((server: Server) => number)[] = [
    ...(isGuarded ? [agreement] : []),
    ({ view }) => view?.epoch ?? 0,
    ({ view }) => Number(view?.ownEpoch === view?.epoch),
    agreement,
    ({ view }) => Number(view?.isOk),
  ];
  return recent.toSorted((a, b) => merits.map((merit) => merit(b) - merit(a)).find(Boolean) ?? 0)[0];
}
