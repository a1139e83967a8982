/** In a live view, a lock stays until the nodes show that it has ended. Silence shows nothing. Pure. */
import { isInEveryQuorum, type NodeState, type Readings, stateOfHolder } from "../recipes/lock-view.ts";
import type { FleetView, SeenLock } from "./fleet-view.ts";
import { groupByShard } from "./verdict.ts";

/** What one poll has shown of a key, by node. */
export interface KeyReport {
  readonly states: readonly NodeState[];
  readonly readings: Readings;
}

/** `view` with the locks of the `previous` one that may still be held. */
export function withLastKnown(
  view: FleetView,
  previous: FleetView | undefined,
  reportOn: (key: string, shard: string) => KeyReport,
): FleetView {
  const locks = new Map(view.locks.map((lock) => [idOf(lock), lock]));
  for (const before of previous?.locks.filter(({ state }) => state !== "minority") ?? []) {
    const [now, lock] = [locks.get(idOf(before)), { lastSeenMs: previous?.atMs, ...before }];
    const isShown = now?.state === "held" || now?.holder === lock.holder;
    if (!isShown && mayStillBeHeld(lock, reportOn(lock.key, lock.shard), view.atMs))
      locks.set(idOf(lock), { ...lock, state: "unknown" });
  }
  const silent = [...groupByShard(view.nodes)].filter(
    ([, nodes]) => !isInEveryQuorum(nodes, ({ answered, isScanned }) => answered && isScanned),
  );
  const readAt = (shard: string) =>
    previous?.silentShards?.has(shard) === true ? previous.silentShards.get(shard) : previous?.atMs;
  return {
    ...view,
    locks: [...locks.values()],
    silentShards: new Map(silent.map(([shard]) => [shard, readAt(shard)])),
  };
}

/** Its holder may go on extending it on silent nodes, but not on those that have lost it. */
function mayStillBeHeld(
  { holder, lastSeenMs, remainingMs }: SeenLock,
  { states, readings }: KeyReport,
  nowMs: number,
): boolean {
  const hasExpired = nowMs > Number(lastSeenMs) + remainingMs;
  const judged = hasExpired ? states.map(({ node }) => ({ node, state: "admitted" }) as const) : states;
  return stateOfHolder(holder, judged, readings) !== "minority";
}

function idOf({ shard, key }: SeenLock): string {
  return `${shard}\n${key}`;
}
