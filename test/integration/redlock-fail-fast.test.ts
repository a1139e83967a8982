/** `holdfast/redlock` waits for no server whose client is set to queue nothing, as redlock doesn't. */
import { once } from "node:events";
import { createRequire } from "node:module";

import { Cluster, Redis } from "ioredis5";
import { expect, test } from "vitest";

import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import Redlock, { ExecutionError } from "../../src/integrations/redlock/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { fleetsFor, startServers, untilAllGrant } from "../harness/fleet.ts";

const require = createRequire(import.meta.url);
const { default: Redlock5 } = require("redlock") as { default: typeof Redlock };
const nodeRedis3 = require("redis3") as {
  createClient(options: object): Redis & { end(flush: boolean): void };
};

const cleanUp = afterEachTest();
const servers = fleetsFor(cleanUp);

const HOUR = 3_600_000;
const NO_QUEUE = { enableOfflineQueue: false };
/** No lease ends by itself during a test. */
const PATIENT = { retryCount: 0, holdfast: { maxTtlMs: HOUR } };
const DID_NOT_WAIT = {
  name: "ExecutionError",
  cause: { message: expect.stringContaining("queues no commands") },
};

function clientOf({ port }: ServerNode, options: object): Redis {
  const client = new Redis({ host: "127.0.0.1", port, ...options }).on("error", () => {});
  cleanUp(() => client.disconnect());
  return client;
}

async function connected(nodes: readonly ServerNode[], options: object): Promise<Redis[]> {
  const clients = nodes.map((node) => clientOf(node, options));
  await Promise.all(clients.map((client) => once(client, "ready")));
  return clients;
}

async function kill(node: ServerNode | undefined, client: Redis | undefined): Promise<void> {
  await Promise.all([new Promise((resolve) => client?.once("close", resolve)), node?.kill()]);
}

test.each([
  [NO_QUEUE, 1, 0],
  [{ maxRetriesPerRequest: 0 }, 1, 0],
  [NO_QUEUE, 1, 2],
  [NO_QUEUE, 3, 0],
])(
  "with %j, %i servers and %i retries, each call fails without a quorum, as in redlock",
  async (options, size, retryCount) => {
    const { nodes } = await servers(size);
    const clients = await connected(nodes, options);
    const callsOf = async (redlock: Redlock, name: string) => {
      await untilAllGrant(redlock);
      const lock = await redlock.acquire([name], HOUR);
      return [
        () => redlock.acquire(["a"], HOUR),
        () => redlock.using(["b"], HOUR, () => expect.unreachable()),
        () => lock.extend(HOUR),
        () => lock.release(),
      ];
    };
    const ours = await callsOf(new Redlock(clients, { ...PATIENT, retryCount }), "ours");
    const theirs = await callsOf(new Redlock5(clients, { retryCount }), "theirs");
    for (let index = 0; index < size / 2; index++) await kill(nodes[index], clients[index]);
    for (const call of theirs) await expect(call()).rejects.toMatchObject({ name: "ExecutionError" });
    for (const call of ours.slice(0, -1)) await expect(call()).rejects.toMatchObject(DID_NOT_WAIT);
    await expect(ours.at(-1)?.()).rejects.toThrow(ExecutionError);
  },
);

test("a minority that is offline fails no call", async () => {
  const { nodes } = await servers(3);
  const clients = await connected(nodes, NO_QUEUE);
  const redlock = new Redlock(clients, { retryCount: 0 });
  await kill(nodes[0], clients[0]);
  await nodes[1]?.cli("CLIENT", "PAUSE", 300);
  await expect(redlock.acquire(["a"], HOUR)).resolves.toBeDefined();
});

test("a first call fails while the server is down, and a default client's waits for it", async () => {
  const [node] = (await servers(1)).nodes as [ServerNode];
  await node.kill();
  const trusting = { retryCount: 0, holdfast: { restartGuard: "trust", maxTtlMs: HOUR } } as const;
  const waiting = new Redlock([clientOf(node, {})], trusting).acquire(["a"], HOUR);
  const old = nodeRedis3.createClient({ port: node.port, enable_offline_queue: false }).on("error", () => {});
  cleanUp(() => old.end(false));
  for (const client of [clientOf(node, NO_QUEUE), old]) {
    const redlock = new Redlock([client], trusting);
    await expect(redlock.acquire(["b"], HOUR)).rejects.toMatchObject(DID_NOT_WAIT);
  }
  await node.start();
  await expect(waiting).resolves.toBeDefined();
});

test("a call waits for a first connection, and through the quarantine of a restarted server", async () => {
  const [node] = (await servers(1)).nodes as [ServerNode];
  const client = clientOf(node, { ...NO_QUEUE, retryStrategy: () => 10 });
  const redlock = new Redlock([client], { retryCount: 0, holdfast: { maxTtlMs: 3_000 } });
  await (await redlock.acquire(["a"], 2_000)).release();
  await kill(node, client);
  await expect(redlock.acquire(["a"], 2_000)).rejects.toMatchObject(DID_NOT_WAIT);
  await Promise.all([new Promise((resolve) => client.once("ready", resolve)), node.start()]);
  await expect(redlock.acquire(["b"], 2_000)).resolves.toBeDefined();
});

test("an outage in a routine is left to its lease", async () => {
  const [node] = (await servers(1)).nodes as [ServerNode];
  const [client] = (await connected([node], NO_QUEUE)) as [Redis];
  const redlock = new Redlock([client], PATIENT);
  const wasAborted = await redlock.using(["a"], HOUR, async (signal) => {
    await kill(node, client);
    await expect(redlock.acquire(["b"], HOUR)).rejects.toMatchObject(DID_NOT_WAIT);
    return signal.aborted;
  });
  expect(wasAborted).toBe(false);
});

test("a Cluster client fails without the primary of its key, also in a first call", async () => {
  const cluster = await startServers("cluster", 3);
  cleanUp(() => cluster.stop());
  const facade = () => {
    const client = new Cluster([...cluster.urls], NO_QUEUE).on("error", () => {});
    cleanUp(() => client.disconnect());
    return new Redlock([client], { retryCount: 0 });
  };
  const redlock = facade();
  await redlock.acquire(["{a}1"], 5_000);
  const counts = await Promise.all(cluster.nodes.map((node) => node.cli("KEYS", "{a}1")));
  await cluster.nodes[counts.findIndex((keys) => String(keys) !== "")]?.kill();
  await expect(redlock.acquire(["{a}2"], 5_000)).rejects.toMatchObject(DID_NOT_WAIT);
  await expect(facade().acquire(["{a}2"], 5_000)).rejects.toMatchObject(DID_NOT_WAIT);
  await Promise.all(cluster.nodes.map((node) => node.kill()));
  await expect(facade().acquire(["{a}2"], 5_000)).rejects.toMatchObject(DID_NOT_WAIT);
});
