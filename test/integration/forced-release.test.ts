/** A forced release under the default guard, while the lock's servers are in quarantine. */
import slotOf from "cluster-key-slot";
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker, type Locker } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { failure } from "../harness/failure.ts";
import { fleetsFor, initialize } from "../harness/fleet.ts";
import { PATIENT, PATIENT_ENV } from "../harness/patient.ts";
import { follow, startPassiveSentinel } from "../harness/replicas.ts";

const cleanUp = afterEachTest();
/** In one hash slot. The first is released by a program, the second by the command. */
const KEYS = ["{a}program", "{a}command"] as const;

interface Site {
  readonly mode: "single" | "cluster";
  readonly urls: readonly string[];
  /** Resolves to the server that has the locks from then on, and is in quarantine. */
  readonly harm: () => Promise<ServerNode>;
}

async function untilCopiedTo(node: ServerNode): Promise<void> {
  const hasBoth = async () => {
    const keys = (await node.cli("KEYS", "{a}*")) as string[];
    return KEYS.every((key) => keys.includes(key));
  };
  await waitFor(hasBoth, { what: "the replica has the locks" });
}

async function restarted(): Promise<Site> {
  const { nodes, urls } = await fleetsFor(cleanUp)(1);
  const [node] = nodes as [ServerNode];
  const harm = async () => {
    await node.cli("SAVE");
    await node.kill();
    await node.restart();
    return node;
  };
  return { mode: "single", urls, harm };
}

async function behindSentinel(): Promise<Site> {
  const [primary, replica] = (await serversFor(cleanUp)(2)).nodes as [ServerNode, ServerNode];
  await follow(replica, primary);
  const sentinel = await startPassiveSentinel(primary, replica);
  cleanUp(() => sentinel.stop());
  const harm = async () => {
    await untilCopiedTo(replica);
    await sentinel.failOver();
    return replica;
  };
  return { mode: "single", urls: [`redis+sentinel://127.0.0.1:${sentinel.port}/locks`], harm };
}

async function inCluster(): Promise<Site> {
  const cluster = await startRedisCluster({ args: ["--cluster-node-timeout", "60000"] });
  cleanUp(() => cluster.stop());
  const replica = await cluster.replicaOf((await cluster.ownerOf(slotOf("a")))!);
  const harm = async () => {
    await untilCopiedTo(replica);
    await cluster.failOverTo(replica);
    return replica;
  };
  return { mode: "cluster", urls: cluster.urls, harm };
}

function lockerOn({ mode, urls }: Site): Locker {
  const locker = createLocker({ mode, nodes: urls, ttlMs: PATIENT.ttlMs });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

test.each([
  ["a restart", restarted],
  ["a Sentinel's failover", behindSentinel],
  ["a cluster's failover", inCluster],
])("after %s, a forced release ends the lock for good, and the quarantine goes on", async (_, start) => {
  const site = await start();
  const [holder, operator] = [lockerOn(site), lockerOn(site)];
  await initialize(holder, { force: true });
  const leases = await Promise.all(KEYS.map((key) => holder.acquire(key)));
  const server = await site.harm();
  const isQuarantined = async (locker: Locker) =>
    (await locker.inspect(KEYS[0])).nodes[0]?.state === "quarantined";
  await waitFor(async () => (await isQuarantined(holder)) && isQuarantined(operator), {
    what: "the quarantine has begun",
  });

  expect([await operator.forceRelease(KEYS[0]), await operator.forceRelease(KEYS[0])]).toEqual([true, false]);
  const env = { ...PATIENT_ENV, HOLDFAST_MODE: site.mode, HOLDFAST_NODES: site.urls.join() };
  expect(await runCli(["release", KEYS[1], "--force", "--yes"], env)).toMatchObject({
    code: 0,
    out: `${KEYS[1]}: released\n`,
  });

  // An extension would reclaim a lock that the server had merely lost (C6).
  for (const lease of leases) await failure(lease.extend());
  expect(await server.cli("EXISTS", ...KEYS)).toBe(0);
  expect(await isQuarantined(operator)).toBe(true);
});
