/**
 * Under each fault of a real server, a lock is never granted twice, never hangs, reports its loss in time and leaves nothing
 * behind. Rule numbers refer to spec/algorithm.md. What depends on the timers of a lease is in scripted/server-faults.test.ts.
 */
import { stat } from "node:fs";

import { Redis } from "ioredis";
import { Redis as Redis5 } from "ioredis5";
import { describe, expect, test } from "vitest";

import {
  ConfigError,
  createLocker,
  LeaseLostError,
  type Locker,
  type QuorumOptions,
  QuorumUnreachableError,
} from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { extent } from "../harness/extent.ts";
import { aborted, failure } from "../harness/failure.ts";
import { fleetsFor, untilAllVote, untilOnAllNodes } from "../harness/fleet.ts";
import { MUST_EXIT, runScript } from "../harness/program.ts";
import {
  clientPauseWrite,
  debugSleep,
  evictionPolicy,
  fillMemory,
  flushAll,
  freeMemory,
  replicaOfCycle,
  requirePassword,
  scriptFlush,
} from "../../lab/chaos/servers/commands.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import { type Proxy, proxied } from "../../lab/chaos/network/proxy.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { PATIENT } from "../harness/patient.ts";
import { stall } from "../harness/stall.ts";
import { endLockOn } from "../harness/end-lock.ts";

/** For tests that wait until a lease or a quarantine ends. */
const TTL_MS = 1_500;
const SHORT = { ttlMs: TTL_MS, quarantineTtlMs: TTL_MS, nodeTimeoutMs: 1_000 };
/** For tests that wait until a request times out. */
const HASTY = { nodeTimeoutMs: 500 };
const KEY = "fault";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

async function proxies(cluster: Cluster): Promise<Proxy[]> {
  const all = await proxied(cluster);
  cleanUp(() => Promise.all(all.map((proxy) => proxy.close())));
  return all;
}

