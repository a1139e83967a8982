/** Other Redis-compatible servers grant locks, and are guarded by what they show, or refused. */
import slotOf from "cluster-key-slot";
import { Redis } from "ioredis";
import { describe, expect, test } from "vitest";

import { startProxy } from "../../lab/chaos/network/proxy.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker, type Locker, type SingleOptions } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { type DIALECTS, startDialect } from "../harness/dialects.ts";
import { failure } from "../harness/failure.ts";
import { statesSeenAnew, untilAllContacted } from "../harness/fleet.ts";
import { runProgram } from "../harness/program.ts";
import { PATIENT } from "../harness/patient.ts";
import { follow } from "../harness/replicas.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

/** Its lockers have no guard unless a test gives one. */
async function serverLike(dialect: keyof typeof DIALECTS, ...args: string[]) {
  const [node] = (await servers(1, { args })).nodes;
  if (node === undefined) throw new Error("one server was asked for");
  const proxy = await startDialect(node.url, dialect);
  cleanUp(() => proxy.stop());
  const locker = (options: Omit<SingleOptions, "mode" | "nodes"> = {}): Locker => {
    const made = createLocker({
      mode: "single",
      nodes: [proxy.url],
      ...PATIENT,
      restartGuard: "trust",
      ...options,
    });
    cleanUp(() => made.close({ withinMs: 0 }));
    return made;
  };
  return { node, url: proxy.url, locker };
}

const STRICT = { restartGuard: "strict" } as const;

/** They show one id, or refuse INFO in scripts. */
const GUARDED = [
  "Dragonfly",
  "Redis Cloud",
  "Azure Cache for Redis",
  "a service that reports all ids",
] as const;

describe.each(["Redis 6.0", "Redis 5.0", "Upstash", ...GUARDED] as const)("%s", (dialect) => {
  test("supports locks, waiters, shared locks, semaphores and inspect()", async () => {
    const { locker } = await serverLike(dialect);
    const [mine, theirs] = [locker(), locker()];
    const lease = await mine.acquire("k");
    expect(await theirs.tryAcquire("k")).toBeUndefined();
    const waiting = theirs.acquire("k");
    await lease.extend();
    expect(await lease.release()).toMatchObject({ outcome: "released" });
    const next = await waiting;
    expect(next.fence).toBeGreaterThan(lease.fence);
    await next.release();
    const readers = await Promise.all([mine, theirs].map((each) => each.acquire("k", { shared: true })));
    expect((await mine.inspect("k")).readers).toHaveLength(2);
    expect(await mine.tryAcquire("k")).toBeUndefined();
    await Promise.all(readers.map((reader) => reader.extend()));
    await Promise.all(readers.map((reader) => reader.release()));
    const permits = [mine, theirs].map((each) => each.semaphore("s", { permits: 2 }));
    await Promise.all(permits.map((each) => each.using(() => {})));
    expect(await mine.using(["a", "b"], ({ fence }) => fence)).toBeGreaterThan(0);
  });

  test("doctor passes a new server without admitting it, and list shows readers", async () => {
    const { url, locker } = await serverLike(dialect);
    const env = { HOLDFAST_NODES: url, HOLDFAST_RESTART_GUARD: "trust" };
    expect(await runCli(["doctor"], env)).toMatchObject({ code: 0 });
    expect(await statesSeenAnew({ mode: "single", nodes: [url], ...PATIENT, restartGuard: "trust" })).toEqual(
      ["unadmitted"],
    );
    const mine = locker();
    const { holder } = await mine.acquire("k", { shared: true });
    await locker().using("k", { shared: true }, () => {});
    const { out } = await runCli(["list", "--json"], env);
    expect(JSON.parse(out)).toMatchObject({ nodes: [{ answered: true }], locks: [{ readers: [holder] }] });
  });

  test("fences keep increasing after FLUSHALL and after a restart", async () => {
    const { node, locker } = await serverLike(dialect);
    const [mine, theirs] = [locker(), locker()];
    const lease = await mine.acquire("k");
    await node.cli("FLUSHALL");
    expect(await theirs.using("k", ({ fence }) => fence)).toBeGreaterThan(lease.fence);
    await failure(lease.extend());
    await lease.release(); // Otherwise the next call of its locker would wait for its TTL.
    const before = await theirs.using("k", ({ fence }) => fence);
    await node.kill();
    await node.restart();
    expect(await mine.using("k", ({ fence }) => fence)).toBeGreaterThan(before);
  });
});

