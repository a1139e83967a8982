/** Other Redis-compatible servers grant locks, and holdfast reports their weaker guarantees. */
import { Redis } from "ioredis";
import { describe, expect, test } from "vitest";

import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker, type Locker, type SingleOptions } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { type DIALECTS, startDialect } from "../harness/dialects.ts";
import { failure } from "../harness/failure.ts";
import { untilAllContacted } from "../harness/fleet.ts";
import { runProgram } from "../harness/program.ts";
import { PATIENT } from "../harness/patient.ts";
import { follow } from "../harness/replicas.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

async function serverLike(dialect: keyof typeof DIALECTS) {
  const [node] = (await servers(1)).nodes;
  if (node === undefined) throw new Error("one server was asked for");
  const proxy = await startDialect(node.url, dialect);
  cleanUp(() => proxy.stop());
  const locker = (options: Omit<SingleOptions, "mode" | "nodes"> = {}): Locker => {
    const made = createLocker({ mode: "single", nodes: [proxy.url], ...PATIENT, ...options });
    cleanUp(() => made.close({ withinMs: 0 }));
    return made;
  };
  return { node, url: proxy.url, locker };
}

const WEAK = [
  "Dragonfly",
  "Upstash",
  "Redis Cloud",
  "Azure Cache for Redis",
  "a service that reports all ids",
] as const;

