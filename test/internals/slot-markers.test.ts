/** What the marker of a hash slot records of its primary's history (G1). */
import { expect, test } from "vitest";

import { slotOf, tagOf } from "../../src/cluster/slots.ts";
import { createLocker, type Locker } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { type RedisCluster, startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { parseMarker } from "../../src/node/marker-text.ts";
import { ownKeysOf } from "../../src/node/reserved-names.ts";
import { afterEachTest } from "../harness/clean-up.ts";

/** Long enough that only a refusal, never a busy machine, can end a lock. */
const TIMES = { ttlMs: 20_000, nodeTimeoutMs: 5_000, connectTimeoutMs: 10_000, waitMs: 120_000 };
const KEY = "held";
const MARKER = ownKeysOf(tagOf(slotOf(KEY))).marker;

const cleanUp = afterEachTest();

async function clusterOf(masters: number, replicas: number): Promise<RedisCluster> {
  const cluster = await startRedisCluster({ masters, replicas, args: ["--repl-backlog-ttl", "1"] });
  cleanUp(() => cluster.stop());
  return cluster;
}

function strict({ urls }: RedisCluster): Locker {
  const locker = createLocker({ mode: "cluster", nodes: urls, ...TIMES });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

function first({ nodes }: Pick<RedisCluster, "nodes">): ServerNode {
  const [node] = nodes;
  if (node === undefined) throw new Error("a cluster has a server");
  return node;
}

test("a cluster marker records the master's election and replication history", async () => {
  const cluster = await clusterOf(1, 0);
  const locker = strict(cluster);
  await locker.init();
  await locker.using(KEY, () => {});
  expect(parseMarker(await first(cluster).cli("GET", MARKER))?.history).toMatch(/^\d+\/\d+\/\d+\/.+\/\d+$/);
});

/** A stored marker never expires, and may lack a cluster history. */
const FORGET_HISTORIES = `
for _, key in ipairs(redis.call('KEYS', 'holdfast:node:{*[0-9]}')) do
  local head, tail = string.match(redis.call('GET', key), '^([^|]*|[^|]*|[^|]*|)[^|]*(|.*)$')
  if head then redis.call('SET', key, head .. tail) end
end`;

test("adds the cluster history to stored markers that lack it, even for unused slots", async () => {
  const cluster = await clusterOf(1, 0);
  const node = first(cluster);
  const operator = strict(cluster);
  await operator.init();
  await operator.close();
  await node.cli("EVAL", FORGET_HISTORIES, 0);
  const historyIn = async (key: string) => parseMarker(await node.cli("GET", key))?.history;
  const unused = ownKeysOf(tagOf(slotOf("unused"))).marker;
  expect([await historyIn(MARKER), await historyIn(unused)]).toEqual(["", ""]);
  const lease = await strict(cluster).acquire(KEY, { autoExtend: true });
  for (const key of [MARKER, unused])
    await waitFor(async () => (await historyIn(key)) !== "", { what: `${key} has one`, timeoutMs: 90_000 });
  expect(lease.isHeld()).toBe(true);
});
