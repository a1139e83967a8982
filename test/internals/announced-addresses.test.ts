/** What a cluster derives from its seed for an address that it announces. */
import { once } from "node:events";
import { type AddressInfo, connect, type Server, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";

import { type RedisOptions } from "ioredis";
import { Redis as Redis5 } from "ioredis5";
import { Redis as Valkey } from "iovalkey";
import { createClient } from "redis5";
import { afterAll, beforeAll, describe, expect, test } from "vitest";

import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { createLocker, type Locker, type NodeInput } from "../../src/index.ts";
import { optionsIn } from "../../src/redis/ioredis/ioredis-dialler.ts";
import { atAddress } from "../../src/redis/address/other-address.ts";
import { withServerName } from "../../src/redis/address/server-name.ts";
import { clientTls, serverTls } from "../harness/certificates.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { startFleet } from "../harness/fleet.ts";
import type { Cluster, ServerNode } from "../harness/index.ts";
import { skipFor, withoutLoopbackRange } from "../harness/system.ts";

const cleanUp = afterEachTest();
const tls = { ca: clientTls().ca };
let cluster: Cluster;
let server: ServerNode;

beforeAll(async () => {
  // Redis 5 has no HELLO.
  cluster = await startFleet(1, { args: ["--rename-command", "HELLO", ""] });
  server = cluster.nodes[0] as ServerNode;
});
afterAll(() => cluster.stop());

function lockerOn(node: NodeInput): Locker {
  const locker = createLocker({ mode: "single", nodes: [node] });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

const locks = (node: NodeInput) => lockerOn(node).using("k", () => "locked");

/** What a cluster derives from an ioredis client lacks the fields by which `createLocker` knows a client. */
function announced(seed: NodeInput, address: { host: string; port: number }): NodeInput {
  const node = atAddress(seed, address);
  const isClient = typeof node === "object" && "duplicate" in node;
  return isClient ? Object.assign(node, { status: "wait", sendCommand: () => {} }) : node;
}

async function listening(proxy: Server, host = "127.0.0.1"): Promise<number> {
  proxy.on("connection", (socket: Socket) => cleanUp(() => void socket.destroy()));
  cleanUp(() => void proxy.close());
  await once(proxy.listen(0, host), "listening");
  return (proxy.address() as AddressInfo).port;
}

/** Ends TLS in front of `target`, and collects the server names that clients send. */
async function tlsProxy(target: number, host?: string): Promise<{ port: number; names: Set<unknown> }> {
  const names = new Set<unknown>();
  const proxy = createTlsServer(serverTls(), (client) => {
    names.add(client.servername);
    const behind = connect(target, "127.0.0.1").on("error", () => {});
    client.on("error", () => {}).on("close", () => behind.destroy());
    client.pipe(behind).pipe(client);
  });
  return { port: await listening(proxy, host), names };
}

describe.each<[string, (host: string, port: number, more?: object) => NodeInput]>([
  ["options", (host, port, more) => ({ host, port, tls: { ...tls, ...more } })],
  [
    "ioredis 5",
    (host, port, more) => new Redis5({ host, port, tls: { ...tls, ...more }, lazyConnect: true }),
  ],
  [
    "iovalkey",
    (host, port, more) => iovalkey(new Valkey({ host, port, tls: { ...tls, ...more }, lazyConnect: true })),
  ],
  [
    "node-redis 5",
    (host, port, more) =>
      nodeRedis(createClient({ url: `rediss://${host}:${port}`, socket: { tls: true, ...tls, ...more } })),
  ],
])("TLS with %s", (_, node) => {
  test.each([
    ["the seed's host name", "localhost", "127.0.0.2"],
    ["its IP address", "seed.invalid", "127.0.0.1"],
  ])(
    "accepts a cluster node that is announced by IP if its certificate is for %s",
    async (_for, seed, host) => {
      skipFor(withoutLoopbackRange);
      const { port, names } = await tlsProxy(server.port, host);
      const first = atAddress(node(seed, 1), { host: "127.0.0.3", port: 1 });
      expect(await locks(announced(first, { host, port }))).toBe("locked");
      expect([...names]).toEqual([seed]);
    },
  );

  test("rejects a certificate that matches neither the seed's host name nor the announced IP", async () => {
    skipFor(withoutLoopbackRange);
    const { port } = await tlsProxy(server.port, "127.0.0.2");
    const error = await failure(locks(announced(node("seed.invalid", 1), { host: "127.0.0.2", port })));
    expect(error.message).toContain("does not match certificate's altnames");
  });
});

test.each(["rediss", "valkeys"])(
  "%s:// enables TLS, and keeps the host name as server name for discovered addresses",
  (scheme) => {
    const url = `${scheme}://user:p#w@locks.invalid:7000/2`;
    const expected = { username: "user", password: "p#w", db: 2, tls: { servername: "locks.invalid" } };
    expect(optionsIn(url).tls).toBeTruthy();
    const dialled = (options: RedisOptions) => ({ ...options, ...withServerName(options) });
    expect(dialled(optionsIn(url))).toMatchObject({ ...expected, host: "locks.invalid", port: 7000 });
    const other = atAddress(url, { host: "127.0.0.2", port: 7001 }) as RedisOptions;
    expect(dialled(other)).toMatchObject({ ...expected, host: "127.0.0.2", port: 7001 });
  },
);
