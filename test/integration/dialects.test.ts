/** Other Redis-compatible servers grant locks, and holdfast reports their weaker guarantees. */
import { describe, expect, test } from "vitest";

import { startRedisCluster } from "../../src/lab/chaos/servers/redis-cluster.ts";
import { createLocker, type Locker, type SingleOptions } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { type DIALECTS, startDialect } from "../harness/dialects.ts";
import { failure } from "../harness/failure.ts";
import { runProgram } from "../harness/program.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

async function serverLike(dialect: keyof typeof DIALECTS) {
  const [node] = (await servers(1)).nodes;
  if (node === undefined) throw new Error("one server was asked for");
  const proxy = await startDialect(node.url, dialect);
  cleanUp(() => proxy.stop());
  const locker = (options: Omit<SingleOptions, "mode" | "nodes"> = {}): Locker => {
    const made = createLocker({ mode: "single", nodes: [proxy.url], ...options });
    cleanUp(() => made.close({ withinMs: 0 }));
    return made;
  };
  return { node, url: proxy.url, locker };
}

const WEAK = ["Dragonfly", "Upstash", "Redis Cloud", "a service that reports all ids"] as const;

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
    const mine = locker({ ttlMs: 300_000 });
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
    const before = await theirs.using("k", ({ fence }) => fence);
    await node.kill();
    await node.restart();
    expect(await mine.using("k", ({ fence }) => fence)).toBeGreaterThan(before);
  });
});

describe.each(["Redis 6.0", "Redis 5.0"] as const)("%s with restartGuard strict", (dialect) => {
  test("quarantines a server after it loses its data", async () => {
    const { node, locker } = await serverLike(dialect);
    const strict = locker({ restartGuard: "strict", ttlMs: 60_000 });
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
    expect(warned).toMatch(/^HOLDFAST_SERVER .* may go unnoticed/);
    const { code, out } = await runCli(["doctor"], { HOLDFAST_NODES: url, HOLDFAST_MODE: "single" });
    expect(code).toBe(0);
    expect(out).toContain("may go unnoticed");
  });
});

describe.each(["Redis Cloud", "Azure Managed Redis", "ElastiCache Serverless"] as const)(
  "%s with several shards",
  (dialect) => {
    const options = { allowEviction: true };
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
  await guarded.init();
  expect(guarded.nodes()[0]?.state).toBe("admitted");
});

test("a quorum excludes a server without run_id, and says why", async () => {
  const { url } = await serverLike("Dragonfly");
  const others = await servers(2);
  const locker = createLocker({ mode: "quorum", nodes: [url, ...others.urls], restartGuard: "trust" });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.using("k", () => {});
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
