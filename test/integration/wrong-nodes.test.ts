/** Calls fail fast, with a specific message, on nodes that need an operator. They wait for nodes that may recover by themselves. */
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";

import { createClient as createClient6 } from "redis";
import { createClient } from "redis5";
import { Redis as Valkey } from "iovalkey";
import { describe, expect, test } from "vitest";

import {
  createLocker,
  type Locker,
  type LockerOptions,
  type NodeInput,
  QuorumUnreachableError,
} from "../../src/index.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { evictionPolicy } from "../../lab/chaos/servers/commands.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { clientTls, tlsArguments } from "../harness/certificates.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { failure, wordsOf } from "../harness/failure.ts";
import { fleetsFor, untilAllContacted } from "../harness/fleet.ts";
import { startSentinel } from "../harness/sentinel.ts";
import { PATIENT } from "../harness/patient.ts";

/** For tests that wait until a quarantine ends. */
const SHORT = { ttlMs: 1_500, quarantineTtlMs: 1_500, nodeTimeoutMs: 1_000 };
/** The guard uses a server that may evict, since it notices evictions. */
const TRUST = { restartGuard: "trust" } as const;

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
const fleets = fleetsFor(cleanUp);

function locker(nodes: readonly NodeInput[], more: Partial<LockerOptions> = {}): Locker {
  const mode = nodes.length === 1 ? "single" : "quorum";
  const made = createLocker({ mode, nodes, ...PATIENT, ...more } as LockerOptions);
  cleanUp(() => made.close({ withinMs: 0 }));
  return made;
}

async function admittedServer(): Promise<ServerNode> {
  return (await fleets(1)).nodes[0] as ServerNode;
}

async function oneServer(...args: string[]): Promise<ServerNode> {
  const [node] = (await servers(1, { args })).nodes;
  if (node === undefined) throw new Error("one server was asked for");
  return node;
}

