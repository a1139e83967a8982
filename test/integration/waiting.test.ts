/** Waiting on real servers: the queues on the nodes, release notices, and holders that send no notice. */
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { createLocker, type HoldfastEvent, type Locker, type QuorumOptions } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { listeners, published, untilSubscribed, waiterChannels } from "../harness/waiters.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { PATIENT } from "../harness/patient.ts";
import { releaseToWaiter, untilRefusedToSubscribe } from "../harness/notices.ts";
import { untilAllVote } from "../harness/fleet.ts";
import { keysOn, scriptsRun } from "../harness/server-facts.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

async function client(nodes: QuorumOptions["nodes"], more: Partial<QuorumOptions> = {}): Promise<Locker> {
  const locker = createLocker({ mode: "quorum", nodes, ...PATIENT, waitMs: Infinity, ...more });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  await untilAllVote(locker);
  return locker;
}

function redisOf(cluster: Cluster, options: object = {}): Redis[] {
  const clients = cluster.nodes.map(({ port }) => new Redis({ port, host: "127.0.0.1", ...options }));
  cleanUp(async () => clients.forEach((redis) => redis.disconnect()));
  return clients;
}

test("a waiter subscribes once per node, is notified of the release, and leaves no queue entry or subscription", async () => {
  const cluster = await servers(3);
  const holder = await client(cluster.urls);
  const events: HoldfastEvent[] = [];
  const waiter = await client(cluster.urls, { observer: (event) => events.push(event) });
  const lease = await holder.acquire("k");
  expect(await listeners(cluster)).toEqual([0, 0, 0]);
  const waiting = waiter.acquire("k");
  const another = waiter.acquire("k");
  await untilSubscribed(cluster);
  expect(await listeners(cluster)).toEqual([1, 1, 1]);
  const next = await releaseToWaiter(lease, waiter, waiting);
  expect(next.fence).toBeGreaterThan(lease.fence);
  await waitFor(async () => (await published(cluster)) >= 3, { what: "every node has the release" });
  expect(await published(cluster)).toBe(3);
  await next.release();
  // The second call in that process got the lock by a local hand-over.
  const last = await another;
  expect(
    events.filter(({ type }) => type === "acquired").map((event) => "attempts" in event && event.attempts)[1],
  ).toBe(1);
  await last.release();
  await waiter.close();
  await waitFor(async () => (await listeners(cluster)).every((count) => count === 0), {
    what: "no subscriber is left",
  });
  expect(await cluster.nodes[0]?.cli("EXISTS", "k")).toBe(0);
  const again = await holder.acquire("k");
  await again.extend();
  expect(again.waiters).toBe(0);
});

test("a waiter is notified of a release when the clients use a keyPrefix", async () => {
  const cluster = await servers(1);
  const nodes = redisOf(cluster, { keyPrefix: "app:" });
  const [holder, waiter] = [await client(nodes), await client(nodes)];
  const lease = await holder.acquire("k");
  const waiting = waiter.acquire("k");
  expect((await releaseToWaiter(lease, waiter, waiting)).isHeld()).toBe(true);
  expect(await published(cluster)).toBe(1);
});

test("releases that leave together notify their waiter, and spare a key that has changed hands", async () => {
  const cluster = await servers(1);
  const node = cluster.nodes[0]!;
  const [holder, waiter] = [await client(cluster.urls), await client(cluster.urls)];
  const keys = ["a", "taken", "awaited"];
  const leases = await Promise.all(keys.map((key) => holder.acquire(key)));
  await node.cli("SET", "taken", "another holder");
  const releaseAll = () => Promise.all(leases.map((lease) => lease.release()));
  const next = await releaseToWaiter(leases[2]!, waiter, waiter.acquire("awaited"), releaseAll);
  expect(await node.cli("MGET", ...keys)).toEqual([null, "another holder", next.holder]);
});

test("polls for another library's lock, which sends no release notification", async () => {
  const cluster = await servers(3);
  const locker = await client(cluster.urls);
  const redis = redisOf(cluster);
  await Promise.all(redis.map((node) => node.set("k", "a value without a mark", "PX", PATIENT.ttlMs)));
  const waiting = locker.acquire("k");
  await untilSubscribed(cluster);
  // So an attempt with a subscription has been refused.
  const asked = await scriptsRun(cluster.nodes[0]!);
  await waitFor(async () => (await scriptsRun(cluster.nodes[0]!)) >= asked + 2, {
    what: "it has asked again",
  });
  await Promise.all(redis.map((node) => node.del("k")));
  const lease = await waiting;
  expect(lease.isHeld()).toBe(true);
});

test("a waiter falls back to polling if the nodes refuse SUBSCRIBE", async () => {
  const cluster = await servers(3);
  await Promise.all(cluster.nodes.map((node) => node.cli("ACL", "SETUSER", "default", "resetchannels")));
  const events: HoldfastEvent[] = [];
  const [holder, waiter] = [
    await client(cluster.urls),
    await client(cluster.urls, { observer: (event) => events.push(event) }),
  ];
  const lease = await holder.acquire("k");
  const waiting = waiter.acquire("k");
  await Promise.all(cluster.nodes.map((node) => untilRefusedToSubscribe(node)));
  expect(await listeners(cluster)).toEqual([0, 0, 0]);
  expect(await lease.release()).toMatchObject({ outcome: "released" });
  expect((await waiting).isHeld()).toBe(true);
  expect(
    events
      .filter(({ type }) => type === "node")
      .every((event) => "state" in event && event.state !== "excluded"),
  ).toBe(true);
});

test("unrelated or malformed notifications affect neither the holder nor the waiter", async () => {
  const cluster = await servers(3);
  const [holder, waiter] = [await client(cluster.urls), await client(cluster.urls)];
  const lease = await holder.acquire("k");
  const waiting = waiter.acquire("k");
  await untilSubscribed(cluster);
  const redis = redisOf(cluster)[0] ?? new Redis();
  const [channel] = await waiterChannels(cluster.nodes[0]!);
  const messages = ["unknown", "", "k\n", "x".repeat(65_536), "k", ...(await keysOn(cluster.nodes[0]!))];
  for (let round = 0; round < 50; round++)
    expect(await Promise.all(messages.map((message) => redis.publish(channel ?? "", message)))).toEqual(
      messages.map(() => 1),
    );
  expect(lease.isHeld()).toBe(true);
  await lease.release();
  expect((await waiting).isHeld()).toBe(true);
});
