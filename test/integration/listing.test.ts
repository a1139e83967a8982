/** Listing through other Redis clients, on an idle locker, and while a cluster changes. */
import slotOf from "cluster-key-slot";
import { GlideClient } from "@valkey/valkey-glide";
import { createClient } from "redis";
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { createLocker, type NodeInput } from "../../src/index.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { valkeyGlide } from "../../src/integrations/clients/valkey-glide.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { startCli } from "../harness/cli.ts";
import { tidyGlide } from "../harness/glide.ts";
import { PATIENT } from "../harness/patient.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
tidyGlide();

function lockerOf(nodes: readonly NodeInput[], more: object = {}) {
  const locker = createLocker({
    mode: "single",
    nodes,
    restartGuard: "trust",
    ...PATIENT,
    ...more,
  });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

const host = "127.0.0.1";

test.for<[string, (port: number) => NodeInput]>([
  ["ioredis and its keyPrefix", (port) => ({ host, port, keyPrefix: "app:" })],
  ["node-redis", (port) => nodeRedis(createClient({ socket: { host, port } }))],
  ["Valkey GLIDE", (port) => valkeyGlide(GlideClient, { addresses: [{ host, port }] })],
])("with %s, list names readers and waiters, and forceRelease ends the wait", async ([, nodeAt]) => {
  const { nodes } = await servers(1);
  const client = (owner: string) => lockerOf([nodeAt(nodes[0]!.port)], { owner });
  const operator = client("operator");
  await client("reader").acquire("a", { shared: true });
  const waiting = client("writer").acquire("a", { waitMs: Infinity });
  await waitFor(async () => (await operator.list())[0]?.waiters.length === 1, { what: "the writer waits" });
  expect(await operator.list()).toMatchObject([
    { key: "a", owner: "reader", waiters: [{ owner: "writer" }] },
  ]);
  expect(await operator.forceRelease("a")).toBe(true);
  await waiting;
});

test("list survives a closed connection, and says which permission it lacks", async () => {
  const { nodes, urls } = await servers(1);
  const locker = lockerOf(urls);
  await locker.acquire("a");
  await nodes[0]?.cli("CLIENT", "KILL", "TYPE", "normal");
  expect(await locker.list()).toMatchObject([{ key: "a" }]);
  await nodes[0]?.cli("ACL", "SETUSER", "default", "-scan", "-hscan");
  await expect(locker.list()).rejects.toThrow(/could not be listed[^]*NOPERM[^]*scan/);
});

test("through a cluster's failover and a slot's move, serve keeps a lock and names no former holder", async () => {
  await using cluster = await startRedisCluster({ replicas: 1 });
  const locker = lockerOf(cluster.urls, { mode: "cluster" });
  const lease = await locker.acquire("job");
  const env = {
    HOLDFAST_MODE: "cluster",
    HOLDFAST_NODES: cluster.urls.join(),
    HOLDFAST_RESTART_GUARD: "trust",
  };
  const cli = startCli(cleanUp, ["serve", "--port", "0", "--every", "100ms"], env);
  await waitFor(() => cli.out.includes("\n"), { what: "it listens" });
  const fleet = async () => {
    const answer = await fetch(`${cli.out.trim()}fleet.json`);
    return (answer.ok ? await answer.json() : {}) as {
      locks?: { shard: string; state: string }[];
      events?: { locks: unknown[] };
    };
  };
  const untilOn = async ({ port }: { port: number }) => {
    const where = async () => (await fleet()).locks?.map(({ shard, state }) => `${shard} ${state}`).join();
    await waitFor(async () => (await where()) === `${host}:${port} held`, { what: `the lock is on ${port}` });
    expect((await fleet()).events?.locks).toEqual([]);
  };
  const slot = slotOf("job");
  const first = (await cluster.ownerOf(slot))!;
  await untilOn(first);
  const replica = await cluster.replicaOf(first);
  await cluster.failOverTo(replica);
  await untilOn(replica);
  expect(await locker.list()).toMatchObject([{ key: "job", holder: lease.holder }]);
  const other = (await cluster.ownerOf((slot + 8_192) % 16_384))!;
  await cluster.moveSlot(slot, other);
  await untilOn(other);
  expect(await locker.list()).toMatchObject([{ key: "job", holder: lease.holder }]);
});

test("a locker that takes no lock lists one whose slot has just moved", async () => {
  await using cluster = await startRedisCluster();
  const [own, locker] = [
    lockerOf(cluster.urls, { mode: "cluster" }),
    lockerOf(cluster.urls, { mode: "cluster" }),
  ];
  const { holder } = await (await own.acquire("job", { ttlMs: 600_000 })).detach();
  await locker.list();
  const slot = slotOf("job");
  for (const away of [8_192, 1]) {
    await cluster.moveSlot(slot, (await cluster.ownerOf((slot + away) % 16_384))!);
    expect(await locker.list()).toMatchObject([{ key: "job", holder }]);
  }
});

test("list and forceRelease cover every shard", async () => {
  const { urls } = await servers(2);
  const locker = lockerOf([], { nodes: undefined, shards: { a: urls.slice(0, 1), b: urls.slice(1) } });
  const keys = ["0", "1", "2", "3", "4", "5", "6", "7"];
  for (const key of keys) await (await locker.acquire(key)).detach();
  expect(new Set(keys.map((key) => locker.shardOf(key))).size).toBe(2);
  const locks = await locker.list();
  expect(locks.map(({ key }) => key)).toEqual(keys);
  for (const lock of locks) expect(await locker.forceRelease(lock)).toBe(true);
  expect(await locker.list()).toEqual([]);
});
