/** A new locker needs one round trip to read a known server, and one for its vote. No test here depends on a time. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

import { Redis } from "ioredis";
import { Redis as Valkey } from "iovalkey";
import { createClient } from "redis";
import { describe, expect, test } from "vitest";

import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { createLocker, type Locker, type LockerOptions } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { type ServerNode, waitFor } from "../harness/index.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
/** No request times out, and no clock disagrees, on a busy machine. */
const PATIENT = { nodeTimeoutMs: 20_000, connectTimeoutMs: 20_000, clockWindowMs: 20_000, ttlMs: 600_000 };
const DB = 2;

function lockerOn(nodes: readonly unknown[], options: object = {}): Locker {
  const mode = nodes.length === 1 ? "single" : "quorum";
  const locker = createLocker({ mode, nodes, ...PATIENT, ...options } as LockerOptions);
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

function read(node: ServerNode, key: string, db = DB): Promise<string | null> {
  return node.connected(async (redis) => (await redis.select(db)) && redis.get(key));
}

/** Servers with the user `app`, on which an earlier locker has had a lock. */
async function knownServers(size: number): Promise<readonly ServerNode[]> {
  const { nodes } = await servers(size);
  for (const node of nodes) await node.cli("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all");
  const earlier = lockerOn(nodes.map(({ url }) => `${url}/${DB}`));
  await earlier.init();
  await earlier.using("earlier", () => {});
  await earlier.close();
  return nodes;
}

/**
 * A proxy that lets a connection have one batch of replies: it holds them until the server has answered all that the client sends
 * unprompted, and holds all later ones until `open`. Whatever reaches the server by then has therefore waited for one round trip at most.
 */
async function oneRoundTripTo(node: ServerNode): Promise<{ readonly url: string; open(): void }> {
  const opens: (() => void)[] = [];
  const sockets: Socket[] = [];
  const proxy = createServer((client) => {
    const server = connect(node.port, node.host);
    let held = "";
    let state: "first" | "later" | "open" = "first";
    const deliver = (next: typeof state): void => {
      client.write(held, "latin1");
      [held, state] = ["", next];
    };
    server.on("data", (bytes) => {
      held += bytes.toString("latin1");
      if (state === "open") deliver("open");
    });
    const deliverFirstBatch = async (): Promise<void> => {
      // The server answers in order, so a PING follows its replies to all that has arrived.
      for (let bytes = -1; bytes !== client.bytesRead + server.bytesRead; await node.cli("PING"))
        bytes = client.bytesRead + server.bytesRead;
      if (state === "first") deliver("later");
    };
    // The server may have been stopped.
    server.once("data", () => void deliverFirstBatch().catch(() => {}));
    opens.push(() => deliver("open"));
    client.pipe(server);
    for (const socket of [client, server]) sockets.push(socket.on("error", () => {}));
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  cleanUp(() => {
    for (const socket of sockets) socket.destroy();
    proxy.close();
  });
  const { port } = proxy.address() as AddressInfo;
  return { url: `redis://app:secret@127.0.0.1:${port}/${DB}`, open: () => opens.forEach((open) => open()) };
}

async function expectVoteAfterOneRoundTrip(
  nodes: readonly ServerNode[],
  inputOf: (url: string) => unknown,
  options?: object,
): Promise<void> {
  const proxies = await Promise.all(nodes.map(oneRoundTripTo));
  const inputs = proxies.map(({ url }) => inputOf(url));
  const acquired = lockerOn(inputs, options).acquire("first", { waitMs: 0 });
  const locks = () => Promise.all(nodes.map((node) => read(node, "first")));
  await waitFor(async () => (await locks()).filter(Boolean).length > nodes.length / 2, {
    what: "a majority has the lock",
  });
  for (const proxy of proxies) proxy.open();
  expect(await locks()).toContain((await acquired).holder);
}

const CLIENTS: Record<string, (url: string) => unknown> = {
  "a URL": (url) => url,
  ioredis: (url) => new Redis(url, { lazyConnect: true, connectionName: "app" }),
  "node-redis": (url) => nodeRedis(createClient({ url, name: "app" })),
  iovalkey: (url) => iovalkey(new Valkey(url, { lazyConnect: true })),
};

describe.each([1, 3])("on %i known servers", (size) => {
  test.each(["strict", "first-use", "trust"])(
    "a new locker's first acquire takes two round trips with restartGuard %s",
    async (guard) => {
      await expectVoteAfterOneRoundTrip(await knownServers(size), (url) => url, { restartGuard: guard });
    },
  );

  test("a new locker's first acquire takes two round trips even after SCRIPT FLUSH", async () => {
    const nodes = await knownServers(size);
    for (const node of nodes) await node.cli("SCRIPT", "FLUSH");
    await expectVoteAfterOneRoundTrip(nodes, (url) => url);
  });
});

describe.each(Object.entries(CLIENTS))("with %s", (_, inputOf) => {
  test("authenticating, selecting the database and naming the connection add no round trip", async () => {
    await expectVoteAfterOneRoundTrip(await knownServers(1), inputOf);
  });

  test.each([
    ["a wrong password", "app:wrong@", 0, /WRONGPASS/],
    ["a database that does not exist", "", 99, /DB index is out of range/],
  ])(
    "acquire with %s fails without writing anything as the default user or to database 0",
    async (_what, login, db, error) => {
      const [node] = (await knownServers(1)) as [ServerNode];
      const locker = lockerOn([inputOf(`redis://${login}${node.host}:${node.port}/${db}`)]);
      await expect(locker.acquire("first", { waitMs: 0 })).rejects.toThrow(error);
      expect(await node.cli("DBSIZE")).toBe(0);
    },
  );
});