describe.each(["Redis 6.0", "Redis 5.0", ...WEAK] as const)("%s", (dialect) => {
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

  test("doctor passes a new server without writing a marker, and list shows readers", async () => {
    const { node, url, locker } = await serverLike(dialect);
    const env = { HOLDFAST_NODES: url };
    expect(await runCli(["doctor"], env)).toMatchObject({ code: 0 });
    expect(await node.cli("EXISTS", "holdfast:node")).toBe(0);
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

describe.each(["Redis 6.0", "Redis 5.0"] as const)("%s with restartGuard strict", (dialect) => {
  test("quarantines a server after it loses its data", async () => {
    const { node, locker } = await serverLike(dialect);
    const strict = locker({ restartGuard: "strict" });
    await strict.init();
    await strict.using("k", () => {});
    await node.cli("FLUSHALL");
    const error = await failure(strict.acquire("k", { waitMs: 2_000 }));
    expect(error.message).toMatch(/quarantine/);
  });
});

describe.each(WEAK)("%s", (dialect) => {
  test("restartGuard strict fails at once on a server whose restarts can't be detected, and says why", async () => {
    const { locker } = await serverLike(dialect);
    const error = await failure(locker({ restartGuard: "strict" }).acquire("k", { waitMs: Infinity }));
    expect(error.message).toMatch(/INFO has no (run_id|master_replid)|refuses INFO in scripts/);
    expect(error.message).toContain("waiting will not help");
  });

  test("the locker and doctor both warn that a data loss on this server may go unnoticed", async () => {
    const { url } = await serverLike(dialect);
    const warned = await runProgram(
      `import { createLocker } from "holdfast";
       process.on("warning", ({ code, message }) => console.log(code, message));
       const locker = createLocker({ mode: "single", nodes: [process.env.URL ?? ""] });
       await locker.using("k", () => {});
       await locker.close();`,
      { URL: url },
    );
    expect(warned).toMatch(/^HOLDFAST_SERVER .* may go unnoticed/m);
    const { code, out } = await runCli(["doctor"], { HOLDFAST_NODES: url, HOLDFAST_MODE: "single" });
    expect(code).toBe(0);
    expect(out).toContain("may go unnoticed");
  });
});

describe.each(["Redis Cloud", "Azure Managed Redis", "ElastiCache Serverless"] as const)(
  "%s with several shards",
  (dialect) => {
    const options = { ...PATIENT, allowEviction: true };
    test("a sharded managed service grants locks in cluster mode, and is rejected in single mode", async () => {
      const cluster = await startRedisCluster({ masters: 1, replicas: 0 });
      cleanUp(() => cluster.stop());
      const proxy = await startDialect(cluster.urls[0] ?? "", dialect);
      cleanUp(() => proxy.stop());
      const doctor = (mode: string) =>
        runCli(["doctor", "--mode", mode, "--nodes", proxy.url], { HOLDFAST_ALLOW_EVICTION: "true" });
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

test("a service that evicts keys requires allowEviction, and the error names that option", async () => {
  const { locker } = await serverLike("Memorystore");
  expect((await failure(locker().acquire("k"))).message).toContain("(or allowEviction)");
  expect(await locker({ allowEviction: true }).using("k", ({ fence }) => fence)).toBeGreaterThan(0);
});

test("infoInScripts: false interoperates with auto-detection, and allows strict with waitReplicas", async () => {
  const { locker } = await serverLike("Redis Cloud");
  const [mine, theirs] = [locker({ infoInScripts: false }), locker()];
  const lease = await mine.acquire("k");
  expect(await theirs.tryAcquire("k")).toBeUndefined();
  expect(await lease.release()).toMatchObject({ outcome: "released" });
  expect(await theirs.using("k", ({ fence }) => fence)).toBeGreaterThan(lease.fence);
  const guarded = locker({ infoInScripts: false, restartGuard: "strict", waitReplicas: 1 });
  await guarded.init({ force: true });
  expect(guarded.nodes()[0]?.state).toBe("admitted");
});

test("on Azure Cache for Redis, the error of strict advises settings that keep a lock through a failover", async () => {
  const [old, promoted] = [
    await serverLike("Azure Cache for Redis"),
    await serverLike("Azure Cache for Redis"),
  ];
  await follow(promoted.node, old.node);
  const refused = await failure(old.locker({ restartGuard: "strict" }).acquire("k"));
  expect(refused.message).toMatch(/restartGuard: "trust".* add infoInScripts: false and waitReplicas/);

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

test("on Azure Cache for Redis, neither INFO nor the marker shows a failover and back that lost a lock", async () => {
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
    (await client.get("holdfast:node"))?.split("|")[2],
  ];
  const mine = locker();
  await mine.ready();
  await failOver(other, node);
  await mine.acquire("k");
  const before = await identity();
  await failOver(node, other);
  expect([await identity(), await client.exists("k")]).toEqual([before, 0]);
});

test.each([
  ["Redis Cloud", "single", false, true],
  ["ElastiCache Serverless", "cluster", false, true],
  ["ElastiCache Serverless", "cluster", true, false],
  ["Upstash", "single", false, false],
] as const)(
  "%s in %s mode with allowEviction %s warns that it hides its eviction policy: %s",
  async (dialect, mode, allowEviction, warns) => {
    const { url } = await serverLike(dialect);
    const warned = await runProgram(
      `import { createLocker } from "holdfast";
       process.on("warning", ({ code, message }) => console.log(code, message));
       const locker = createLocker(${JSON.stringify({ mode, nodes: [url], allowEviction })});
       await locker.using("k", () => {});
       await locker.close();`,
    );
    expect(/^HOLDFAST_EVICTION .* hides maxmemory-policy/m.test(warned)).toBe(warns);
  },
);

test("holdfast/redlock warns of a server that hides its eviction policy", async () => {
  const { url } = await serverLike("Redis Cloud");
  const warned = await runProgram(
    `import { Redis } from "ioredis";
     import Redlock from "holdfast/redlock";
     process.on("warning", ({ code, message }) => console.log(code, message));
     const redlock = new Redlock([new Redis("${url}")]);
     await redlock.using(["k"], 60_000, async () => {});
     await redlock.quit();`,
  );
  expect(warned).toMatch(/^HOLDFAST_REDLOCK .* hides whether it evicts keys/m);
});

test.each(["ElastiCache Serverless", "Azure Managed Redis", "Redis Cloud"] as const)(
  "in cluster mode on %s, strict fails at once and advises trust",
  async (dialect) => {
    const { url } = await serverLike(dialect);
    const strict = createLocker({ mode: "cluster", nodes: [url], restartGuard: "strict" });
    cleanUp(() => strict.close({ withinMs: 0 }));
    const error = await failure(strict.acquire("k", { waitMs: Infinity }));
    expect(error.message).toMatch(/hides its failovers.*give restartGuard: "trust"/);
  },
);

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