describe.each(["Redis 6.0", "Redis 5.0", "Memorystore", ...GUARDED] as const)(
  "%s under the guard",
  (dialect) => {
    test.each(["flush", "restart"])("grants locks, and is quarantined after a %s", async (loss) => {
      const { node, locker } = await serverLike(dialect);
      const [mine, theirs] = [locker(STRICT), locker(STRICT)];
      await mine.init();
      await theirs.using("k", () => {});
      await (await mine.acquire("k")).extend();
      if (loss === "flush") await node.cli("FLUSHALL");
      else await node.kill().then(() => node.restart());
      await expect.poll(() => stateAfterTry(theirs), PATIENTLY).toBe("quarantined");
    });

    test("raises no warning", async () => {
      const { url } = await serverLike(dialect);
      const warned = await runProgram(
        `import { createLocker } from "holdfast";
       process.on("warning", ({ code }) => console.log(code));
       const locker = createLocker({ mode: "single", nodes: ["${url}"], restartGuard: "strict" });
       await locker.init();
       await locker.using("k", () => {});
       await locker.close();`,
      );
      expect(warned).toBe("");
    });
  },
);

const PATIENTLY = { timeout: 120_000 };

/** The try must not get the key. */
async function stateAfterTry(locker: Locker, key = "k") {
  const lease = await locker.acquire(key, { waitMs: 200 }).catch(() => undefined);
  return lease === undefined ? locker.nodes()[0]?.state : expect.unreachable("a second holder");
}

test.each(["Dragonfly", "a service that reports all ids"] as const)(
  "%s grants nothing on an open connection after a failover and back that lost a lock",
  async (dialect) => {
    const [{ node, locker }, { node: other }] = [await serverLike(dialect), await serverLike(dialect)];
    await follow(other, node);
    const [mine, theirs] = [locker(STRICT), locker(STRICT)];
    await mine.init();
    await theirs.using("other", () => {});
    await node.cli("WAIT", "1", "0");
    await other.cli("REPLICAOF", "NO", "ONE");
    await mine.acquire("k");
    await follow(node, other);
    await node.cli("REPLICAOF", "NO", "ONE");
    expect(await node.cli("EXISTS", "k")).toBe(0);
    expect(await node.cli("DBSIZE")).toBeGreaterThan(0);
    await expect.poll(() => stateAfterTry(theirs), PATIENTLY).toBe("quarantined");
  },
);

test.each(["Dragonfly", "Azure Cache for Redis"] as const)(
  "M5: a client leaves the old primary of %s when its address moves",
  async (dialect) => {
    const [old, next] = [await serverLike(dialect), await serverLike(dialect)];
    const portOf = ({ url }: { url: string }) => Number(new URL(url).port);
    const address = await startProxy(portOf(old));
    cleanUp(() => address.close());
    const locker = createLocker({ mode: "single", nodes: [address.url], ...PATIENT, ...STRICT });
    cleanUp(() => locker.close({ withinMs: 0 }));
    await locker.init();
    await locker.using("k", () => {});
    address.moveTo(portOf(next));
    const stateAfterUse = async () => {
      await locker.using("k", { waitMs: 200 }, () => {}).catch(() => {});
      return locker.nodes()[0]?.state;
    };
    await expect.poll(stateAfterUse, PATIENTLY).toBe("quarantined");
  },
);

