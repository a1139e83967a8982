#!/usr/bin/env node
/**
 * `npm run demo:cluster`: moves the slot of a held lock on a real Redis Cluster, then kills its master. Exits with 0 only if the
 * lease went on and stayed exclusive throughout.
 */
import { waitForValue } from "../lab/chaos/machine/wait-for.ts";
import { serversUnavailable } from "../lab/chaos/servers/redis-binary.ts";
import { type RedisCluster, startRedisCluster } from "../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../lab/chaos/servers/server-node.ts";
import { slotOf } from "../src/cluster/slots.ts";
import { Timeline } from "../lab/demo/timeline.ts";
import { createLocker, type Lease, type Locker } from "../src/index.ts";

const KEY = "invoice:42";
const MOVED_KEY = "invoice:41";
/** Outlasts an election or a move of the slot, also on a busy machine. A longer one prolongs the quarantine. */
const TTL_MS = 15_000;
const TIMEOUT_MS = 60_000;

const obstacle = serversUnavailable();
if (obstacle !== undefined) {
  console.error(`A Redis Cluster cannot be simulated, and this demo can start no server: ${obstacle}`);
  process.exit(1);
}

const timeline = new Timeline((text) => console.log(text), process.stdout.isTTY);
const cluster = await startRedisCluster();
const [holder, contender] = [lockerOf("holder"), lockerOf("contender")];
try {
  const ports = cluster.nodes.map(({ port }) => port);
  timeline.say("servers", `three masters on the ports ${ports.slice(0, 3).join(", ")}, with a replica each`);
  await holder.init();
  await contender.ready();
  await followsItsSlot(cluster);
  await outlivesItsMaster(cluster);
} finally {
  await Promise.all([holder, contender].map((locker) => locker.close({ withinMs: 0 })));
  await cluster.stop();
}
process.exitCode = timeline.finish() ? 0 : 1;

function lockerOf(owner: string): Locker {
  return createLocker({ mode: "cluster", nodes: cluster.urls, owner, ttlMs: TTL_MS });
}

async function masterOf(key: string, servers: RedisCluster): Promise<ServerNode> {
  const owner = await servers.ownerOf(slotOf(key));
  if (owner === undefined) throw new Error("no server serves the key");
  return owner;
}

async function followsItsSlot(servers: RedisCluster): Promise<void> {
  const lease = await holder.acquire(MOVED_KEY);
  const from = await masterOf(MOVED_KEY, servers);
  timeline.say("holder", `acquires "${MOVED_KEY}" on port ${from.port}: fence ${lease.fence}`);
  const to = servers.nodes.slice(0, 3).find((node) => node !== from);
  if (to === undefined) throw new Error("there is no other master");
  await servers.moveSlot(slotOf(MOVED_KEY), to);
  timeline.say("operator", `moves the hash slot of the key to port ${to.port}`);
  timeline.claim(await isExtendedAgain(lease), "the lock follows its slot and is extended there");
  await lease.release();
}

async function outlivesItsMaster(servers: RedisCluster): Promise<void> {
  const lease = await holder.acquire(KEY);
  const { fence } = lease;
  timeline.say("holder", `acquires "${KEY}": fence ${fence}`);
  const master = await masterOf(KEY, servers);
  await master.kill();
  timeline.say("chaos", `kills the master of the key, on port ${master.port} (SIGKILL)`);
  const granted = contender
    .acquire(KEY, { waitMs: TIMEOUT_MS })
    .then((next) => ({ next, hadHolder: lease.isHeld() }));
  timeline.claim(
    (await isExtendedAgain(lease)) && lease.fence === fence,
    "the lease goes on with its fence on the new master",
  );
  await lease.release();
  timeline.say("holder", "releases the lock, and the contender waits for the new master's quarantine");
  const { next, hadHolder } = await granted;
  timeline.say("contender", `has the lock: fence ${next.fence}`);
  timeline.claim(!hadHolder, "no client acquired the lock while the first holder could still work");
  timeline.claim(next.fence > fence, "the next fence is larger, so late writes can be refused");
  await next.release();
}

/** Tries until the slot's new master extends the lease, or the lease ends. */
async function isExtendedAgain(lease: Lease): Promise<boolean> {
  const extend = () =>
    lease.extend().then(
      () => true,
      () => (lease.isHeld() ? undefined : false),
    );
  const isExtended = await waitForValue(extend, { what: "the holder finds the slot", timeoutMs: TIMEOUT_MS });
  timeline.say("holder", `has the lock for ${Math.round(lease.remainingMs())} ms more`);
  return isExtended;
}
