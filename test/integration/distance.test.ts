/** W2: a distant client behind delaying proxies gets its turn on real servers. The tests count turns, not time. */
import { setTimeout as sleep } from "node:timers/promises";

import { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";

import { createLocker, type Locker } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { type Proxy, startProxy } from "../../lab/chaos/network/proxy.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { keepKeys } from "../../lab/chaos/servers/commands.ts";
import { Redlock } from "../../src/integrations/redlock/index.ts";
import { startFleet } from "../harness/fleet.ts";
import { onNewServers } from "../harness/redlock.ts";
import { untilWaitedFor } from "../harness/modes.ts";

/** Without W2, the near clients take hundreds of turns. A busy machine may let a reservation or two expire. */
const TURNS_MAX = 30;

let fleet: Cluster;

async function start(size: number): Promise<void> {
  const started = (fleet = await startFleet(size));
  onTestFinished(() => started.stop());
}

async function behind(roundTripsMs: readonly number[]): Promise<Proxy[]> {
  const proxies = await Promise.all(
    fleet.nodes.slice(0, roundTripsMs.length).map(({ port }) => startProxy(port)),
  );
  proxies.forEach((proxy, index) => proxy.delay((roundTripsMs[index] ?? 0) / 2));
  onTestFinished(async () => {
    await Promise.all(proxies.map((proxy) => proxy.close()));
  });
  return proxies;
}

function lockerOn(urls: readonly string[]): Locker {
  const options = { nodeTimeoutMs: 2_000, clockWindowMs: 500, waitMs: 120_000 };
  const locker = createLocker({ ...options, mode: urls.length === 1 ? "single" : "quorum", nodes: urls });
  onTestFinished(() => locker.close());
  return locker;
}

/** Makes a client, which runs a body under a lock on `key`. */
type Kind = (urls: readonly string[], key: string) => (body: () => Promise<unknown>) => Promise<unknown>;

const lock: Kind = (urls, key) => {
  const locker = lockerOn(urls);
  return (body) => locker.using(key, body);
};
const reader: Kind = (urls, key) => {
  const locker = lockerOn(urls);
  return (body) => locker.using(key, { shared: true }, body);
};
const permit: Kind = (urls, key) => {
  const semaphore = lockerOn(urls).semaphore(key, { permits: 2 });
  return (body) => semaphore.using(body);
};
const redlock: Kind = (urls, key) => {
  const client = new Redlock(
    urls.map((url) => new Redis(url)),
    onNewServers(urls, { retryCount: -1 }),
  ).on("error", () => {});
  onTestFinished(() => client.quit());
  return (body) => client.using([key], 10_000, body);
};

test.each<[string, number[], Kind, Kind]>([
  ["a lock on one server", [80], lock, lock],
  ["a lock on three", [80, 80, 0], lock, lock],
  ["a lock on five", [120, 40, 120, 0, 80], lock, lock],
  ["a shared lock", [80, 80, 0], reader, lock],
  ["a permit", [80, 80, 0], permit, permit],
  ["a lock of holdfast/redlock", [80, 80, 0], redlock, redlock],
])("a distant client gets %s within a few turns", async (_, roundTripsMs, farKind, nearKind) => {
  await start(roundTripsMs.length);
  const key = "busy";
  const far = farKind(
    (await behind(roundTripsMs)).map(({ url }) => url),
    key,
  );
  const near = [1, 2, 3].map(() => nearKind(fleet.urls, key));
  await Promise.all([far, ...near].map((client) => client(() => sleep(0))));

  // A turn lasts one round trip through another proxy, so a slow machine slows it like the distant client.
  const clock = new Redis((await behind([40]))[0]?.url ?? "");
  onTestFinished(() => clock.disconnect());
  let [turns, isBusy] = [0, true];
  const loops = near.map(async (client) => {
    while (isBusy && turns < 10 * TURNS_MAX) await client(() => (turns++, clock.ping()));
  });
  await waitFor(async () => turns > 3, { what: "the near clients take turns" });
  const overtaken = [];
  for (let call = 0; call < 2; call++) {
    const before = turns;
    overtaken.push(await far(async () => turns - before));
  }
  isBusy = false;
  await Promise.all(loops);
  expect(Math.max(...(overtaken as number[]))).toBeLessThan(nearKind === permit ? 3 * TURNS_MAX : TURNS_MAX);
});

test("W2: a hung waiter loses its turn, and gets the lock when it goes on", async () => {
  await start(1);
  const [proxy] = await behind([80]);
  const [near, far] = [lockerOn(fleet.urls), lockerOn([proxy?.url ?? ""])];
  const lease = await near.acquire("hung", { autoExtend: true });
  const waiting = far.acquire("hung");
  await untilWaitedFor(lease);
  proxy?.hold();
  await lease.release();
  // The key may be kept for the waiter, which doesn't make that its holder.
  expect(await near.inspect("hung")).toMatchObject({ state: "free", holder: undefined });
  expect(await near.whenFree("hung", { waitMs: 0 })).toBe(true);
  await near.using("hung", () => {});
  expect(await fleet.nodes[0]?.cli("GET", "hung")).toBeNull();
  expect(await near.using("hung", (again) => again.extend().then(() => again.waiters))).toBe(0);
  proxy?.flush();
  await (await waiting).release();
});

test("the stranger of chaos takes a key that goes from one reservation to the next, but no holder's lock", async () => {
  await start(1);
  const [node, urls] = [fleet.nodes[0]!, (await behind([60])).map(({ url }) => url)];
  const stop = new AbortController();
  const seenByHolders: unknown[] = [];
  const work = async () => (await sleep(20), seenByHolders.push(await node.cli("GET", "a")));
  const clients = [1, 2, 3, 4].map(async () => {
    const locker = lockerOn(urls);
    while (!stop.signal.aborted) await locker.using("a", { signal: stop.signal }, work).catch(() => {});
  });
  await waitFor(() => seenByHolders.length >= 8, { what: "the clients take turns" });
  const stranger = keepKeys(node, () => ["a"], stop.signal);
  const last = seenByHolders.length + TURNS_MAX;
  await waitFor(async () => seenByHolders.length >= last || (await node.cli("GET", "a")) === "a-stranger", {
    what: "the stranger has the key, or has missed every turn",
  });
  stop.abort();
  await Promise.all([stranger, ...clients]);
  expect(seenByHolders.length).toBeLessThan(last);
  expect(seenByHolders).not.toContain("a-stranger");
});
