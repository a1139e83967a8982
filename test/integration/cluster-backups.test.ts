/** G1 in a Redis Cluster: replicas, backups and freed backlogs change the replication id of a master that has forgotten nothing. */
import slotOf from "cluster-key-slot";
import { expect, test } from "vitest";

import { createLocker, type Locker } from "../../src/index.ts";
import { waitFor, waitForValue } from "../../lab/chaos/machine/wait-for.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { type RedisCluster, startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { replicates } from "../harness/sentinel.ts";

/** Long enough that only a refusal, never a busy machine, can end a lock. */
const TIMES = { ttlMs: 20_000, nodeTimeoutMs: 5_000, connectTimeoutMs: 10_000, waitMs: 120_000 };
const KEY = "held";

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

async function changesId(node: ServerNode, act: () => Promise<unknown>): Promise<void> {
  const idOf = async () => /master_replid:\w+/.exec(String(await node.cli("INFO", "replication")))?.[0];
  const before = await idOf();
  await act();
  await waitFor(async () => (await idOf()) !== before, { what: "another replication id", timeoutMs: 30_000 });
}

/** Whether the key's slot is `admitted` or `quarantined`. */
function verdictOf(locker: Locker): Promise<string> {
  const verdict = async () => {
    const state = (await locker.inspect(KEY)).nodes[0]?.state;
    return state === "admitted" || state === "quarantined" ? state : undefined;
  };
  return waitForValue(verdict, { what: "the locker has checked the slot" });
}

/** Holds one lock and acquires others during an event that loses no data. */
async function heldThroughout(cluster: RedisCluster, happens: () => Promise<void>): Promise<void> {
  const [mine, theirs] = [strict(cluster), strict(cluster)];
  await mine.init();
  await mine.ready({ timeoutMs: Infinity });
  await theirs.ready({ timeoutMs: Infinity });
  const lease = await mine.acquire(KEY, { autoExtend: true });
  await happens();
  await lease.extend();
  expect(lease.signal.aborted).toBe(false);
  for (const locker of [mine, theirs, strict(cluster)]) expect(await verdictOf(locker)).toBe("admitted");
  expect(await theirs.tryAcquire(KEY)).toBeUndefined();
  await theirs.using(`free{${KEY}}`, () => {});
}

test("no lock is lost when a backup replica syncs from a master and the backlog is later freed", async () => {
  const cluster = await clusterOf(1, 0);
  const backup = await startCluster(1);
  cleanUp(() => backup.stop());
  const master = first(cluster);
  await heldThroughout(cluster, async () => {
    await changesId(master, () => first(backup).cli("REPLICAOF", master.host, master.port));
    await waitFor(() => replicates(first(backup), "master_link_status:up"), {
      what: "the backup has loaded",
    });
    await changesId(master, () => first(backup).cli("REPLICAOF", "NO", "ONE"));
  });
});

test("no lock is lost when a master gets its first replica", async () => {
  const [cluster, other] = [await clusterOf(1, 0), await clusterOf(1, 0)];
  const [master, fresh] = [first(cluster), first(other)];
  await heldThroughout(cluster, async () => {
    await fresh.cli("CLUSTER", "FLUSHSLOTS");
    await fresh.cli("CLUSTER", "RESET", "HARD");
    await fresh.cli("CLUSTER", "MEET", master.host, master.port);
    const id = String(await master.cli("CLUSTER", "MYID"));
    const follows = () =>
      fresh.cli("CLUSTER", "REPLICATE", id).then(
        () => true,
        () => false,
      );
    await changesId(master, () => waitFor(follows, { what: "it knows its master" }));
  });
});

test("quarantines a master that was temporarily a replica, even after its backlog is freed", async () => {
  const cluster = await clusterOf(3, 1);
  const owner = await cluster.ownerOf(slotOf(KEY));
  if (owner === undefined) throw new Error("no master serves the key");
  const before = strict(cluster);
  await before.init();
  await before.ready({ timeoutMs: Infinity });
  await before.using(KEY, () => {});
  // No guarded client sees the other master, so nothing that is stored names it.
  await before.close();
  const replica = await cluster.replicaOf(owner);
  await cluster.failOverTo(replica);
  await cluster.replicaOf(replica);
  await cluster.failOverTo(owner);
  await replica.kill();
  await waitFor(() => replicates(owner, "master_replid2:0000"), { what: "it is freed", timeoutMs: 30_000 });
  const after = strict(cluster);
  expect((await after.attempt(KEY, { waitMs: 1 })).outcome).toBe("unknown");
  expect(await verdictOf(after)).toBe("quarantined");
});
