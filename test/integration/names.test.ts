/** No combination of prefix and key can collide with the library's own keys. */
import { Redis } from "ioredis";
import { createClient } from "redis";
import { expect, test, vi } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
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
import { LISTS_KEY } from "../../src/redis/mandate/record.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { initialize } from "../harness/fleet.ts";
import { PATIENT } from "../harness/patient.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
const PREFIX = "holdfast:";

type Node = QuorumOptions["nodes"][number];

async function server(): Promise<ServerNode> {
  const [node] = (await servers(1)).nodes;
  if (node === undefined) throw new Error("no server");
  await using operator = lockerOn(node.url);
  await initialize(operator);
  return node;
}

/** Without the lists of nodes, which a locker writes beside its calls. */
async function namesOn(node: ServerNode): Promise<string[]> {
  return ((await node.cli("KEYS", "*")) as string[]).filter((name) => name !== LISTS_KEY).sort();
}

function lockerOn(node: Node, more: Partial<SingleOptions> = {}): Locker {
  const locker = createLocker({ mode: "single", nodes: [node], ...PATIENT, ...more });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

function clientOf(port: number): Redis {
  const client = new Redis({ port, host: "127.0.0.1", keyPrefix: PREFIX });
  cleanUp(() => client.disconnect());
  return client;
}

test.each<[string, (port: number) => Node]>([
  ["ioredis options", (port) => ({ host: "127.0.0.1", port, keyPrefix: PREFIX })],
  ["an ioredis client", clientOf],
  ["a URL", (port) => `redis://127.0.0.1:${port}?keyPrefix=${PREFIX}`],
  [
    "an adapter",
    (port) => ({ ...nodeRedis(createClient({ url: `redis://127.0.0.1:${port}` })), keyPrefix: PREFIX }),
  ],
])("a keyPrefix from %s applies to locks and to the check for reserved names", async (_, nodeOf) => {
  const node = await server();
  const locker = lockerOn(nodeOf(node.port));
  for (const key of ["node", "waiting", "key:{x}", "x:fence"]) {
    const error = await failure(locker.acquire(key));
    expect(error).toBeInstanceOf(ConfigError);
    expect(error.message).toContain(`got "${key}", which is "holdfast:${key}" on the nodes`);
    expect(() => locker.lock(key)).toThrow(ConfigError);
  }
  const lease = await locker.acquire(["orders", "{orders}"]);
  expect(await node.cli("GET", "holdfast:orders")).toBe(lease.holder);
  expect(await namesOn(node)).toEqual([
    "holdfast:node",
    "holdfast:node:{records}",
    "holdfast:orders",
    "holdfast:{orders}",
    "holdfast:{orders}:fence",
    "{holdfast:orders}:fence",
  ]);
  expect(await node.cli("TYPE", "holdfast:node")).toBe("string");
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

test("x and {x} get separate fence and queue keys, and other key names are unchanged", async () => {
  const node = await server();
  const [holder, waiter] = [lockerOn(node.url), lockerOn(node.url)];
  const keys = ["x", "{x}", "{x}:a", "b{x}"];
  const leases = await Promise.all(keys.map((key) => holder.acquire(key, { autoExtend: true })));
  const waiting = keys.map((key) => waiter.acquire(key, { waitMs: 60_000 }));
  const lines = async () => (await namesOn(node)).filter((name) => name.endsWith(":line")).length;
  await waitFor(async () => (await lines()) === keys.length, { what: "each has its line" });
  const plain = ["b{x}", "b{x}:fence", "b{x}:line", "x", "{x}:fence", "{x}:line"];
  const braced = ["{x}", "holdfast:key:{x}:fence", "holdfast:key:{x}:line"];
  const tagged = ["{x}:a", "{x}:a:fence", "{x}:a:line"];
  const ours = ["holdfast:node", "holdfast:node:{records}", "holdfast:waiting"];
  expect(await namesOn(node)).toEqual([...plain, ...braced, ...tagged, ...ours].sort());
  await Promise.all(leases.map((lease) => lease.release()));
  for (const lease of await Promise.all(waiting)) await lease.release();
});

test("holdfast/redlock rejects keys that its client's prefix turns into reserved names", async () => {
  const node = await server();
  const redlock = new Redlock([clientOf(node.port)]);
  cleanUp(() => redlock.quit());
  expect(await failure(redlock.acquire(["node"], 1_000))).toBeInstanceOf(ConfigError);
  expect(await failure(redlock.using(["waiting"], 1_000, () => Promise.resolve()))).toBeInstanceOf(
    ConfigError,
  );
  const lock = await redlock.acquire(["orders"], 1_000);
  expect(await node.cli("GET", "holdfast:orders")).toBe(lock.value);
  await lock.release();
});
