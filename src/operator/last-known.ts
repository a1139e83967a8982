/** Keeps a lock in a live view until the nodes show that it has ended. Silence shows nothing. */
import { isInEveryQuorum, lockView, stateOfHolder } from "../listing/lock-view.ts";
import type { FleetReader, KeyReport } from "./fleet-reader.ts";
import { type FleetView, type SeenLock, withWaitersOnce } from "./fleet-view.ts";
import { groupByShard } from "./verdict.ts";

export class LastKnown {
  readonly #reader: Pick<FleetReader, "readKeys">;
  #last: FleetView | undefined;

  constructor(reader: Pick<FleetReader, "readKeys">) {
    this.#reader = reader;
  }

  /** The polled view, with the locks of the last one that may still be held. */
  async completed(polled: FleetView): Promise<FleetView> {
    const last = this.#last ?? { ...polled, locks: [], nodes: [] };
    const locks = new Map(polled.locks.map((lock) => [idOf(lock), lock]));
    const missing = last.locks.filter((lock) => {
      const now = locks.get(idOf(lock));
      return lock.state !== "minority" && now?.state !== "held" && now?.holder !== lock.holder;
    });
    // Read by name: after a failover, a lock is on a server that may not have been scanned yet.
    for (const [shard, lost] of groupByShard(missing)) {
      const reports = await this.#reader.readKeys(
        lost.map(({ key }) => key),
        shard,
      );
      lost.forEach((lock, index) => {
        const kept =
          reports[index] && successorOf({ lastSeenMs: last.atMs, ...lock }, reports[index], polled.atMs);
        if (kept !== undefined) locks.set(idOf(kept), kept);
      });
    }
    const silentShards = silentShardsOf(polled, last);
    this.#last = { ...polled, locks: withWaitersOnce([...locks.values()]), silentShards };
    return this.#last;
  }
}

function idOf({ shard, key }: SeenLock): string {
  return `${shard}\n${key}`;
}

/** Undefined if the lock has ended. */
function successorOf(
  lock: SeenLock,
  { key, shard, states, readings }: KeyReport,
  nowMs: number,
): SeenLock | undefined {
  const current = lockView(key, shard, states, readings);
  if (current?.holder === lock.holder) return current;
  // The holder may go on extending on silent nodes, but not on those that have lost its lock. A node with a record has lost nothing.
  const hasExpired = nowMs > Number(lock.lastSeenMs) + lock.remainingMs;
  const judged = states.map((each, index) =>
    hasExpired || readings[index]?.lastLock ? { ...each, state: "admitted" as const } : each,
  );
  if (stateOfHolder(lock.holder, judged, readings) === "minority") return undefined;
  return { ...lock, shard, state: "unknown" };
}

function silentShardsOf({ nodes }: FleetView, last: FleetView): Map<string, number | undefined> {
  const silent = [...groupByShard(nodes)].filter(
    ([, members]) => !isInEveryQuorum(members, ({ answered }) => answered),
  );
  const readAt = (shard: string) => {
    if (last.silentShards?.has(shard) === true) return last.silentShards.get(shard);
    return last.nodes.some((node) => node.shard === shard) ? last.atMs : undefined;
  };
  return new Map(silent.map(([shard]) => [shard, readAt(shard)]));
}