test.each([
  ["Upstash", "single"],
  ["ElastiCache Serverless", "cluster"],
] as const)("the guard refuses %s at once, and names the choice", async (dialect, mode) => {
  const { url } = await serverLike(dialect);
  const locker = createLocker({ mode, nodes: [url], ...STRICT });
  cleanUp(() => locker.close({ withinMs: 0 }));
  const error = await failure(locker.acquire("k", { waitMs: Infinity }));
  expect(error.message).toMatch(
    /waiting will not help.*no run_id and no master_replid.*restartGuard: "trust"/s,
  );
});

describe.each(["volatile-lru", "allkeys-lru"])("with the policy %s", (policy) => {
  /** Fills the server's memory until it has evicted `key`. */
  async function evict(node: ServerNode, key: string): Promise<void> {
    for (let count = 0; (await node.cli("EXISTS", key)) === 1; count++)
      await node.cli("SET", `cache:${count}`, "x".repeat(200_000), "EX", "3600");
  }
  const args = ["--maxmemory", "3mb", "--maxmemory-policy", policy];

  test.each(["Redis 6.0", "Redis Cloud"] as const)(
    "C14: with redlockClients, %s is quarantined once it has evicted a plain key",
    async (dialect) => {
      const { node, locker } = await serverLike(dialect, ...args);
      const options = { ...STRICT, redlockClients: true };
      const [mine, theirs] = [locker(options), locker(options)];
      await mine.init();
      // A lease would put its key back after each eviction that it notices.
      await (await mine.acquire("k")).detach();
      await theirs.using("other", () => {});
      await evict(node, "k");
      await node.cli("CONFIG", "SET", "maxmemory", "100mb");
      await expect.poll(() => stateAfterTry(theirs), PATIENTLY).toBe("quarantined");
      expect(theirs.nodes()[0]?.quarantine?.cause).toBe("eviction");
    },
  );

  test.each(["Redis 6.0", "Redis Cloud"] as const)(
    "a lock that %s evicts gets no second holder",
    async (dialect) => {
      const { node, locker } = await serverLike(dialect, ...args);
      const [mine, theirs] = [locker(STRICT), locker(STRICT)];
      await mine.init();
      await mine.acquire("k");
      await theirs.using("other", () => {});
      // Each extension makes the key the last that Redis would choose, so it must evict them all.
      await node.cli("CONFIG", "SET", "maxmemory", "1");
      await expect.poll(() => node.cli("EXISTS", "k"), PATIENTLY).toBe(0);
      await node.cli("CONFIG", "SET", "maxmemory", "100mb");
      // Only `allkeys` has taken the table too. With a `waitMs` of 0, the call would wait for that quarantine.
      const codes = ["ACQUIRE_TIMEOUT", ...(policy === "allkeys-lru" ? ["QUORUM_UNREACHABLE"] : [])];
      expect(await failure(theirs.acquire("k", { waitMs: 3_000 }))).toMatchObject({
        code: expect.toBeOneOf(codes),
      });
    },
  );
});

test("a service that has evicted keys before its admission grants locks", async () => {
  const { node, locker } = await serverLike("Redis Cloud", "--maxmemory-policy", "allkeys-lru");
  await node.cli("SET", "cache", "x");
  await node.cli("CONFIG", "SET", "maxmemory", "1");
  await node.cli("CONFIG", "SET", "maxmemory", "0");
  expect(await node.cli("INFO", "stats")).toContain("evicted_keys:1");
  const [mine, unguarded] = [locker(STRICT), locker()];
  await mine.init({ force: true }); // An eviction may have hit a lock (C13).
  await unguarded.using("k", () => {});
  expect(await mine.using("k", ({ fence }) => fence)).toBeGreaterThan(0);
});

