/** N11 on real servers: which records a server keeps, and for how long. */
import { readFileSync } from "node:fs";

import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { createLocker, type Locker } from "../../src/index.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { Redlock } from "../../src/integrations/redlock/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { skipFor } from "../harness/system.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
const fleets = fleetsFor(cleanUp);

test.each([
  ["", async () => {}],
  // They would refuse every lock for a day.
  [", even at maxmemory", ({ nodes }: Cluster) => each(nodes, "CONFIG", "SET", "maxmemory", "1")],
] as const)("fence records of keys that were used once are deleted after an hour%s", async (_, harm) => {
  skipFor(clockShimUnavailable());
  const cluster = await servers(3, { clockShim: true });
  await use(cluster, "first", 1);
  // The fences of a new node are ahead of its clock for a second (A2), and such records stay.
  await sleep(1_100);
  await use(cluster, "once", 100);
  expect(await fences(cluster, "once")).toEqual([100, 100, 100]);
  for (const node of cluster.nodes) node.clock?.step(3_700_000);
  await use(cluster, "later", 1, async () => {
    await harm(cluster);
    const areGone = async () => (await fences(cluster, "once")).every((count) => count === 0);
    await waitFor(areGone, { what: "the next check-up drops the records" });
  });
  expect(await fences(cluster, "once")).toEqual([0, 0, 0]);
});

test("a server whose clock alone is ahead drops no record, and votes after the correction", async () => {
  skipFor(clockShimUnavailable());
  const cluster = await servers(3, { clockShim: true });
  const [dead, , ahead] = cluster.nodes;
  await use(cluster, "first", 1);
  await sleep(1_100);
  await use(cluster, "once", 1);
  const locker = await votingLocker(cluster);
  // Only a sweep pops an entry here. The first check-up after a lock makes one.
  const sweeps = async () => /zpopmin:calls=\d+/.exec(String(await ahead?.cli("INFO", "commandstats")))?.[0];
  ahead?.clock?.step(3_700_000);
  const before = await sweeps();
  await locker.using("later", () => {});
  await waitFor(async () => (await sweeps()) !== before, { what: "a sweep" });
  expect(await fences(cluster, "once")).toEqual([1, 1, 1]);
  ahead?.clock?.step(-3_700_000);
  await dead?.kill();
  // A floor by that server's own clock would be a minute ahead.
  expect(await locker.using("new", { waitMs: 30_000 }, () => "locked")).toBe("locked");
});

const PATIENT = { ttlMs: 600_000, nodeTimeoutMs: 60_000, connectTimeoutMs: 60_000, waitMs: 120_000 };
/** A quarter of it has room for about 600 of the keys of `orders`. */
const MAXMEMORY = "8mb";
/** `init` would fill that memory with the markers of all slots. */
const SMALL_CLUSTER = { mode: "cluster", restartGuard: "trust", ...PATIENT } as const;

/** Locks 1,000 new keys with long names. */
async function orders(prefix: string, lock: (key: string) => Promise<unknown>): Promise<void> {
  for (let first = 0; first < 1_000; first += 50)
    await Promise.all(Array.from({ length: 50 }, (_, index) => lock(orderKey(prefix, first + index))));
}

const orderKey = (prefix: string, index: number) => `${prefix}:${index}`.padEnd(1_000, "x");

/** Optional in the manual. Every client tries them, so the ACL log would show their absence. */
const IDLE_LIST_RIGHTS = ["+client|id", "+client|list"];

