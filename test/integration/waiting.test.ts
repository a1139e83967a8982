/** Waiting on real servers: the queues on the nodes, release notices, and holders that send no notice. */
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import {
  createLocker,
  fixedRetry,
  type HoldfastEvent,
  type Locker,
  type QuorumOptions,
} from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { listeners, published } from "../harness/waiters.ts";
import { sleep, waitFor } from "../../src/lab/chaos/machine/wait-for.ts";
import type { Cluster } from "../../src/lab/chaos/servers/cluster.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

async function client(nodes: QuorumOptions["nodes"], more: Partial<QuorumOptions> = {}): Promise<Locker> {
  const locker = createLocker({ mode: "quorum", nodes, ttlMs: 2_000, ...more });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  await locker.ready();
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
  const lease = await holder.acquire("k", { autoExtend: true });
  expect(await listeners(cluster)).toEqual([0, 0, 0]);
  const waiting = waiter.acquire("k", { waitMs: 20_000 });
  const another = waiter.acquire("k", { waitMs: 20_000 });
  await waitFor(async () => (await cluster.nodes[0]?.cli("ZCARD", "{k}:line")) === 1, {
    what: "it is in line",
  });
  expect(await listeners(cluster)).toEqual([1, 1, 1]);
  await lease.release();
  const next = await waiting;
  expect(next.fence).toBeGreaterThan(lease.fence);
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
  expect(await cluster.nodes[0]?.cli("KEYS", "*")).toEqual(expect.not.arrayContaining(["{k}:line", "k"]));
});

test("a waiter is notified of a release when the clients use a keyPrefix", async () => {
  const cluster = await servers(1);
  const nodes = redisOf(cluster, { keyPrefix: "app:" });
  const [holder, waiter] = [await client(nodes), await client(nodes)];
  const lease = await holder.acquire("k", { autoExtend: true });
  const waiting = waiter.acquire("k", { waitMs: 20_000 });
  await waitFor(async () => (await cluster.nodes[0]?.cli("ZCARD", "{app:k}:line")) === 1, {
    what: "it is in line",
  });
  await lease.release();
  expect((await waiting).isHeld()).toBe(true);
  expect(await published(cluster)).toBe(1);
});

test("polls with the retry strategy for another library's lock, which sends no release notification", async () => {
  const cluster = await servers(3);
  const locker = await client(cluster.urls, { retry: fixedRetry(30) });
  const redis = redisOf(cluster);
  await Promise.all(redis.map((node) => node.set("k", "a value without a mark", "PX", 60_000)));
  const began = performance.now();
  const waiting = locker.acquire("k", { waitMs: 20_000 });
  await sleep(200);
  await Promise.all(redis.map((node) => node.del("k")));
  const lease = await waiting;
  expect(lease.isHeld()).toBe(true);
  // The fallback timer of notified waiters would take up to 0.75 s, but so may a slow machine.
  expect(performance.now() - began).toBeLessThan(5_000);
});

test("a waiter falls back to polling if the nodes refuse SUBSCRIBE", async () => {
  const cluster = await servers(3);
  await Promise.all(cluster.nodes.map((node) => node.cli("ACL", "SETUSER", "default", "resetchannels")));
  const events: HoldfastEvent[] = [];
  const [holder, waiter] = [
    await client(cluster.urls),
    await client(cluster.urls, { observer: (event) => events.push(event) }),
  ];
  const lease = await holder.acquire("k", { autoExtend: true });
  const waiting = waiter.acquire("k", { waitMs: 20_000 });
  await sleep(150);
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
  const lease = await holder.acquire("k", { autoExtend: true });
  const waiting = waiter.acquire("k", { waitMs: 20_000 });
  await waitFor(async () => (await cluster.nodes[0]?.cli("ZCARD", "{k}:line")) === 1, {
    what: "it is in line",
  });
  const redis = redisOf(cluster)[0] ?? new Redis();
  const [channel] = (await redis.pubsub("CHANNELS", "holdfast:wake:*")) as string[];
  const messages = ["unknown", "", "k\n", "x".repeat(65_536), "k", "{k}:fence", "holdfast:node"];
  for (let round = 0; round < 50; round++)
    await Promise.all(messages.map((message) => redis.publish(channel ?? "", message)));
  expect(lease.isHeld()).toBe(true);
  await lease.release();
  expect((await waiting).isHeld()).toBe(true);
});

test("a flood of forged notifications makes a waiter retry at most about 50 times a second", async () => {
  const cluster = await servers(3);
  const [holder, waiter] = [await client(cluster.urls), await client(cluster.urls)];
  const lease = await holder.acquire("k", { autoExtend: true });
  const waitMs = 3_000;
  const waiting = waiter.acquire("k", { waitMs }).catch((error: unknown) => error);
  await waitFor(async () => (await cluster.nodes[0]?.cli("ZCARD", "{k}:line")) === 1, {
    what: "it is in line",
  });
  const redis = redisOf(cluster)[0] ?? new Redis();
  const [channel] = (await redis.pubsub("CHANNELS", "holdfast:wake:*")) as string[];
  let isOver = false;
  void waiting.then(() => (isOver = true));
  while (!isOver) await redis.publish(channel ?? "", "k");
  const error = await waiting;
  expect(error).toMatchObject({ code: "ACQUIRE_TIMEOUT" });
  const { attempts } = error as { attempts: number };
  expect(attempts).toBeGreaterThan(20); // Without delivered notices, this test would prove nothing.
  expect(attempts).toBeLessThan((waitMs / 1_000) * 50 + 30);
  expect(lease.isHeld()).toBe(true);
});