describe.each(["Redis Cloud", "Azure Managed Redis", "ElastiCache Serverless"] as const)(
  "%s with several shards",
  (dialect) => {
    const options = { ...PATIENT, allowEviction: true, restartGuard: "trust" } as const;
    test("a sharded managed service grants locks in cluster mode, and is rejected in single mode", async () => {
      const cluster = await startRedisCluster({ masters: 1, replicas: 0 });
      cleanUp(() => cluster.stop());
      const proxy = await startDialect(cluster.urls[0] ?? "", dialect);
      cleanUp(() => proxy.stop());
      const doctor = (mode: string) =>
        runCli(["doctor", "--mode", mode, "--nodes", proxy.url], {
          HOLDFAST_ALLOW_EVICTION: "true",
          HOLDFAST_RESTART_GUARD: "trust",
        });
      expect(await doctor("cluster")).toMatchObject({ code: 0 });
      expect(await doctor("single")).toMatchObject({
        code: 1,
        out: expect.stringContaining('give mode: "cluster"'),
      });
      const [mine, theirs] = [1, 2].map(() => {
        const made = createLocker({ mode: "cluster", nodes: [proxy.url], ...options });
        cleanUp(() => made.close({ withinMs: 0 }));
        return made;
      });
      for (const key of ["k", "l", "m"]) {
        const lease = await mine?.acquire(key);
        expect(await theirs?.tryAcquire(key)).toBeUndefined();
        const waiting = theirs?.acquire(key);
        await lease?.extend();
        expect(await lease?.release()).toMatchObject({ outcome: "released" });
        expect((await waiting)?.fence).toBeGreaterThan(lease?.fence ?? Infinity);
      }
      const single = createLocker({ mode: "single", nodes: [proxy.url], ...options });
      cleanUp(() => single.close({ withinMs: 0 }));
      expect((await failure(single.acquire("k"))).message).toContain('give mode: "cluster"');
    });
  },
);

test("under trust, a service that may evict keys grants locks without allowEviction", async () => {
  const { locker } = await serverLike("Memorystore");
  expect(await locker().using("k", ({ fence }) => fence)).toBeGreaterThan(0);
});

test("infoInScripts: false interoperates with auto-detection, under the guard", async () => {
  const { locker } = await serverLike("a service that reports all ids");
  const mine = locker({ ...STRICT, infoInScripts: false });
  await mine.init();
  const theirs = locker(STRICT);
  const lease = await mine.acquire("k");
  expect(await theirs.tryAcquire("k")).toBeUndefined();
  expect(await lease.release()).toMatchObject({ outcome: "released" });
  expect(await theirs.using("k", ({ fence }) => fence)).toBeGreaterThan(lease.fence);
});

test("on Azure Cache for Redis, waitReplicas keeps a lock through a failover", async () => {
  const [old, promoted] = [
    await serverLike("Azure Cache for Redis"),
    await serverLike("Azure Cache for Redis"),
  ];
  await follow(promoted.node, old.node);
  const advised = {
    restartGuard: "strict",
    infoInScripts: false,
    waitReplicas: 1,
    nodeTimeoutMs: 250,
  } as const;
  const holder = old.locker(advised);
  await holder.init();
  const lease = await holder.acquire("k", { waitMs: 60_000 });
  await promoted.node.cli("REPLICAOF", "NO", "ONE");
  expect(await promoted.node.cli("GET", "k")).toBe(lease.holder);
  // The old primary still accepts writes, and the new one has no replica yet.
  for (const locker of [holder, promoted.locker(advised)])
    expect(await failure(locker.acquire("other", { waitMs: 500 }))).toMatchObject({
      code: "QUORUM_UNREACHABLE",
    });
});

test("on Azure Cache for Redis, neither INFO nor an empty database shows a failover and back that lost a lock", async () => {
  const { node, url, locker } = await serverLike("Azure Cache for Redis");
  const { node: other } = await serverLike("Azure Cache for Redis");
  const failOver = async (replica: ServerNode, primary: ServerNode) => {
    await follow(replica, primary);
    await replica.cli("REPLICAOF", "NO", "ONE");
  };
  const client = new Redis(url, { protocol: 2 });
  cleanUp(() => client.disconnect());
  const identity = async () => [
    /run_id:\w+/.exec(await client.info("server"))?.[0],
    await client.info("replication"),
  ];
  const mine = locker();
  await mine.ready();
  await failOver(other, node);
  await mine.acquire("k");
  const before = await identity();
  await failOver(node, other);
  expect([await identity(), await client.exists("k")]).toEqual([before, 0]);
  expect(await client.dbsize()).toBeGreaterThan(0);
});

