#!/usr/bin/env node
/**
 * `npm run demo:cluster`: moves the slot of a held lock on a real Redis Cluster, then kills its master. Exits with 0 only if the
 * lock stayed exclusive throughout.
 */
import { waitForValue } from "../lab/chaos/machine/wait-for.ts";
import { serversUnavailable } from "../lab/chaos/servers/redis-binary.ts";
import { type RedisCluster, startRedisCluster } from "../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../lab/chaos/servers/server-node.ts";
import { slotOf } from "../src/cluster/slots.ts";
import { Timeline } from "../lab/demo/timeline.ts";
import { createLocker, type Lease, type Locker } from "../src/index.ts";

const KEY = "invoice:42";
const TTL_MS = 2_000;
/** A lease can't be extended while its slot moves, which takes seconds on a busy machine. In KEY's slot, this ttl would prolong the quarantine. */
const MOVED = { key: "invoice:41", ttlMs: 60_000 };
const TIMEOUT_MS = 30_000;

const obstacle = serversUnavailable();
if (obstacle !== undefined) {
  console.error(`A Redis Cluster cannot be simulated, and this demo can start no server: ${obstacle}`);
  process.exit(1);
}

const timeline = new Timeline((text) => console.log(text), process.stdout.isTTY);
const cluster = await startRedisCluster();
const lockers: Locker[] = [];
try {
  const ports = cluster.nodes.map(({ port }) => port);
  timeline.say("servers", `three masters on the ports ${ports.slice(0, 3).join(", ")}, with a replica each`);
  await followsItsSlot(cluster);
  await staysExclusiveInFailover(cluster);
} finally {
  await Promise.all(lockers.map((locker) => locker.close({ withinMs: 0 })));
  await cluster.stop();
}
process.exitCode = timeline.finish() ? 0 : 1;

async function openLocker(owner: string, restartGuard: "trust" | "strict", ttlMs = TTL_MS): Promise<Locker> {
  const locker = createLocker({ mode: "cluster", nodes: cluster.urls, owner, restartGuard, ttlMs });
  lockers.push(locker);
  await locker.ready();
  return locker;
}

async function masterOf(key: string, servers: RedisCluster): Promise<ServerNode> {
  const owner = await servers.ownerOf(slotOf(key));
  if (owner === undefined) throw new Error("no server serves the key");
  return owner;
}

async function followsItsSlot(servers: RedisCluster): Promise<void> {
  const lease = await (await openLocker("holder", "trust", MOVED.ttlMs)).acquire(MOVED.key);
  const from = await masterOf(MOVED.key, servers);
  timeline.say("holder", `acquires "${MOVED.key}" on port ${from.port}: fence ${lease.fence}`);
  const to = servers.nodes.slice(0, 3).find((node) => node !== from);
  if (to === undefined) throw new Error("there is no other master");
  await servers.moveSlot(slotOf(MOVED.key), to);
  timeline.say("operator", `moves the hash slot of the key to port ${to.port}`);
  const extend = () =>
    lease.extend().then(
      () => true,
      () => (lease.isHeld() ? undefined : false),
    );
  const isExtended = await waitForValue(extend, { what: "the holder finds the slot", timeoutMs: TIMEOUT_MS });
  timeline.say("holder", `has the lock for ${Math.round(lease.remainingMs())} ms more`);
  timeline.claim(isExtended, "the lock follows its slot and is extended there");
  await lease.release();
}

async function staysExclusiveInFailover(servers: RedisCluster): Promise<void> {
  // Safe while no lock is held, and spares the strict clients their first quarantine.
  await (await openLocker("operator", "trust")).init();
  const [holder, contender] = [await openLocker("holder", "strict"), await openLocker("contender", "strict")];
  const lease = await holder.acquire(KEY, { autoExtend: true, waitMs: TIMEOUT_MS });
  timeline.say("holder", `acquires "${KEY}" with restartGuard "strict": fence ${lease.fence}`);
  const master = await masterOf(KEY, servers);
  await master.kill();
  timeline.say("chaos", `kills the master of the key, on port ${master.port} (SIGKILL)`);
  const next = await contend(contender, lease);
  timeline.say("contender", `has the lock: fence ${next.fence}`);
  timeline.claim(!lease.isHeld(), "no client acquired the lock while the first holder could still work");
  timeline.claim(lease.signal.aborted, "the first holder was notified of the loss");
  timeline.claim(next.fence > lease.fence, "the next fence is larger, so late writes can be refused");
  await next.release();
}

async function contend(contender: Locker, former: Lease): Promise<Lease> {
  former.signal.addEventListener("abort", () => timeline.say("holder", "is notified of the loss"));
  return waitForValue(() => contender.acquire(KEY, { waitMs: 1_000 }).catch(() => undefined), {
    what: "the new master grants a lock",
    timeoutMs: TIMEOUT_MS,
  });
}
