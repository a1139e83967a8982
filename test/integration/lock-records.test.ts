/** How a lock ends after a forced release, or beside keys that were changed from outside. The tests step the servers' clocks. */
import { describe, expect, test } from "vitest";

import { createLocker, type Locker, type QuorumOptions } from "../../src/index.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { failure } from "../harness/failure.ts";
import { PATIENT } from "../harness/patient.ts";
import { untilAllVote, untilOnAllNodes } from "../harness/fleet.ts";

const TTL_MS = PATIENT.ttlMs;
const HOUR_MS = 3_600_000;
const KEY = "account";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

async function client({ urls }: Cluster, more: Partial<QuorumOptions> = {}): Promise<Locker> {
  const locker = createLocker({ mode: "quorum", nodes: urls, ...PATIENT, clockWindowMs: 20_000, ...more });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  await untilAllVote(locker);
  return locker;
}

function onAll({ nodes }: Cluster, ...command: [string, ...string[]]): Promise<unknown[]> {
  return Promise.all(nodes.map((node) => node.cli(...command)));
}

function pass({ nodes }: Cluster, ms: number): void {
  for (const { clock } of nodes) clock?.step(ms);
}

describe.skipIf(clockShimUnavailable())("T3 on real servers", () => {
  test("force-releasing another library's lock doesn't affect its next lock with the same value", async () => {
    const cluster = await servers(3, { clockShim: true });
    const locker = await client(cluster);
    // Many clients write the same value for each of their locks.
    const lock = () => onAll(cluster, "SET", KEY, "client-7", "NX", "PX", "600000");
    await lock();
    expect(await locker.forceRelease({ key: KEY, holder: "client-7" })).toBe(true);
    await waitFor(async () => !(await onAll(cluster, "EXISTS", KEY)).includes(1), {
      what: "no node has the lock",
    });
    expect(await lock()).toEqual(["OK", "OK", "OK"]);
    pass(cluster, 300_000);
    expect(await locker.tryAcquire(KEY)).toBeUndefined();
    expect((await locker.inspect(KEY)).holder).toBe("client-7");
  });

  test("can force-release a lock taken while the clocks were ahead, and resetFences then brings locks back", async () => {
    const cluster = await servers(3, { clockShim: true });
    pass(cluster, HOUR_MS);
    // The test waits for a quarantine. The lock lasts an hour longer than its TTL.
    const short = {
      ttlMs: 1_000,
      quarantineTtlMs: 1_000,
      nodeTimeoutMs: 900,
      clockWindowMs: 100,
      waitMs: 60_000,
    };
    const { holder } = await (await client(cluster, short)).acquire(KEY);
    pass(cluster, -HOUR_MS);
    const locker = await client(cluster, short);
    expect(await locker.forceRelease({ key: KEY, holder })).toBe(true);
    await locker.init({ resetFences: true });
    expect(await locker.acquire(KEY)).toBeDefined();
  });

  test.each([
    ["the first key", ["odd", KEY]],
    ["the last key", [KEY, "odd"]],
  ])("an expired lock stays free after a multi-key acquire fails on a wrong type in %s", async (_, keys) => {
    const cluster = await servers(3, { clockShim: true });
    const locker = await client(cluster);
    // Never released, as if its holder had died.
    await (await locker.acquire(KEY)).detach();
    await untilOnAllNodes(cluster, KEY);
    pass(cluster, 2 * TTL_MS);
    await onAll(cluster, "HSET", "odd", "field", "value");
    const error = await failure(locker.acquire(keys, { waitMs: 0 }));
    expect(error.message).toContain("the key is not a string");
    expect(await locker.tryAcquire(KEY)).toBeDefined();
  });
});
