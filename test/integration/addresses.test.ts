/** Ordinary addresses work with every client library, or the message names the cause. */
import { once } from "node:events";
import { type AddressInfo, connect, type Server, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";

import { Redis } from "ioredis";
import { Redis as Redis5 } from "ioredis5";
import { Redis as Valkey } from "iovalkey";
import { createClient as createClient6 } from "redis";
import { createClient } from "redis5";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";

import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import {
  nodeRedis,
  type NodeRedisClient,
  nodeRedisSentinel,
} from "../../src/integrations/clients/node-redis.ts";
import { createLocker, type Locker, type NodeInput } from "../../src/index.ts";
import { clientTls, serverTls } from "../harness/certificates.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { initialize, startFleet } from "../harness/fleet.ts";
import { type Cluster, configure, type ServerNode, waitFor, waitForValue } from "../harness/index.ts";
import { type Sentinel, startSentinel } from "../harness/sentinel.ts";
import { skipFor, withoutLoopbackRange } from "../harness/system.ts";
import { startRewritingProxy } from "../harness/rewriting-proxy.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";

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
  test("sends the host name as the TLS server name", async () => {
    const { port, names } = await tlsProxy(server.port);
    expect(await locks(node("localhost", port))).toBe("locked");
    expect([...names]).toEqual(["localhost"]);
  });

  test("sends no IP address as the TLS server name, and keeps a configured servername", async () => {
    const { port, names } = await tlsProxy(server.port);
    await locks(node("127.0.0.1", port));
    await locks(node("localhost", port, { servername: "own", checkServerIdentity: () => undefined }));
    expect([...names]).toEqual([false, "own"]);
  });

  test("accepts a cluster node that is announced by IP if its certificate is for the seed's host name", async () => {
    skipFor(withoutLoopbackRange);
    await using sharded = await startRedisCluster({ masters: 1, replicas: 0 });
    const [primary] = sharded.nodes as [ServerNode];
    const [seed, announced] = [await tlsProxy(primary.port), await tlsProxy(primary.port, "127.0.0.2")];
    await configure(primary, { "cluster-announce-ip": "127.0.0.2", "cluster-announce-port": announced.port });
    const isAnnounced = async () =>
      String(await primary.cli("CLUSTER", "SLOTS")).includes(`127.0.0.2,${announced.port}`);
    await waitFor(isAnnounced, { what: "the cluster announces the proxy" });
    await using locker = createLocker({
      mode: "cluster",
      nodes: [node("localhost", seed.port)],
      restartGuard: "trust",
    });
    expect(await locker.using("k", () => "locked")).toBe("locked");
    expect([...announced.names]).toEqual(["localhost"]);
  });
});

describe("TLS through a Sentinel that announces an IP address", () => {
  let sentinel: Sentinel;
  beforeAll(async () => void (sentinel = await startSentinel("locks", server, 60_000)));
  afterAll(() => sentinel.stop());

  const options = (port: number, natMap: object) => ({
    name: "locks",
    sentinels: [{ host: "localhost", port }],
    tls,
    sentinelTLS: tls,
    enableTLSForSentinelMode: true,
    lazyConnect: true,
    natMap: natMap as never,
  });
  const secure = { socket: { tls: true, ...tls } };

  test.each<[string, (port: number, map: object) => NodeInput]>([
    ["options", options],
    ["iovalkey", (port, map) => iovalkey(new Valkey(options(port, map)))],
    [
      "node-redis",
      (port, nodeAddressMap) =>
        nodeRedisSentinel(
          {
            name: "locks",
            sentinelRootNodes: [{ host: "localhost", port }],
            nodeClientOptions: secure,
            sentinelClientOptions: secure,
            nodeAddressMap,
          },
          createClient6,
        ),
    ],
  ])("sends the Sentinel's host name as the TLS server name to the primary, with %s", async (_, node) => {
    skipFor(withoutLoopbackRange);
    const [first, second] = [await tlsProxy(sentinel.port), await tlsProxy(server.port, "127.0.0.2")];
    const map = { [`127.0.0.1:${server.port}`]: { host: "127.0.0.2", port: second.port } };
    expect(await locks(node(first.port, map))).toBe("locked");
    expect([...first.names, ...second.names]).toEqual(["localhost", "localhost"]);
  });
});

test.each(["rediss", "valkeys"])("%s:// enables TLS", async (scheme) => {
  const { port } = await tlsProxy(server.port);
  // A URL can't name the authority that signed the server's certificate.
  const error = await failure(lockerOn(`${scheme}://localhost:${port}`).acquire("k", { waitMs: 300 }));
  expect(error.message).toContain("certificate");
});

test("treats valkey:// URLs like redis:// URLs", async () => {
  const locker = lockerOn(`valkey://127.0.0.1:${server.port}/3`);
  await initialize(locker, { force: true }); // Each database has its own marker.
  await using _lease = await locker.acquire("both");
  expect(await lockerOn(`redis://127.0.0.1:${server.port}/3`).tryAcquire("both")).toBeUndefined();
});

test("locks through an ioredis client whose himportFieldsets the server doesn't support", async () => {
  const himportFieldsets = [{ name: "orders", fields: ["id"] }];
  expect(
    await locks(new Redis({ port: server.port, host: "127.0.0.1", lazyConnect: true, himportFieldsets })),
  ).toBe("locked");
});

test("no connection takes part in the handoffs that an ioredis client asks for", async () => {
  const maintNotifications = "enabled";
  const client = new Redis({ port: server.port, host: "127.0.0.1", lazyConnect: true, maintNotifications });
  using duplicate = vi.spyOn(client, "duplicate");
  expect(await locks(client)).toBe("locked");
  const used = duplicate.mock.results.map(({ value }) => (value as Redis).options.maintNotifications);
  expect(new Set(used)).toEqual(new Set(["disabled"]));
});

test("sends no HELLO with early node-redis 5 versions that ignore emitInvalidate", async () => {
  const client = createClient({ url: server.url });
  const duplicate = (overrides?: object) => client.duplicate({ ...overrides, emitInvalidate: false });
  const early = Object.assign(Object.create(client) as NodeRedisClient, { duplicate });
  expect(await locks(nodeRedis(early))).toBe("locked");
});

describe("a proxy that cannot run the scripts", () => {
  async function messageAfter(said: string): Promise<string> {
    const proxy = await startRewritingProxy(server.url, (command) =>
      /^(eval|evalsha|script)$/i.test(command[0] ?? "")
        ? ["EVAL", "return {err = ARGV[1]}", "0", said]
        : command,
    );
    cleanUp(() => proxy.stop());
    const locker = lockerOn(proxy.url);
    const quote = async () => {
      const { message } = await failure(locker.acquire("k", { waitMs: 0 }));
      return message.includes(said.slice(4, 24)) ? message : undefined;
    };
    return waitForValue(quote, { what: "the error quotes the reply" });
  }

  test.each([
    "ERR unsupported command 'script'",
    "ERR unknown command 'evalsha', with args beginning with: ",
    "ERR handle request, command 'TIME' is not allowed",
    "ERR command not supported",
  ])("the error suggests an incompatible proxy for the reply %j", async (said) =>
    expect(await messageAfter(said)).toContain("a proxy"),
  );

  test("doesn't blame a proxy for an OOM error", async () => {
    expect(await messageAfter("OOM command not allowed when used memory > 'maxmemory'.")).not.toContain(
      "proxy",
    );
  });
});