test.each(["Azure Managed Redis", "Redis Cloud"] as const)(
  "in cluster mode, %s grants locks under the guard, and is quarantined after a flush",
  async (dialect) => {
    const cluster = await startRedisCluster({ masters: 1, replicas: 0 });
    cleanUp(() => cluster.stop());
    const proxy = await startDialect(cluster.urls[0] ?? "", dialect);
    cleanUp(() => proxy.stop());
    const open = (ttlMs: number) => {
      const made = createLocker({
        mode: "cluster",
        nodes: [proxy.url],
        ...STRICT,
        ttlMs,
        nodeTimeoutMs: 1_000,
      });
      cleanUp(() => made.close({ withinMs: 0 }));
      return made;
    };
    const [brief, patient] = [open(4_000), open(PATIENT.ttlMs)];
    expect(await brief.using("k", { waitMs: Infinity }, ({ fence }) => fence)).toBeGreaterThan(0);
    await brief.close();
    const client = new Redis(cluster.urls[0] ?? "");
    cleanUp(() => client.disconnect());
    await client.flushall();
    await expect.poll(() => stateAfterTry(patient), PATIENTLY).toBe("quarantined");
  },
);

test("M8: after an eviction in a cluster, a client also begins the quarantines of slots that it doesn't use", async () => {
  const cluster = await startRedisCluster({ masters: 1, replicas: 0 });
  cleanUp(() => cluster.stop());
  const client = new Redis(cluster.urls[0] ?? "");
  cleanUp(() => client.disconnect());
  await client.config("SET", "maxmemory-policy", "volatile-lru");
  await client.config("SET", "maxmemory", "500mb");
  const locker = createLocker({
    mode: "cluster",
    nodes: cluster.urls,
    ...STRICT,
    ttlMs: 4_000,
    nodeTimeoutMs: 1_000,
  });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  const first = await locker.acquire("k");
  await client.config("SET", "maxmemory", "1");
  await client.config("SET", "maxmemory", "500mb");
  const count = Number(/evicted_keys:(\d+)/.exec(await client.info("stats"))?.[1]);
  expect(count).toBeGreaterThan(0);
  // A single try would only begin the quarantine of a slot that it is the first to use.
  const used = new Set(["k", "other"].map((key) => slotOf(key)));
  let serial = 0;
  const fenceInNewSlot = async () => {
    await locker.using("other", { waitMs: 200 }, () => {}).catch(() => {});
    while (used.has(slotOf(`unused:${serial}`))) serial++;
    used.add(slotOf(`unused:${serial}`));
    return locker.using(`unused:${serial}`, { waitMs: 1 }, ({ fence }) => fence).catch(() => 0);
  };
  await expect.poll(fenceInNewSlot, PATIENTLY).toBeGreaterThan(first.fence);
});

test("a quorum excludes a server without run_id, and says why", async () => {
  const { url } = await serverLike("Dragonfly");
  const others = await servers(2);
  const locker = createLocker({ mode: "quorum", nodes: [url, ...others.urls], restartGuard: "trust" });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.using("k", () => {});
  await untilAllContacted(locker);
  const [state] = locker.nodes();
  expect([state?.state, state?.detail]).toEqual([
    "excluded",
    expect.stringMatching(/it is Dragonfly, whose INFO has no run_id, .*a quorum cannot keep its promise/),
  ]);
});

test("rejects a server whose scripts aren't atomic", async () => {
  const { locker } = await serverLike("Garnet");
  const error = await failure(locker().acquire("k"));
  expect(error.message).toMatch(/it is Garnet, whose scripts are not atomic/);
});