function client(nodes: QuorumOptions["nodes"], more: Partial<QuorumOptions> = {}): Locker {
  const locker = createLocker({ mode: "quorum", nodes, ...PATIENT, waitMs: Infinity, ...more });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

/** A client that has run `init`, so the nodes vote at once. */
async function pioneer(nodes: QuorumOptions["nodes"], more: Partial<QuorumOptions> = {}): Promise<Locker> {
  const locker = client(nodes, more);
  await locker.init();
  await untilAllVote(locker);
  return locker;
}

async function settler(nodes: QuorumOptions["nodes"], more: Partial<QuorumOptions> = {}): Promise<Locker> {
  const locker = client(nodes, more);
  await untilAllVote(locker);
  return locker;
}

function nth(cluster: Cluster, index: number): ServerNode {
  const node = cluster.nodes[index];
  if (node === undefined) throw new Error(`the cluster has no node ${index}`);
  return node;
}

function locksOn(cluster: Cluster, key = KEY): Promise<unknown[]> {
  return Promise.all(cluster.nodes.filter(({ state }) => state === "up").map((node) => node.cli("GET", key)));
}

async function untilFree(cluster: Cluster, key = KEY): Promise<void> {
  await waitFor(async () => (await locksOn(cluster, key)).every((holder) => holder === null), {
    what: "no lock is left on any node",
  });
}

/** For the first attempt on a key. Until it knows a fence, a node may be free only because that attempt has yet to arrive. */
async function untilUndone(cluster: Cluster): Promise<void> {
  const watcher = client(cluster.urls, { readOnly: true });
  const haveAll = async () =>
    (await watcher.inspect(KEY)).nodes.every(({ largestFence }) => largestFence > 0);
  await waitFor(haveAll, { what: "the attempt has reached every node" });
  await untilFree(cluster);
}

/** The sorted lock keys of each node. */
function locksUnder(cluster: Cluster, pattern: string): Promise<string[][]> {
  return Promise.all(
    cluster.nodes.map(async (node) => {
      const keys = (await node.cli("KEYS", pattern)) as string[];
      return keys.sort();
    }),
  );
}

describe("nodes that die or hang", () => {
  test("a lease stays valid and exclusive when two of five nodes are killed", async () => {
    const cluster = await servers(5);
    const [mine, theirs] = [await pioneer(cluster.urls), await settler(cluster.urls)];
    const lease = await mine.acquire(KEY);
    await Promise.all([cluster.nodes[0]?.kill(), cluster.nodes[3]?.kill()]);
    await lease.extend();
    expect(lease.isHeld()).toBe(true);
    expect(await theirs.tryAcquire(KEY)).toBeUndefined();
  });

  test("acquire, extend and release work while two of five nodes hang, and no lock remains after they resume", async () => {
    const cluster = await servers(5);
    // The release waits this long for the hung nodes.
    const locker = await pioneer(cluster.urls, { nodeTimeoutMs: 3_000 });
    for (const node of cluster.nodes.slice(0, 2)) node.pause();
    const lease = await locker.acquire(KEY);
    await lease.extend();
    expect(await lease.release()).toMatchObject({ outcome: "released" });
    for (const node of cluster.nodes.slice(0, 2)) node.resume();
    await untilUndone(cluster);
    expect(await locker.tryAcquire(KEY)).toBeDefined();
  });

  test("grants thousands of concurrent acquires while one node hangs, and leaves no lock after their release", async () => {
    const cluster = await servers(3);
    // Long timeouts keep the result independent of the machine's speed. So does the window: after two grants that lie further apart,
    // an attempt waits for the hung node (C4).
    const locker = await pioneer(cluster.urls, {
      clockWindowMs: 20_000,
      nodeTimeoutMs: 100_000,
      ttlMs: 280_000,
      maxTtlMs: 280_000,
      waitMs: 200_000,
    });
    cluster.nodes[0]?.pause();
    const leases = await Promise.all(
      Array.from({ length: extent(3_000, 20_000) }, (_, index) => locker.acquire(`flood:${index}`)),
    );
    const ended = leases.filter((lease) => !lease.isHeld());
    expect(ended.map(({ key, signal }) => [key, String(signal.reason)])).toEqual([]);
    cluster.nodes[0]?.resume();
    const reports = await Promise.all(leases.map((lease) => lease.release()));
    expect(reports.filter(({ outcome }) => outcome !== "released").slice(0, 3)).toEqual([]);
    await waitFor(async () => (await locksUnder(cluster, "flood:*")).every((keys) => keys.length === 0), {
      what: "no lock is left on any node",
    });
  });

  test.each([
    { first: "pause", code: "QUORUM_UNREACHABLE", reasons: ["timeout", "timeout", "held"] },
    { first: "kill", code: "QUORUM_UNREACHABLE", reasons: ["unreachable", "timeout", "held"] },
  ] as const)(
    "if only the third node replies, and has the lock, acquire fails with $code: $reasons",
    async ({ first, code, reasons }) => {
      const cluster = await servers(3);
      // Neither the lock nor a silent connection ends during the test.
      const patient = { nodeTimeoutMs: 3_000, connectTimeoutMs: 60_000 };
      const [mine, theirs] = [await pioneer(cluster.urls, patient), await settler(cluster.urls, patient)];
      await mine.acquire(KEY);
      await untilOnAllNodes(cluster, KEY);
      await cluster.nodes[0]?.[first]();
      cluster.nodes[1]?.pause();
      const error = await failure(theirs.acquire(KEY, { waitMs: 100 }));
      expect(error).toMatchObject({ code, nodes: reasons.map((reason) => ({ reason })) });
    },
  );

  test("an abort rejects the acquire promptly while a majority hangs", async () => {
    const cluster = await servers(3);
    // Longer than a test may take, so only the abort can end the attempt.
    const locker = await pioneer(cluster.urls, { nodeTimeoutMs: 500_000, connectTimeoutMs: 500_000 });
    for (const node of cluster.nodes.slice(0, 2)) node.pause();
    const reason = new Error("enough");
    const controller = new AbortController();
    const failed = failure(locker.acquire(KEY, { signal: controller.signal }));
    await untilOnAllNodes({ nodes: cluster.nodes.slice(2) }, KEY);
    controller.abort(reason);
    expect(await failed).toBe(reason);
    for (const node of cluster.nodes.slice(0, 2)) node.resume();
    await untilUndone(cluster);
  });

  test("acquire times out while writes are paused on a majority, and leaves no lock when they resume", async () => {
    const cluster = await servers(3);
    const locker = await pioneer(cluster.urls, HASTY);
    const paused = cluster.nodes.slice(0, 2);
    await Promise.all(paused.map((node) => clientPauseWrite(node, PATIENT.ttlMs)));
    const asleep = debugSleep(nth(cluster, 2), 0.3);
    const error = await failure(locker.acquire(KEY, { waitMs: 150 }));
    expect(error).toBeInstanceOf(QuorumUnreachableError);
    await asleep;
    await Promise.all(paused.map((node) => node.cli("CLIENT", "UNPAUSE")));
    await untilUndone(cluster);
    expect(await locker.acquire(KEY)).toBeDefined();
  });

  test("acquire throws QuorumUnreachableError with the cause if no server is running", async () => {
    const locker = client(["redis://127.0.0.1:1", "redis://127.0.0.1:2", "redis://127.0.0.1:3"]);
    const error = await failure(locker.acquire(KEY, { waitMs: 200 }));
    expect(error).toBeInstanceOf(QuorumUnreachableError);
    expect(error.message).toContain("ECONNREFUSED");
  });

  test("after all nodes restart empty, acquire fails and names the quarantine", async () => {
    const cluster = await servers(3);
    const locker = await pioneer(cluster.urls);
    await locker.using(KEY, () => {});
    await Promise.all(cluster.nodes.map((node) => node.restartEmpty()));
    await waitFor(() => locker.nodes().every(({ state }) => state === "quarantined"), {
      what: "all are back",
    });
    const error = await failure(locker.tryAcquire(KEY, { waitMs: 1 }));
    expect(error).toBeInstanceOf(QuorumUnreachableError);
    expect(error.message).toContain("in quarantine");
  });

  test("after all nodes restart empty, no lock is granted until the quarantine ends", async () => {
    const cluster = await servers(3);
    const locker = await pioneer(cluster.urls, SHORT);
    const lease = await locker.acquire(KEY);
    await lease.release();
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    const lostAt = performance.now();
    await Promise.all(cluster.nodes.map((node) => node.restartEmpty()));
    const next = await locker.acquire(KEY);
    expect(performance.now() - lostAt).toBeGreaterThan(TTL_MS);
    expect(next.fence).toBeGreaterThan(lease.fence);
  });
});

describe("nodes that lose their data", () => {
  test.each(["restartEmpty", "FLUSHALL", "REPLICAOF cycle"])(
    "after %s, a node grants no vote while the lock it lost is still valid",
    async (fault) => {
      const cluster = await servers(3);
      const [mine, theirs] = [await pioneer(cluster.urls), await settler(cluster.urls)];
      // A live holder would put the lock back, and the node would refuse for that reason.
      await (await mine.acquire(KEY)).detach();
      await untilOnAllNodes(cluster, KEY);
      // Two nodes hold the lock. If one of them and the third forget it, they could form a second quorum.
      await cluster.nodes[0]?.kill();
      const victim = nth(cluster, 1);
      if (fault === "restartEmpty") await victim.restartEmpty();
      if (fault === "FLUSHALL") await flushAll(victim);
      if (fault === "REPLICAOF cycle") {
        await replicaOfCycle(victim);
        await victim.cli("DEL", KEY);
      }
      await cluster.nodes[0]?.restartEmpty();
      const isRefusedByQuarantine = async (): Promise<boolean> => {
        const { nodes } = (await failure(theirs.tryAcquire(KEY, { waitMs: 1 }))) as QuorumUnreachableError;
        expect(nodes[1]?.verdict, nodes[1]?.detail).not.toBe("granted");
        return nodes.slice(0, 2).every(({ reason }) => reason === "quarantined");
      };
      await waitFor(isRefusedByQuarantine, { what: "both nodes are in quarantine" });
      const [, quarantineMs] = /may vote in (\d+) ms/.exec(theirs.nodes()[1]?.detail ?? "") ?? [];
      expect(Number(quarantineMs)).toBeGreaterThan(Number((await theirs.inspect(KEY)).nodes[2]?.remainingMs));
    },
  );

  test("a lease survives rolling empty restarts because extensions restore it on each node", async () => {
    const cluster = await servers(3);
    const locker = await pioneer(cluster.urls);
    const lease = await locker.acquire(KEY);
    for (const node of cluster.nodes) {
      await node.restartEmpty();
      await waitFor(async () => (await node.cli("GET", KEY)) === lease.holder, {
        what: "the lock is back on the node",
      });
      // It counts from the next extension on.
      await lease.extend();
    }
    expect(lease.isHeld()).toBe(true);
    expect(lease.signal.aborted).toBe(false);
    await lease.release();
    // A release returns with the quorum.
    await untilFree(cluster);
  });

  test("with restartGuard trust, a restarted node grants locks at once, and the fence still increases", async () => {
    const cluster = await servers(1);
    const locker = createLocker({ mode: "single", nodes: cluster.urls, ...PATIENT, restartGuard: "trust" });
    cleanUp(() => locker.close({ withinMs: 0 }));
    const lease = await (await locker.acquire(KEY)).detach();
    await cluster.nodes[0]?.restartEmpty();
    const next = await locker.acquire(KEY, { waitMs: 60_000 });
    expect(next.fence).toBeGreaterThan(lease.fence);
  });

  test("extend and release work after SCRIPT FLUSH", async () => {
    const cluster = await servers(3);
    const locker = await pioneer(cluster.urls);
    const lease = await locker.acquire(KEY);
    await Promise.all(cluster.nodes.map((node) => scriptFlush(node)));
    await lease.extend();
    await Promise.all(cluster.nodes.map((node) => scriptFlush(node)));
    expect(await lease.release()).toMatchObject({ outcome: "released" });
    await untilFree(cluster);
  });

  test("the holder is signalled at its next extension if the key was deleted on a quorum", async () => {
    const cluster = await servers(3);
    const locker = await pioneer(cluster.urls);
    const lease = await locker.acquire(KEY);
    await untilOnAllNodes(cluster, KEY);
    await Promise.all(cluster.nodes.map((node) => endLockOn(node, KEY)));
    await failure(lease.extend());
    expect(lease.signal.reason).toMatchObject({ lossCause: "gone" });
    expect(lease.isHeld()).toBe(false);
  });
});

describe("servers that cannot or must not vote", () => {
  test("an out-of-memory server refuses acquires, but extend and release still work", async () => {
    const cluster = await servers(1);
    const node = nth(cluster, 0);
    const locker = await pioneer(cluster.urls);
    const lease = await locker.acquire(KEY);
    await fillMemory(node);
    const error = await failure(locker.acquire("another", { waitMs: 100 }));
    expect(error).toBeInstanceOf(QuorumUnreachableError);
    expect(error.message).toContain("OOM");
    await lease.extend();
    expect(await lease.release()).toMatchObject({ outcome: "released" });
    expect(await node.cli("EXISTS", KEY)).toBe(0);
    await freeMemory(node);
  });

  test("under trust, excludes a server with an eviction policy and says why, unless allowEviction is set", async () => {
    const cluster = await servers(1);
    await evictionPolicy(nth(cluster, 0), "allkeys-lru", 100_000_000);
    const error = await failure(
      client(cluster.urls, { restartGuard: "trust" }).acquire(KEY, { waitMs: 100 }),
    );
    expect(error.message).toContain("allkeys-lru");
    expect(await (await pioneer(cluster.urls, { allowEviction: true })).tryAcquire(KEY)).toBeDefined();
  });

  test("excludes a replica and says why", async () => {
    const cluster = await servers(2);
    const [master, replica] = cluster.nodes;
    await replica?.cli("REPLICAOF", "127.0.0.1", master?.port ?? 0);
    const error = await failure(client([replica?.url ?? ""]).acquire(KEY, { waitMs: 100 }));
    expect(error.message).toContain("not a master");
  });

  test("throws ConfigError if two addresses lead to the same server", async () => {
    const cluster = await fleetsFor(cleanUp)(2);
    const [proxy] = await proxies(cluster);
    const locker = client([...cluster.urls, proxy?.url ?? ""]);
    // Two servers are a quorum, and a busy machine may connect to the third one later.
    const attempt = () => locker.using(KEY, () => {}).catch((error: unknown) => error);
    await waitFor(async () => (await attempt()) instanceof ConfigError, { what: "the third address is met" });
    expect((await failure(locker.acquire(KEY))).message).toContain("the same server");
    await expect(locker.ready()).rejects.toBeInstanceOf(ConfigError);
    expect(() =>
      createLocker({ mode: "quorum", nodes: [cluster.urls[0] ?? "", cluster.urls[0] ?? ""] }),
    ).toThrow(ConfigError);
  });

  test("reports a wrong password without revealing it", async () => {
    const cluster = await servers(1);
    await requirePassword(nth(cluster, 0), "correct-horse");
    const url = `redis://:wrong-battery@127.0.0.1:${cluster.nodes[0]?.port}`;
    const error = await failure(client([url]).acquire(KEY, { waitMs: 200 }));
    expect(error.message).toMatch(/WRONGPASS|invalid username-password/);
    expect(JSON.stringify(error) + error.message + String(error.stack)).not.toContain("wrong-battery");
    const right = await pioneer([`redis://:correct-horse@127.0.0.1:${cluster.nodes[0]?.port}`]);
    expect(await right.tryAcquire(KEY)).toBeDefined();
  });

  test("acquire finds a key of another type held, and leaves it alone", async () => {
    const cluster = await servers(1);
    await cluster.nodes[0]?.cli("HSET", KEY, "field", "value");
    const locker = await pioneer(cluster.urls);
    const error = await failure(locker.acquire(KEY, { waitMs: 100 }));
    expect(error).toMatchObject({ code: "ACQUIRE_TIMEOUT", nodes: [{ reason: "held" }] });
    expect(await cluster.nodes[0]?.cli("HGET", KEY, "field")).toBe("value");
  });
});

describe("user-supplied clients", () => {
  test.each([
    ["ioredis 5", Redis5 as unknown as typeof Redis],
    ["ioredis 6", Redis],
  ])(
    "duplicates a supplied %s client, keeps its prefix and database, and leaves the original open",
    async (_, Client) => {
      const cluster = await servers(3);
      const clients = cluster.nodes.map(
        ({ port }) => new Client({ port, host: "127.0.0.1", keyPrefix: "app:", db: 1 }),
      );
      cleanUp(async () => clients.forEach((each) => each.disconnect()));
      const locker = await pioneer(clients);
      const lease = await locker.acquire(KEY);
      for (const each of clients)
        await waitFor(async () => (await each.get(KEY)) === lease.holder, { what: "the node has the lock" });
      // A plain SET NX lock and ours exclude each other.
      expect(await clients[1]?.set(KEY, "redlock", "PX", 1_000, "NX")).toBeNull();
      await lease.release();
      for (const each of clients) await each.set(KEY, "redlock", "PX", PATIENT.ttlMs, "NX");
      expect(await locker.tryAcquire(KEY)).toBeUndefined();
      await locker.close();
      expect(await clients[0]?.ping()).toBe("PONG");
    },
  );

  test("rejects a Redis Cluster client as a quorum node", () => {
    const cluster = new Redis.Cluster([{ host: "127.0.0.1", port: 1 }], { lazyConnect: true });
    expect(() => createLocker({ mode: "quorum", nodes: [cluster] })).toThrow(
      /Redis Cluster client is not a node/,
    );
    cluster.disconnect();
  });
});

describe("lossy, slow and partitioned networks", () => {
  test("a grant whose reply is lost doesn't count, and is released", async () => {
    const cluster = await servers(3);
    const net = await proxies(cluster);
    const locker = await pioneer(
      net.map(({ url }) => url),
      HASTY,
    );
    for (const proxy of net.slice(0, 2)) proxy.hold("down");
    const error = await failure(locker.acquire(KEY, { waitMs: 100 }));
    expect(error).toBeInstanceOf(QuorumUnreachableError);
    await untilUndone(cluster);
    for (const proxy of net) proxy.pass();
    expect((await locker.acquire(KEY)).isHeld()).toBe(true);
  });

  test("acquire fails and releases its grants if the replies take most of the TTL (C4)", async () => {
    const cluster = await servers(3);
    const net = await proxies(cluster);
    const locker = await pioneer(
      net.map(({ url }) => url),
      { ttlMs: TTL_MS, nodeTimeoutMs: TTL_MS - 1, clockWindowMs: 100 },
    );
    for (const proxy of net) proxy.delay(TTL_MS * 0.8, 0, "down");
    await failure(locker.acquire(KEY, { waitMs: 0 }));
    for (const proxy of net) proxy.pass();
    await untilUndone(cluster);
  });

  test("if connections drop between execution and reply, the acquire fails and is undone after reconnecting", async () => {
    const cluster = await servers(3);
    const net = await proxies(cluster);

    const locker = await pioneer(net.map(({ url }) => url));
    // Loads the script, so that the dropped reply is that of a real execution.
    await (await locker.acquire("warm-up")).release();
    // Otherwise a single try makes a new attempt on the next connection.
    await Promise.all(net.map((proxy) => proxy.refuse(true)));
    for (const proxy of net.slice(0, 2)) proxy.cutBeforeReply(KEY);
    expect(await failure(locker.tryAcquire(KEY))).toBeInstanceOf(QuorumUnreachableError);
    await Promise.all(net.map((proxy) => proxy.refuse(false)));
    await untilUndone(cluster);
    expect((await locker.acquire(KEY)).isHeld()).toBe(true);
  });

  test("if connections drop during a batch of acquires, each lock is either held or rejected and undone", async () => {
    const cluster = await servers(3);
    const net = await proxies(cluster);
    const locker = await pioneer(net.map(({ url }) => url));
    await (await locker.acquire("warm-up")).release();
    // Otherwise a single try makes a new attempt on the next connection.
    await Promise.all(net.map((proxy) => proxy.refuse(true)));
    for (const proxy of net.slice(0, 2)) proxy.cutBeforeReply("batch:150");
    const attempts = await Promise.allSettled(
      Array.from({ length: 200 }, (_, index) => locker.tryAcquire(`batch:${index}`)),
    );
    const isHeld = attempts.map((attempt) => attempt.status === "fulfilled" && attempt.value !== undefined);
    expect(isHeld[150]).toBe(false);
    await Promise.all(net.map((proxy) => proxy.refuse(false)));
    for (const attempt of attempts) {
      if (attempt.status === "fulfilled") expect(attempt.value?.isHeld()).toBe(true);
      else expect(attempt.reason).toBeInstanceOf(QuorumUnreachableError);
    }
    const expected = isHeld.flatMap((held, index) => (held ? [`batch:${index}`] : [])).sort();
    await waitFor(
      async () => (await locksUnder(cluster, "batch:*")).every((keys) => keys.join() === expected.join()),
      { what: "the nodes hold what was granted, and nothing else" },
    );
  });

  test("an acquire that is delivered after a partition heals leaves no orphaned lock", async () => {
    const cluster = await servers(3);
    const net = await proxies(cluster);
    const locker = await pioneer(
      net.map(({ url }) => url),
      HASTY,
    );
    for (const proxy of net) proxy.hold("up");
    await failure(locker.acquire(KEY, { waitMs: 100 }));
    for (const proxy of net) proxy.pass();
    await untilUndone(cluster);
    expect(await (await settler(cluster.urls)).tryAcquire(KEY)).toBeDefined();
  });

  test("at most one client gets the lock when two clients reach different nodes", async () => {
    const cluster = await servers(5);
    const net = await proxies(cluster);
    await pioneer(cluster.urls);
    const [a, b] = [
      await settler(
        net.map(({ url }) => url),
        { nodeTimeoutMs: 75 },
      ),
      await settler(cluster.urls),
    ];
    for (const proxy of net.slice(3)) proxy.hold("up");
    let grants = 0;
    const hasHadTwentyGrants = async (): Promise<boolean> => {
      const both = await Promise.all([a, b].map((locker) => locker.tryAcquire(KEY).catch(() => undefined)));
      const holders = both.filter((lease) => lease?.isHeld() === true).length;
      expect(holders).toBeLessThanOrEqual(1);
      await Promise.all(both.map(async (lease) => lease?.release()));
      return (grants += holders) >= 20;
    };
    await waitFor(hasHadTwentyGrants, { what: "20 rounds have had a winner" });
    for (const proxy of net) proxy.pass();
  });

  test("two contenders on four nodes never both hold the lock, and both get it eventually", async () => {
    const cluster = await servers(4);
    const [a, b] = [await pioneer(cluster.urls), await settler(cluster.urls)];
    for (let i = 0; i < 30; i++) {
      const both = await Promise.all([a, b].map((locker) => locker.tryAcquire(KEY)));
      expect(both.filter((lease) => lease !== undefined).length).toBeLessThanOrEqual(1);
      await Promise.all(both.map(async (lease) => lease?.release()));
    }
    const both = await Promise.all([a, b].map(async (locker) => (await locker.acquire(KEY)).release()));
    expect(both.map(({ outcome }) => outcome)).toEqual(["released", "released"]);
  });
});

describe.skipIf(clockShimUnavailable())("nodes with wrong clocks", () => {
  test.each([3_600_000, -3_600_000])(
    "stays exclusive with increasing fences when one of three clocks steps by %d ms",
    async (offMs) => {
      const cluster = await servers(3, { clockShim: true });
      const window = { clockWindowMs: 20_000 };
      const [mine, theirs] = [await pioneer(cluster.urls, window), await settler(cluster.urls, window)];
      const lease = await mine.acquire(KEY);
      await untilOnAllNodes(cluster, KEY);
      cluster.nodes[0]?.clock?.step(offMs);
      for (let round = 0; round < 5; round++) {
        expect(await theirs.tryAcquire(KEY).catch(() => undefined)).toBeUndefined();
        await lease.extend();
      }
      expect(lease.isHeld()).toBe(true);
      await lease.release();
      const next = await theirs.acquire(KEY);
      expect(next.fence).toBeGreaterThan(lease.fence);
      expect(Math.abs(next.fence - lease.fence)).toBeLessThan(60_000_000);
    },
  );
});

describe("process exit", () => {
  test("the process can exit after close() despite a running callback and an unreleased lease", async () => {
    const cluster = await servers(3);
    await pioneer(cluster.urls);
    // No timer or connection may keep the process alive until these long leases expire.
    const stdout = await runScript(`
      import { createLocker } from "holdfast";
      const locker = createLocker({ mode: "quorum", nodes: ${JSON.stringify(cluster.urls)}, ...${JSON.stringify(PATIENT)} });
      await locker.acquire("left");
      let work;
      await new Promise((running) => {
        work = locker.using("work", (lease) => new Promise((resolve) => {
          lease.signal.addEventListener("abort", () => setTimeout(resolve, 300, "done"));
          running();
        }));
      });
      await locker.using("other", () => {});
      await locker.close({ withinMs: 50 });
      console.log("closed", await work);
      ${MUST_EXIT}`);
    expect(stdout).toBe("closed done\n");
    for (const key of ["left", "work"])
      expect(
        (await locksOn(cluster, key)).filter((holder) => holder !== null).length,
        key,
      ).toBeGreaterThanOrEqual(2);
  });

  test("the process can exit after close() while a node hangs", async () => {
    const cluster = await servers(3);
    await pioneer(cluster.urls);
    const [, , dead] = cluster.nodes;
    dead?.pause();
    const stdout = await runScript(`
      import { createLocker } from "holdfast";
      const locker = createLocker({ mode: "quorum", nodes: ${JSON.stringify(cluster.urls)}, ttlMs: ${TTL_MS}, waitMs: Infinity });
      await locker.acquire("exit", { autoExtend: true });
      await locker.close();
      console.log("closed");
      ${MUST_EXIT}`);
    expect(stdout).toBe("closed\n");
    dead?.resume();
    await untilFree(cluster, "exit");
  });
});

/** Blocks in a file system callback, after which the event loop runs timers before it reads sockets. */
async function askAndBlock<T>(ask: () => Promise<T>, ms: number): Promise<T> {
  await new Promise((resolve) => stat(".", resolve));
  const asked = ask();
  await new Promise((resolve) => process.nextTick(resolve)); // The request has been sent.
  stall(ms);
  return asked;
}

describe("stalled clients", () => {
  test("a lease is lost, and not extended, if the event loop blocks past its expiry", async () => {
    const cluster = await servers(3);
    const locker = await pioneer(cluster.urls, SHORT);
    const outcome = await failure(
      locker.using(KEY, (lease) => {
        stall(1.5 * TTL_MS);
        expect(lease.isHeld()).toBe(false);
        expect(() => lease.assertHeld()).toThrow(LeaseLostError);
      }),
    );
    expect(outcome).toBeInstanceOf(LeaseLostError);
    await untilFree(cluster);
  });

  test("replies that arrive while the event loop is blocked still count, and no node is marked unreachable", async () => {
    const cluster = await servers(3);
    const lost: string[] = [];
    const locker = await pioneer(cluster.urls, {
      // The blocks outlast these.
      nodeTimeoutMs: 250,
      clockWindowMs: 100,
      connectTimeoutMs: 1_000,
      observer: (event) => event.type === "node" && event.state === "unreachable" && lost.push(event.detail),
    });
    const lease = await askAndBlock(() => locker.acquire(KEY, { waitMs: 0 }), 300);
    expect(lease.isHeld()).toBe(true);
    expect((await askAndBlock(() => lease.release(), 300)).outcome).toBe("released");
    await sleep(1_100); // No reply timer is pending by now. The block makes the first attempt late.
    expect((await askAndBlock(() => locker.tryAcquire(KEY), 1_300))?.isHeld()).toBe(true);
    expect(lost).toEqual([]);
  });

  test("if the lease is lost and the callback throws, the callback's error is the LeaseLostError's cause", async () => {
    const cluster = await servers(1);
    const locker = await pioneer(cluster.urls, SHORT);
    const own = new Error("the body's own");
    const error = await failure(
      locker.using(KEY, async (lease) => {
        await cluster.nodes[0]?.kill();
        await aborted(lease.signal);
        throw own;
      }),
    );
    expect(error).toBeInstanceOf(LeaseLostError);
    expect(error.cause).toBe(own);
  });
});