/** A small server whose clock can step. `lockerOf` logs in as the manual's ACL user, for keys with one prefix. */
async function smallServer() {
  skipFor(clockShimUnavailable());
  const cluster = await fleets(1, { clockShim: true });
  const node = cluster.nodes[0]!;
  await node.cli("CONFIG", "SET", "maxmemory", MAXMEMORY);
  const [, rights = ""] =
    /ACL SETUSER holdfast ([^`]+)```/.exec(readFileSync("docs/operations.md", "utf8")) ?? [];
  const lockerOf = async (prefix: string) => {
    const own = rights.replace("~*", `~${prefix}:* ~{${prefix}:*}:* ~holdfast:*`);
    await node.cli("ACL", "SETUSER", prefix, ...own.trim().split(/\s+/), ...IDLE_LIST_RIGHTS);
    const locker = createLocker({
      mode: "single",
      nodes: [node.url.replace("//", `//${prefix}:secret@`)],
      ...PATIENT,
    });
    cleanUp(() => locker.close({ withinMs: 0 }));
    return locker;
  };
  return { node, lockerOf, count: async (prefix: string) => Number((await fences(cluster, prefix))[0]) };
}

test("a new locker's first call drops the expired locks of one that is gone, down to the budget", async () => {
  const { node, lockerOf, count } = await smallServer();
  const gone = await lockerOf("a");
  await orders("a", async (key) => (await gone.acquire(key)).detach());
  await gone.close();
  expect(await count("a")).toBe(1_000);
  node.clock?.step(2 * PATIENT.ttlMs);
  await (await lockerOf("a")).using(orderKey("a", -1), () => {});
  await waitFor(async () => (await count("a")) < 650, { what: "the oldest are dropped" });
  expect(await count("a")).toBeGreaterThan(500);
  expect(await node.cli("DBSIZE")).toBeLessThan(2 * 650);
  expect(await node.cli("ACL", "LOG")).toEqual([]);
});

test("in a cluster, a locker drops the records that another left in a slot that it doesn't use", async () => {
  const cluster = await startRedisCluster({ masters: 1, replicas: 0, args: ["--maxmemory", MAXMEMORY] });
  cleanUp(() => cluster.stop());
  const options = { nodes: cluster.urls, ...SMALL_CLUSTER };
  const gone = createLocker(options);
  await orders("{left}", (key) => gone.using(key, () => {}));
  await gone.close();
  const left = async () =>
    Number(await cluster.nodes[0]?.cli("EVAL", "return #redis.call('KEYS', '{left}*')", "0"));
  expect(await left()).toBeGreaterThan(0);
  const isSwept = async () => {
    await using job = createLocker(options);
    for (let index = 0; index < 10; index++) await job.using(`{used}${index}`, () => {});
    return (await left()) === 0;
  };
  await waitFor(isSwept, { what: "the slot is swept", timeoutMs: 120_000 });
});

test.each([
  [24, {}],
  [1, { fenceTtlMs: 3_600_000 }],
])("holdfast/redlock keeps a record for at most %i h with %j", async (hours, holdfast) => {
  const redis = new Redis((await fleets(1)).urls[0] ?? "");
  const redlock = new Redlock([redis], { holdfast });
  cleanUp(() => redlock.quit());
  await (await redlock.acquire(["k"], 60_000)).release();
  expect((await redis.ttl("{k}:fence")) / 3_600).toBeCloseTo(hours, 1);
});

/** `ready` waits only for a quorum, and the records are counted on every node. */
async function votingLocker({ urls }: Cluster): Promise<Locker> {
  const locker = createLocker({ mode: "quorum", nodes: urls, restartGuard: "first-use" });
  cleanUp(() => locker.close());
  await waitFor(() => locker.nodes().every(({ state }) => state === "admitted"), { what: "all nodes vote" });
  return locker;
}

/** Stands for a short-lived program. */
async function use(
  cluster: Cluster,
  name: string,
  count: number,
  beforeClose = async () => {},
): Promise<void> {
  await using locker = await votingLocker(cluster);
  const keys = Array.from({ length: count }, (_, index) => `${name}:${index}`);
  await Promise.all(keys.map((key) => locker.using(key, () => {})));
  await beforeClose();
}

function fences({ nodes }: Cluster, name: string): Promise<unknown[]> {
  return each(nodes, "EVAL", `return #redis.call('KEYS', '{${name}:*}:fence')`, "0");
}

function each(nodes: Cluster["nodes"], command: string, ...args: string[]): Promise<unknown[]> {
  return Promise.all(nodes.map((node) => node.cli(command, ...args)));
}
