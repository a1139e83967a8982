/** N10: how a lock expires after its key or record was changed from outside. The tests step the servers' clocks. */
import { describe, expect, test } from "vitest";

import { forceRelease } from "../../src/cli/fleet/force-release.ts";
import { createLocker, type Locker, type QuorumOptions } from "../../src/index.ts";
import type { Cluster } from "../../src/lab/chaos/servers/cluster.ts";
import { clockShimUnavailable } from "../../src/lab/chaos/servers/node-clock.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { waitFor } from "../../src/lab/chaos/machine/wait-for.ts";
import { failure } from "../harness/failure.ts";

const TTL_MS = 1_000;
const HOUR_MS = 3_600_000;
const KEY = "k";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

async function client({ urls }: Cluster, more: Partial<QuorumOptions> = {}): Promise<Locker> {
  const locker = createLocker({ mode: "quorum", nodes: urls, ttlMs: TTL_MS, ...more });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  await locker.ready();
  return locker;
}

function onAll({ nodes }: Cluster, ...command: [string, ...string[]]): Promise<unknown[]> {
  return Promise.all(nodes.map((node) => node.cli(...command)));
}

function pass({ nodes }: Cluster, ms: number): void {
  for (const { clock } of nodes) clock?.step(ms);
}

describe.skipIf(clockShimUnavailable())("N10 on real servers", () => {
  test("a lock that was taken from a client of another library does not end this client's next lock", async () => {
    const cluster = await servers(3, { clockShim: true });
    const locker = await client(cluster);
    // Many clients write the same value for each of their locks.
    const lock = () => onAll(cluster, "SET", KEY, "client-7", "NX", "PX", "60000");
    await lock();
    const taking = { key: KEY, holder: "client-7", largestFence: 0, ttlMs: TTL_MS };
    // On a busy machine a node may answer too late to be counted, and is asked again.
    await waitFor(async () => (await forceRelease(locker, taking)).isDone, {
      what: "all nodes have answered",
    });
    expect(await lock()).toEqual(["OK", "OK", "OK"]);
    pass(cluster, 30_000);
    expect(await locker.tryAcquire(KEY)).toBeUndefined();
    expect((await locker.inspect(KEY)).holder).toBe("client-7");
  });

  test("a lock from a time when the clocks were ahead can be taken away, after the fences were reset, too", async () => {
    const cluster = await servers(3, { clockShim: true });
    pass(cluster, HOUR_MS);
    const { holder } = await (await client(cluster)).acquire(KEY, { autoExtend: false });
    pass(cluster, -HOUR_MS);
    const locker = await client(cluster);
    await locker.init({ resetFences: true });
    const { largestFence } = await locker.inspect(KEY);
    expect(await forceRelease(locker, { key: KEY, holder, largestFence, ttlMs: TTL_MS })).toMatchObject({
      outcome: "released",
    });
    expect(await locker.acquire(KEY)).toBeDefined();
  });

  test("a lock whose record was deleted by hand can be taken away", async () => {
    const cluster = await servers(3, { clockShim: true });
    const locker = await client(cluster);
    const { holder } = await locker.acquire(KEY, { autoExtend: false });
    await onAll(cluster, "DEL", `{${KEY}}:fence`);
    expect(await forceRelease(locker, { key: KEY, holder, largestFence: 0, ttlMs: TTL_MS })).toMatchObject({
      outcome: "released",
    });
    expect(await locker.tryAcquire(KEY)).toBeDefined();
  });

  test("where Redis may evict a record alone, the lock of a dead holder ends all the same", async () => {
    const cluster = await servers(1, { clockShim: true, args: ["--maxmemory-policy", "allkeys-lru"] });
    const locker = await client(cluster, { allowEviction: true });
    await locker.acquire(KEY, { autoExtend: false });
    await onAll(cluster, "DEL", `{${KEY}}:fence`);
    pass(cluster, 2 * TTL_MS);
    expect(await locker.tryAcquire(KEY)).toBeDefined();
  });

  test.each([
    ["the record of the first key", "{odd}:fence", ["odd", KEY]],
    ["the record of the last key", "{odd}:fence", [KEY, "odd"]],
    ["the first key", "odd", ["odd", KEY]],
    ["the last key", "odd", [KEY, "odd"]],
  ])("a request that fails for %s leaves a lock that has ended free", async (_, name, keys) => {
    const cluster = await servers(1, { clockShim: true });
    const locker = await client(cluster);
    // Never released, as if its holder had died.
    await locker.acquire(KEY, { autoExtend: false });
    pass(cluster, 2 * TTL_MS);
    await onAll(cluster, "HSET", name, "field", "value");
    const error = await failure(locker.acquire(keys, { waitMs: 0 }));
    expect(error.message).toContain("holds something else");
    expect(await locker.tryAcquire(KEY)).toBeDefined();
  });
});
