/** Reads the stored format on a simulated server. Looking changes nothing. */
import type { Keyspace } from "../../../lab/sim/redis/keyspace.ts";
import { keySnapshotOf, OTHER_TYPE } from "../../../src/node/format/lock-record.ts";
import { READERS } from "../../../src/node/format/readers.ts";
import { fenceKey, readersKey } from "../../../src/node/key-names.ts";
import type { NodeSnapshot } from "../../../src/node/lock-node.ts";

/** A lock, as a client would read it. */
export function snapshotOf(data: Keyspace, key: string, nowUs: number): NodeSnapshot["keys"][number] {
  const nowMs = Math.floor(nowUs / 1_000);
  const { value, endMs = nowMs } = data.peek(key, nowUs) ?? {};
  const lock = typeof value === "object" ? OTHER_TYPE : value;
  const snapshot = keySnapshotOf(lock, endMs - nowMs, data.textOf(fenceKey(key), nowUs), nowUs);
  if (snapshot.holder !== READERS) return snapshot;
  const readers = data.setOf(readersKey(key), nowUs)?.between(`${nowMs}`, "+inf") ?? [];
  return { ...snapshot, readers: readers.map(([holder, end]) => ({ holder, remainingMs: end - nowMs })) };
}
