/** What servers store does not pile up if each key is used once. */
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
import { idleSeconds, untilAtRest, untilIdleFor } from "../harness/server-facts.ts";
import { MORE_RIGHTS } from "../harness/core.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
const fleets = fleetsFor(cleanUp);

test.each([
  ["", async () => {}],
  // They would refuse every lock for a day.
  [", even at maxmemory", ({ nodes }: Cluster) => each(nodes, "CONFIG", "SET", "maxmemory", "1")],
] as const)("nothing is left of keys that were used once after an hour%s", async (_, harm) => {
  skipFor(clockShimUnavailable());
  const cluster = await servers(3, { clockShim: true });
  await use(cluster, "first", 1);
  // The fences of a new node are ahead of its clock for a second, and such records stay.
  await sleep(1_100);
  await use(cluster, "once", 100);
  for (const node of cluster.nodes) node.clock?.step(3_700_000);
  await use(cluster, "later", 1, async () => {
    await harm(cluster);
    const areGone = async () => (await keysWith(cluster, "once")).every((count) => count === 0);
    await waitFor(areGone, { what: "the next check-up drops them" });
  });
  expect(await keysWith(cluster, "once")).toEqual([0, 0, 0]);
});

test("a server whose clock alone is ahead votes after the correction", async () => {
  skipFor(clockShimUnavailable());
  const cluster = await servers(3, { clockShim: true });
  const [dead, , ahead] = cluster.nodes;
  await use(cluster, "first", 1);
  await sleep(1_100);
  await use(cluster, "once", 1);
  const locker = await votingLocker(cluster);
  const kept = await keysWith(cluster, "once");
  ahead?.clock?.step(3_700_000);
  await locker.using("later", () => {});
  // The first check of the servers after a lock is the one that tidies up.
  await untilIdleFor(1, [ahead!]);
  let idle = 1;
  await waitFor(async () => idle > (idle = await idleSeconds([ahead!])), { what: "a check", pollMs: 100 });
  await untilAtRest(ahead!);
  expect(await keysWith(cluster, "once")).toEqual(kept);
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
  const page = readFileSync("docs/operations.md", "utf8");
  const [, rights = ""] = /ACL SETUSER holdfast ([^`]+)```/.exec(page) ?? [];
  const [, patterns = ""] = /replace `~\*` by `([^`]+)`/.exec(page) ?? [];
  const lockerOf = async (prefix: string) => {
    const own = rights.replace("~*", patterns.replaceAll(/\block:/g, `${prefix}:`));
    await node.cli("ACL", "SETUSER", prefix, ...own.trim().split(/\s+/), ...IDLE_LIST_RIGHTS, ...MORE_RIGHTS);
    const locker = createLocker({
      mode: "single",
      nodes: [node.url.replace("//", `//${prefix}:secret@`)],
      ...PATIENT,
    });
    cleanUp(() => locker.close({ withinMs: 0 }));
    return locker;
  };
  return { node, lockerOf, count: async () => Number((await keysWith(cluster, "xxxxxxxx"))[0]) };
}

test("a new locker's first call drops the expired locks of one that is gone", async () => {
  const { node, lockerOf, count } = await smallServer();
  const gone = await lockerOf("a");
  await orders("a", async (key) => (await gone.acquire(key)).detach());
  await gone.close();
  expect(await count()).toBeGreaterThanOrEqual(1_000);
  node.clock?.step(2 * PATIENT.ttlMs);
  await (await lockerOf("a")).using(orderKey("a", -1), () => {});
  await waitFor(async () => Number(await node.cli("DBSIZE")) < 2 * 650, { what: "the oldest are dropped" });
  expect(await node.cli("ACL", "LOG")).toEqual([]);
});

test("the records of another ACL user don't keep a locker from dropping its own", async () => {
  const { lockerOf, count } = await smallServer();
  const [a, b] = [await lockerOf("a"), await lockerOf("b")];
  let turn = 0;
  await orders("", (key) => (turn++ % 2 === 0 ? a.using(`a${key}`, () => {}) : b.using(`b${key}`, () => {})));
  await waitFor(async () => (await count()) < 650, {
    what: "both sweep",
    timeoutMs: 120_000,
  });
});

test("in a cluster, the hash slots of a server share its budget", async () => {
  const cluster = await startRedisCluster({ masters: 1, replicas: 0, args: ["--maxmemory", MAXMEMORY] });
  cleanUp(() => cluster.stop());
  await using locker = createLocker({ nodes: cluster.urls, ...SMALL_CLUSTER });
  let turn = 0;
  await orders("", (key) => locker.using(`{${turn++ % 10}}${key}`, () => {}));
  const isSwept = async () => Number(await cluster.nodes[0]?.cli("DBSIZE")) < 650;
  await waitFor(isSwept, { what: "the slots are swept", timeoutMs: 120_000 });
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
  const isSwept = async () => {
    await using job = createLocker(options);
    for (let index = 0; index < 10; index++) await job.using(`{used}${index}`, () => {});
    return (await left()) === 0;
  };
  await waitFor(isSwept, { what: "the slot is swept", timeoutMs: 120_000 });
});

test("what holdfast/redlock leaves of a released key expires within a day", async () => {
  const redis = new Redis((await fleets(1)).urls[0] ?? "");
  const redlock = new Redlock([redis]);
  cleanUp(() => redlock.quit());
  await (await redlock.acquire(["invoice"], 60_000)).release();
  const hours = await Promise.all(
    (await redis.keys("*invoice*")).map(async (key) => (await redis.ttl(key)) / 3_600),
  );
  expect(hours.filter((left) => left < 0 || left > 24.05)).toEqual([]);
});

test("a locker that starts beside a full server says so, and locks once there is room", async () => {
  const { node, lockerOf } = await smallServer();
  await (await lockerOf("a")).using("a:1", () => {});
  await node.cli("CONFIG", "SET", "maxmemory", "1");
  const locker = await lockerOf("b");
  await waitFor(() => locker.nodes()[0]?.state === "excluded", { what: "the server is excluded" });
  await expect(locker.ready({ timeoutMs: 100 })).rejects.toThrow("memory is full");
  await node.cli("CONFIG", "SET", "maxmemory", MAXMEMORY);
  await locker.ready({ timeoutMs: Infinity });
  expect(await locker.using("b:1", () => "locked")).toBe("locked");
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

/** How many keys of each node have this text in their name. */
function keysWith({ nodes }: Cluster, text: string): Promise<unknown[]> {
  return each(nodes, "EVAL", "return #redis.call('KEYS', ARGV[1])", "0", `*${text}*`);
}

function each(nodes: Cluster["nodes"], command: string, ...args: string[]): Promise<unknown[]> {
  return Promise.all(nodes.map((node) => node.cli(command, ...args)));
}
