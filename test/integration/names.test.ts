/** No combination of prefix and key can collide with the library's own keys. */
import { Redis } from "ioredis";
import { createClient } from "redis";
import { expect, test, vi } from "vitest";

import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import {
  ConfigError,
  createLocker,
  type Locker,
  type QuorumOptions,
  type SingleOptions,
} from "../../src/index.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { Redlock } from "../../src/integrations/redlock/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { initialize } from "../harness/fleet.ts";
import { PATIENT } from "../harness/patient.ts";
import { untilWaitedFor } from "../harness/modes.ts";
import { releaseToWaiter } from "../harness/notices.ts";
import { ownKeyNames, prefixAndKeyOf } from "../harness/own-keys.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

type Node = QuorumOptions["nodes"][number];

async function server(): Promise<ServerNode> {
  const [node] = (await servers(1)).nodes;
  if (node === undefined) throw new Error("no server");
  await using operator = lockerOn(node.url);
  await initialize(operator);
  return node;
}

function lockerOn(node: Node, more: Partial<SingleOptions> = {}): Locker {
  const locker = createLocker({ mode: "single", nodes: [node], ...PATIENT, ...more });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

function clientOf(port: number, keyPrefix: string): Redis {
  const client = new Redis({ port, host: "127.0.0.1", keyPrefix });
  cleanUp(() => client.disconnect());
  return client;
}

test.each<[string, (port: number, keyPrefix: string) => Node]>([
  ["ioredis options", (port, keyPrefix) => ({ host: "127.0.0.1", port, keyPrefix })],
  ["an ioredis client", clientOf],
  ["a URL", (port, keyPrefix) => `redis://127.0.0.1:${port}?keyPrefix=${encodeURIComponent(keyPrefix)}`],
  [
    "an adapter",
    (port, keyPrefix) => ({ ...nodeRedis(createClient({ url: `redis://127.0.0.1:${port}` })), keyPrefix }),
  ],
])("a keyPrefix from %s applies to locks and to the check for reserved names", async (_, nodeOf) => {
  const node = await server();
  for (const name of await ownKeyNames()) {
    const [prefix, key] = prefixAndKeyOf(name);
    const prefixed = lockerOn(nodeOf(node.port, prefix));
    const error = await failure(prefixed.acquire(key));
    expect(error).toBeInstanceOf(ConfigError);
    expect(error.message).toContain(`got "${key}", which is "${name}" on the nodes`);
    expect(() => prefixed.lock(key)).toThrow(ConfigError);
  }
  // Only a client without the prefix has declared the server new.
  const lease = await lockerOn(nodeOf(node.port, "holdfast:")).acquire(["orders", "{orders}"]);
  expect(await node.cli("MGET", "holdfast:orders", "holdfast:{orders}")).toEqual([
    lease.holder,
    lease.holder,
  ]);
  await lease.extend();
  expect(await lease.release()).toMatchObject({ outcome: "released" });
});

test("URL query options can't re-enable ioredis's offline queue or resending of commands", async () => {
  const node = await server();
  const query = "enableOfflineQueue=true&autoResendUnfulfilledCommands=true&maxRetriesPerRequest=9&db=2";
  const dials = vi.spyOn(Redis.prototype, "connect");
  cleanUp(() => dials.mockRestore());
  const locker = lockerOn(`${node.url}?${query}`, { nodeTimeoutMs: 250, restartGuard: "trust" });
  await locker.ready();
  // A restart also empties the script cache, so a resent request would leave no trace on the server.
  const clients = dials.mock.contexts as Redis[];
  const off = { enableOfflineQueue: false, autoResendUnfulfilledCommands: false, maxRetriesPerRequest: 0 };
  expect(clients.at(-1)?.options).toMatchObject(off);
  node.pause();
  await failure(locker.acquire("late", { waitMs: 0 }));
  await node.restartEmpty();
  await locker.acquire("now", { waitMs: 60_000 });
  expect(await node.cli("DBSIZE")).toBe(0);
  const inDatabase2 = (key: string) =>
    node.connected(async (redis) => (await redis.select(2), redis.exists(key)));
  expect([await inDatabase2("now"), await inDatabase2("late")]).toEqual([1, 0]);
});

test("x, {x} and other keys with that hash tag have separate queues", async () => {
  const node = await server();
  const [holder, waiter] = [lockerOn(node.url), lockerOn(node.url)];
  const keys = ["x", "{x}", "{x}:a", "b{x}"];
  const leases = await Promise.all(keys.map((key) => holder.acquire(key)));
  for (const lease of leases) {
    const waiting = waiter.acquire(lease.key, { waitMs: Infinity });
    await untilWaitedFor(lease);
    const others = leases.filter((other) => other !== lease && other.isHeld());
    await Promise.all(others.map((other) => other.extend()));
    expect(others.filter(({ waiters }) => waiters > 0)).toEqual([]);
    await (await releaseToWaiter(lease, waiter, waiting)).release();
  }
});

test("holdfast/redlock rejects keys that its client's prefix turns into reserved names", async () => {
  const node = await server();
  const redlockWith = (keyPrefix: string) => {
    const made = new Redlock([clientOf(node.port, keyPrefix)]);
    cleanUp(() => made.quit());
    return made;
  };
  for (const [prefix, key] of (await ownKeyNames()).map(prefixAndKeyOf)) {
    const prefixed = redlockWith(prefix);
    expect(await failure(prefixed.acquire([key], 1_000))).toBeInstanceOf(ConfigError);
    expect(await failure(prefixed.using([key], 1_000, () => Promise.resolve()))).toBeInstanceOf(ConfigError);
  }
  const redlock = redlockWith("holdfast:");
  const lock = await redlock.acquire(["orders"], 1_000);
  expect(await node.cli("GET", "holdfast:orders")).toBe(lock.value);
  await lock.release();
});