/** Listens until the test ends, and resolves to the URL. */
async function listening(server: Server): Promise<string> {
  const sockets = new Set<Socket>();
  server.on("connection", (socket: Socket) => {
    sockets.add(socket);
    socket.on("error", () => {});
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  cleanUp(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return `redis://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A proxy that changes only the version in INFO. */
function posingAs(node: ServerNode, version: string): Promise<string> {
  return listening(
    createServer((client) => {
      const server = connect(node.port, "127.0.0.1");
      client.pipe(server);
      server.on("error", () => client.destroy());
      client.on("close", () => server.destroy());
      server.on("data", (bytes) => {
        const text = bytes.toString("latin1").replaceAll(/redis_version:[\d.]+/g, (found) => {
          return `redis_version:${version}`.padEnd(found.length, "0").slice(0, found.length);
        });
        client.write(Buffer.from(text, "latin1"));
      });
    }),
  );
}

async function passwordOn(node: ServerNode): Promise<ServerNode> {
  await node.cli("CONFIG", "SET", "requirepass", "right");
  return node;
}

const WRONG: Readonly<
  Record<string, readonly [make: () => Promise<NodeInput>, said: RegExp, options?: typeof TRUST]>
> = {
  "a server in cluster mode": [
    async () => (await oneServer("--cluster-enabled", "yes")).url,
    /it runs in cluster mode, .*: give mode: "cluster", or standalone servers/,
  ],
  "a Sentinel's port": [
    async () => {
      const sentinel = await startSentinel("locks", await oneServer());
      cleanUp(() => sentinel.stop());
      return `redis://127.0.0.1:${sentinel.port}`;
    },
    /it is a Sentinel, .*: give ioredis options with sentinels/,
  ],
  "an older server": [
    async () => posingAs(await oneServer(), "4.0.2"),
    /it is Redis 4\.0\.2\d*: Redis 5 or later is needed, or Valkey/,
  ],
  "an HTTP server": [
    async () => listening(createHttpServer((_, response) => response.end("hello"))),
    /something other than Redis answers/,
  ],
  "an SSH server": [
    async () => listening(createServer((socket) => socket.write("SSH-2.0-OpenSSH_9.7\r\n"))),
    /something other than Redis answers/,
  ],
  "a wrong password": [
    async () => (await passwordOn(await oneServer())).url.replace("//", "//:wrong@"),
    /WRONGPASS.*; check the username and the password/,
  ],
  "no password": [
    async () => (await passwordOn(await oneServer())).url,
    /NOAUTH.*; this server requires a password/,
  ],
  "a user without permission for scripts": [
    async () => {
      const node = await oneServer();
      await node.cli("ACL", "SETUSER", "lock", "on", ">pw", "~*", "&*", "+@all", "-@scripting");
      return node.url.replace("//", "//lock:pw@");
    },
    /NOPERM.*; grant this user the permissions that docs\/operations\.md lists/,
  ],
  "a user without permission for TIME": [
    async () => {
      const node = await oneServer();
      await node.cli("ACL", "SETUSER", "lock", "on", ">pw", "~*", "&*", "+@all", "-time");
      return node.url.replace("//", "//lock:pw@");
    },
    /NOPERM.*; grant this user the permissions/,
  ],
  "an untrusted certificate": [
    async () => {
      const port = await freePort();
      await oneServer(...tlsArguments(port));
      const { cert, key } = clientTls();
      return { host: "127.0.0.1", port, tls: { cert, key } };
    },
    /certificate.*; check the certificates/,
  ],
  "an eviction policy, under trust": [
    async () => {
      const node = await oneServer();
      await evictionPolicy(node, "allkeys-lru", 100_000_000);
      return node.url;
    },
    /maxmemory-policy is allkeys-lru/,
    TRUST,
  ],
  "a database that is not there": [
    async () => `${(await oneServer()).url}/99`,
    /DB index is out of range; this server has no such database/,
  ],
};

describe.each(Object.entries(WRONG))("a misconfigured node: %s", (_, [make, said, options]) => {
  // With Infinity, a call that waits at all times the test out.
  test("acquire(), ready() and using() fail fast on a misconfigured node, and say how to fix it", async () => {
    const wrong = locker([await make()], options);
    for (const error of [
      await failure(wrong.acquire("k", { waitMs: Infinity })),
      await failure(wrong.ready({ timeoutMs: Infinity })),
      await failure(wrong.using("k", { waitMs: Infinity }, () => "never")),
    ]) {
      expect(error).toBeInstanceOf(QuorumUnreachableError);
      expect(error.message).toMatch(said);
      expect(error.message).toMatch(/waiting will not help/);
      expect(error.nodes?.[0]?.detail).toMatch(said);
      expect(error.message).not.toMatch(/wrong@|:pw/);
    }
    expect(wrong.nodes()[0]?.state).not.toBe("admitted");
  });

  test("one misconfigured node of three doesn't prevent locking", async () => {
    const { urls } = await servers(2);
    const wrong = locker([...urls, await make()], options);
    await wrong.init();
    await wrong.ready();
    await using lease = await wrong.acquire("k");
    expect(lease.isHeld()).toBe(true);
  });
});

describe("misconfigured nodes with other client libraries", () => {
  const CLIENTS: Readonly<Record<string, (url: string) => NodeInput>> = {
    "node-redis 5": (url) => nodeRedis(createClient({ url })),
    "node-redis 6": (url) => nodeRedis(createClient6({ url })),
    iovalkey: (url) => {
      const client = new Valkey(url, { lazyConnect: true });
      cleanUp(() => client.disconnect());
      return iovalkey(client);
    },
  };
  const KINDS = [
    "a server in cluster mode",
    "an SSH server",
    "a wrong password",
    "no password",
    "a database that is not there",
  ];

  test.each(Object.keys(CLIENTS).flatMap((name) => KINDS.map((kind) => [name, kind] as const)))(
    "with %s, acquire fails fast and names the cause: %s",
    async (name, kind) => {
      const [make, said] = WRONG[kind] ?? [];
      const url = await make?.();
      const node = typeof url === "string" ? CLIENTS[name]?.(url) : undefined;
      const error = await failure(
        locker(node === undefined ? [] : [node]).acquire("k", { waitMs: Infinity }),
      );
      expect(error).toBeInstanceOf(QuorumUnreachableError);
      expect(error.message).toMatch(said ?? /never/);
    },
  );
});

describe("temporary faults", () => {
  test("with two of five nodes misconfigured, acquire still waits for a third that is temporarily down", async () => {
    const cluster = await servers(3);
    const wrong = await Promise.all([0, 1].map(async () => passwordOn(await oneServer())));
    const nodes = [...cluster.urls, ...wrong.map(({ url }) => url)];
    const patient = locker(nodes, { restartGuard: "trust" });
    await patient.ready();
    await cluster.nodes[0]?.kill();
    const waiting = patient.acquire("k", { waitMs: Infinity });
    await waitFor(() => patient.nodes()[0]?.state === "unreachable", { what: "the third is away" });
    await cluster.nodes[0]?.restart();
    expect((await waiting).isHeld()).toBe(true);
  });

  test("acquire waits for a demoted server to be promoted again", async () => {
    const node = await oneServer();
    const patient = locker([node.url], SHORT);
    await (await patient.acquire("k")).release();
    await node.cli("REPLICAOF", "127.0.0.1", await freePort());
    const waiting = patient.acquire("k", { waitMs: Infinity });
    await waitFor(() => patient.nodes()[0]?.state === "excluded", {
      what: "the demotion is seen",
    });
    await node.cli("REPLICAOF", "NO", "ONE");
    expect((await waiting).isHeld()).toBe(true);
  });

  test("acquire waits for servers to start and finish their quarantine", async () => {
    const cluster = await servers(3);
    await cluster.nodes[0]?.kill();
    await cluster.nodes[1]?.kill();
    const patient = locker(cluster.urls, SHORT);
    const [waiting, ready] = [
      patient.acquire("k", { waitMs: Infinity }),
      patient.ready({ timeoutMs: Infinity }),
    ];
    await waitFor(() => patient.nodes().filter(({ state }) => state === "unreachable").length === 2, {
      what: "two are away",
    });
    for (const node of cluster.nodes.slice(0, 2)) await node.restart();
    await ready;
    expect((await waiting).isHeld()).toBe(true);
  });

  test("under trust, an excluded server is readmitted once its eviction policy is fixed", async () => {
    const node = await oneServer();
    await evictionPolicy(node, "allkeys-lru", 100_000_000);
    const mended = locker([node.url], TRUST);
    await failure(mended.acquire("k", { waitMs: Infinity }));
    await evictionPolicy(node, "noeviction", 0);
    await waitFor(() => mended.nodes()[0]?.state === "admitted", {
      what: "it is met again",
    });
    expect((await mended.acquire("k")).isHeld()).toBe(true);
  });

  test("a later disconnect isn't reported with the error of an earlier failed login", async () => {
    const node = await admittedServer();
    await node.cli("ACL", "SETUSER", "lock", "on", ">old", "~*", "&*", "+@all");
    const states: string[] = [];
    const late = locker([node.url.replace("//", "//lock:new@")], {
      observer: (event) => event.type === "node" && states.push(event.detail),
    });
    expect((await failure(late.ready({ timeoutMs: Infinity }))).message).toContain("WRONGPASS");
    await node.cli("ACL", "SETUSER", "lock", ">new");
    await waitFor(() => late.nodes()[0]?.state === "admitted", { what: "it is met" });
    const before = states.length;
    await node.kill();
    await waitFor(() => states.length > before, { what: "the end is told" });
    expect(states[before]).toMatch(/the connection was closed|ECONNRESET|ECONNREFUSED/);
  });

  test("a call waits at a replica, as in a failover, and its error says what else to do", async () => {
    const node = await oneServer();
    await node.cli("REPLICAOF", "127.0.0.1", await freePort());
    const early = locker([node.url], SHORT);
    const waiting = early.acquire("k", { waitMs: Infinity });
    const { message } = await failure(early.acquire("other", { waitMs: 100 }));
    expect(message).toMatch(
      /has the role slave.*unless a failover is under way, give the address of the master/,
    );
    expect(message).not.toContain("waiting will not help");
    await node.cli("REPLICAOF", "NO", "ONE");
    await using lease = await waiting;
    expect(lease.isHeld()).toBe(true);
  });
});

describe("ready", () => {
  const dead = async () => `redis://127.0.0.1:${await freePort()}`;

  test("ready() rejects at its timeout with the state of every node", async () => {
    const cluster = await servers(2);
    const mine = locker([...cluster.urls, await dead()]);
    await waitFor(
      () =>
        mine
          .nodes()
          .map(({ state }) => state)
          .join() === "quarantined,quarantined,unreachable",
      { what: "all three are known" },
    );
    const error = await failure(mine.ready({ timeoutMs: 300 }));
    expect(error).toBeInstanceOf(QuorumUnreachableError);
    expect(error).toMatchObject({ code: "QUORUM_UNREACHABLE", quorum: 2 });
    expect(error.message).toMatch(
      /^the locker was not ready within 300 ms: 2 of 3 nodes must vote and 0 can:\n/,
    );
    expect(error.message.match(/in quarantine: may vote in \d+ ms/g)).toHaveLength(2);
    expect(error.message).toMatch(/not connected: connect ECONNREFUSED/);
    expect(error.nodes).toHaveLength(3);
  });

  test("ready() with AbortSignal.timeout() throws QuorumUnreachableError with the signal's reason as its cause", async () => {
    const mine = locker([await dead()]);
    await untilAllContacted(mine);
    const signal = AbortSignal.timeout(300);
    const error = await failure(mine.ready({ signal }));
    expect(error).toBeInstanceOf(QuorumUnreachableError);
    expect(error.message).toMatch(
      /^the locker was not ready before its signal timed out: .*\n.*ECONNREFUSED/,
    );
    expect(error.cause).toBe(signal.reason);
  });

  test("ready() rejects with the signal's reason when the caller aborts it", async () => {
    const reason = new Error("enough");
    const abort = new AbortController();
    const waiting = failure(locker([await dead()]).ready({ signal: abort.signal }));
    abort.abort(reason);
    expect(await waiting).toBe(reason);
    expect(await failure(locker([await dead()]).ready({ signal: abort.signal }))).toBe(reason);
  });

  test("by default, ready() waits for the quarantine of new nodes to end", async () => {
    const cluster = await servers(3);
    const mine = locker(cluster.urls, SHORT);
    await mine.ready();
    expect(mine.nodes().filter(({ state }) => state === "admitted").length).toBeGreaterThanOrEqual(2);
  });

  test("ready() times out if one shard is down, and rejects when the locker closes", async () => {
    const cluster = await fleets(1);
    const sharded = createLocker({
      mode: "single",
      shards: { a: cluster.urls, b: [await dead()] },
      ...PATIENT,
    });
    cleanUp(() => sharded.close({ withinMs: 0 }));
    await untilAllContacted(sharded);
    expect((await failure(sharded.ready({ timeoutMs: 300 }))).message).toContain("ECONNREFUSED");
    const waiting = failure(sharded.ready({ timeoutMs: Infinity }));
    await sharded.close();
    expect(await waiting).toMatchObject({ code: "LOCKER_CLOSED" });
  });

  test.each([
    [{ timeoutMs: -1 }, "timeoutMs must be a number of at least 0, got -1"],
    [{ timeoutMs: "5" }, 'timeoutMs must be a number of at least 0, got "5"'],
    [{ timeout: 5 }, 'unknown option "timeout"; valid names are timeoutMs, signal; did you mean timeoutMs?'],
    [{ signal: {} }, "signal must be an AbortSignal, got an object"],
  ])("ready() rejects the options %j", async (options, message) => {
    await using memory = createLocker({ mode: "memory" });
    expect(wordsOf(await failure(memory.ready(options as object)))).toBe(message);
  });
});

test("excludes an admitted node that refuses votes, quotes its error, and readmits it when it recovers", async () => {
  const node = await oneServer();
  await locker([node.url]).init();
  await node.cli("ACL", "SETUSER", "lock", "on", ">pw", "~*", "&*", "+@all");
  const made = locker([node.url.replace("//", "//lock:pw@")], { waitMs: 200 });
  await made.ready();
  expect(made.nodes()).toMatchObject([{ state: "admitted" }]);
  await node.cli("ACL", "SETUSER", "lock", "-@scripting");
  await failure(made.acquire("k"));
  expect(made.nodes()).toMatchObject([
    {
      state: "excluded",
      detail: expect.stringMatching(
        /^answers no request for a vote: NOPERM.*; grant this user the permissions/,
      ),
    },
  ]);
  expect((await failure(made.ready({ timeoutMs: 300 }))).message).toContain("NOPERM");
  await node.cli("ACL", "SETUSER", "lock", "+@scripting");
  // No lock is requested: the next handshake detects it.
  await made.ready();
  expect(made.nodes()).toMatchObject([{ state: "admitted" }]);
  await (await made.acquire("k")).release();
});
