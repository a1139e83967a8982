/**
 * Failovers and refusals that leave the connection open, so the client must reconnect by itself. Uses real demotions, moving host
 * names and every client library. How soon it reconnects is in scripted/redial.test.ts.
 */
import { connect, createServer, type Socket } from "node:net";

import { Redis, type RedisOptions } from "ioredis";
import { Redis as Redis5 } from "ioredis5";
import { Redis as Valkey } from "iovalkey";
import { createClient } from "redis";
import { describe, expect, test } from "vitest";

import {
  createLocker,
  type HoldfastEvent,
  type Lease,
  type Locker,
  type NodeInput,
  type RedisNodeOptions,
  type SingleOptions,
} from "../../src/index.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { loadSlowly } from "../../lab/chaos/servers/commands.ts";
import { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { movingName } from "../harness/moving-name.ts";
import { replicates, startSentinel } from "../harness/sentinel.ts";
import { waiterChannels } from "../harness/waiters.ts";
import { skipFor, withoutLoopbackRange } from "../harness/system.ts";
import { PATIENT } from "../harness/patient.ts";
import { releaseToWaiter, untilRefusedToSubscribe } from "../harness/notices.ts";
import { fleetsFor, untilOnAllNodes } from "../harness/fleet.ts";

const cleanUp = afterEachTest();
const servers = fleetsFor(cleanUp);

/** For tests with a failover or a restart, whose quarantine would last as long as the TTL. */
const TRUST = { restartGuard: "trust" } as const;

function locker(node: NodeInput, more: Partial<SingleOptions> = {}): Locker {
  const made = createLocker({ mode: "single", nodes: [node], ...PATIENT, ...more });
  cleanUp(() => made.close({ withinMs: 0 }));
  return made;
}

async function server(): Promise<ServerNode> {
  const { nodes } = await servers(1);
  const [node] = nodes;
  if (node === undefined) throw new Error("one server was asked for");
  return node;
}

const usable = (made: Locker, waitMs = 60_000) => made.using("k", { waitMs }, () => "used");

/** Calls fail fast on a lasting fault, and keep failing until the next reconnect. */
async function usableSoon(made: Locker): Promise<void> {
  const isUsed = async () => (await usable(made, 0).catch(() => "refused")) === "used";
  await waitFor(isUsed, { what: "it is used" });
}

/** Releases the lease if one was acquired. */
async function acquired(waiting: Promise<Lease | undefined>): Promise<boolean> {
  const lease = await waiting;
  await lease?.release();
  return lease !== undefined;
}

/** A managed service's failover: two servers behind one name, on the same port. */
interface Site {
  readonly host: string;
  readonly port: number;
  readonly before: ServerNode;
  readonly after: ServerNode;
  /** The old master becomes a replica and keeps its connections. */
  readonly demote: () => Promise<void>;
  readonly moveName: () => void;
}

/** By default a primary waits 5 s for more replicas before it sends its data. */
const AT_ONCE = { args: ["--repl-diskless-sync-delay", "0"] };

async function site(): Promise<Site> {
  skipFor(withoutLoopbackRange);
  const port = await freePort();
  const [before, after] = ["127.0.0.1", "127.0.0.2"].map(
    (host) => new ServerNode(port, AT_ONCE, { host, enter: (program, args) => [program, [...args]] }),
  ) as [ServerNode, ServerNode];
  for (const each of [before, after]) {
    cleanUp(() => each.dispose());
    await each.start();
  }
  await after.cli("REPLICAOF", before.host, port);
  await waitFor(() => replicates(after, "master_link_status:up"), { what: "the replica follows" });
  const name = movingName("primary.test", before.host);
  cleanUp(() => name.forget());
  return {
    host: name.host,
    port,
    before,
    after,
    async demote() {
      await after.cli("REPLICAOF", "NO", "ONE");
      await before.cli("REPLICAOF", after.host, port);
    },
    moveName: () => name.moveTo(after.host),
  };
}

type Reached = (host: string, port: number) => NodeInput;

function disconnected<C extends { disconnect(): unknown }>(client: C): C {
  cleanUp(() => client.disconnect());
  return client;
}

const CLIENTS: Readonly<Record<string, Reached>> = {
  "a URL": (host, port) => `redis://${host}:${port}`,
  "ioredis options": (host, port) => ({ host, port }),
  "an ioredis client": (host, port) => disconnected(new Redis(port, host, { lazyConnect: true })),
  "an ioredis 5 client": (host, port) => disconnected(new Redis5(port, host, { lazyConnect: true })),
  "an iovalkey client": (host, port) => iovalkey(disconnected(new Valkey(port, host, { lazyConnect: true }))),
  "a node-redis client": (host, port) => nodeRedis(createClient({ socket: { host, port } })),
  "a node-redis client with a URL": (host, port) =>
    nodeRedis(createClient({ url: `redis://${host}:${port}` })),
};

describe.each(Object.entries(CLIENTS))("a host name that moves, given as %s", (_, reached) => {
  test("reconnects to the new primary when DNS moves and the old primary stays up as a replica", async () => {
    const { host, port, demote, moveName } = await site();
    const made = locker(reached(host, port), TRUST);
    expect(await usable(made)).toBe("used");
    await demote();
    await expect(usable(made, 1_000)).rejects.toThrow(/READONLY|not a master/);
    moveName();
    expect(await usable(made)).toBe("used");
  });

  test("a waiter resubscribes on the new primary after DNS moves, and is notified there", async () => {
    const { host, port, before, after, demote, moveName } = await site();
    const [mine, theirs] = [locker(reached(host, port), TRUST), locker(reached(host, port), TRUST)];
    const lease = await mine.acquire("k", { autoExtend: true });
    const waiting = theirs.acquire("k", { waitMs: 120_000 }).catch(() => undefined);
    await waitFor(async () => (await waiterChannels(before)).length > 0, { what: "a client waits" });
    // Otherwise the new primary would grant the key without any release.
    await untilOnAllNodes({ nodes: [after] }, "k");
    await demote();
    moveName();
    await waitFor(async () => (await waiterChannels(after)).length > 0, { what: "a client waits there" });
    // The holder may have dialled the demoted server before the name moved. Its calls fail until its next dial.
    const isThere = async () => (await lease.extend().catch(String)) === undefined;
    await waitFor(isThere, { what: "the holder has reached the new primary too" });
    await releaseToWaiter(lease, theirs, waiting);
    expect(await acquired(waiting)).toBe(true);
    await waitFor(async () => (await waiterChannels(before)).length === 0, { what: "no client waits here" });
  });
});

describe("a demoted server", () => {
  test("by default, reconnects to the new primary after DNS moves and quarantines it", async () => {
    const { host, port, demote, moveName } = await site();
    const made = locker(`redis://${host}:${port}`);
    await made.init();
    await usable(made);
    await demote();
    moveName();
    const isRefused = async () => (await usable(made, 100).catch(String)).includes("in quarantine");
    await waitFor(isRefused, { what: "a call is refused by the quarantine" });
    expect(made.nodes()).toMatchObject([{ state: "quarantined" }]);
  });

  test("an idle client also reconnects to the new primary after DNS moves", async () => {
    const { host, port, demote, moveName } = await site();
    const made = locker(`redis://${host}:${port}`, TRUST);
    await usable(made);
    await demote();
    await waitFor(() => made.nodes()[0]?.state === "excluded", { what: "it is excluded" });
    moveName();
    await waitFor(() => made.nodes()[0]?.state === "admitted", { what: "the other is met" });
  });

  test("reconnects to a demoted server again and again, emits one event and leaks no sockets", async () => {
    const node = await server();
    const admin = disconnected(new Redis(node.url));
    const connections = async () => statisticIn(await admin.info("stats"), "total_connections_received");
    await connections();
    const events: HoldfastEvent[] = [];
    const idle = sockets();
    const made = locker(node.url, { observer: (event) => event.type === "node" && events.push(event) });
    await usable(made);
    events.length = 0;
    await node.cli("REPLICAOF", "127.0.0.1", 1);
    await expect(usable(made, 0)).rejects.toThrow(/READONLY/);
    const enough = (await connections()) + 6;
    let most = 0;
    const hasDialled = async (): Promise<boolean> => {
      most = Math.max(most, sockets() - idle);
      return (await connections()) >= enough;
    };
    await waitFor(hasDialled, { what: "it has dialled six times" });
    expect(most).toBeLessThan(4);
    expect(events.map((event) => event.type === "node" && event.state)).toEqual(["excluded"]);
    await made.close();
    await waitFor(() => sockets() <= idle, { what: "all sockets are closed" });
  });

  test("a release refused by a demoted server is retried across reconnects until the server is writable", async () => {
    const node = await server();
    const [mine, theirs] = [locker(node.url, TRUST), locker(node.url, TRUST)];
    const lease = await mine.acquire("k");
    await node.cli("REPLICAOF", "127.0.0.1", 1);
    await lease.release();
    // The node is asked every 250 ms and on each connect, and reconnects back off.
    expect(await commandsWithin(node, 1_000)).toBeLessThan(250);
    expect(await node.cli("EXISTS", "k")).toBe(1);
    await node.cli("REPLICAOF", "NO", "ONE");
    expect(await usable(theirs)).toBe("used");
  });
});

test.each([
  ["last", 0, 100],
  ["first", 100, 0],
])(
  "admits both host names of one server after the name that connected %s moves to another server",
  async (_, stays, moves) => {
    skipFor(withoutLoopbackRange);
    const port = await freePort();
    for (const host of ["127.0.0.1", "127.0.0.2", "127.0.0.3"]) {
      const each = new ServerNode(port, {}, { host, enter: (program, args) => [program, [...args]] });
      cleanUp(() => each.dispose());
      await each.start();
    }
    const first = movingName("first.test", "127.0.0.1", stays);
    cleanUp(() => first.forget());
    const name = movingName("second.test", "127.0.0.1", moves);
    cleanUp(() => name.forget());
    const nodes = ["first.test", "second.test", "127.0.0.3"].map((host) => `redis://${host}:${port}`);
    const quorum = createLocker({ mode: "quorum", nodes, ...PATIENT, ...TRUST });
    cleanUp(() => quorum.close());
    const hasTwins = () => quorum.nodes().some(({ detail }) => detail.includes("the same server"));
    await waitFor(hasTwins, { what: "it is seen" });
    name.moveTo("127.0.0.2");
    const areThree = () => quorum.nodes().every(({ state }) => state === "admitted");
    await waitFor(areThree, { what: "they are three" });
    expect(await quorum.using("k", () => "used")).toBe("used");
  },
);

describe("a server that refuses all clients, or only ours", () => {
  const USER = ["on", ">token1", "~*", "&*", "+@all"];

  test("reconnects once a wrong password is corrected in the client's options", async () => {
    const node = await server();
    await node.cli("CONFIG", "SET", "requirepass", "secret");
    const client = disconnected(
      new Redis(node.port, { password: "wrong", lazyConnect: true, retryStrategy: () => null }),
    );
    const made = locker(client);
    await expect(usable(made, 300)).rejects.toThrow(/WRONGPASS/);
    client.options.password = "secret";
    await usableSoon(made);
  });

  test("reconnects with a new user after the ACL denies INFO or scripts", async () => {
    const node = await server();
    await node.cli("ACL", "SETUSER", "app", ...USER, "-info");
    const options = { port: node.port, username: "app", password: "token1" };
    const made = locker(options);
    await expect(usable(made, 300)).rejects.toThrow(/refused the first queries: NOPERM/);
    await node.cli("ACL", "SETUSER", "other", ...USER, "-evalsha", "-eval");
    options.username = "other";
    await waitFor(async () => /NOPERM.*eval/.test(await usable(made, 0).catch(String)), {
      what: "scripts are refused",
    });
    await node.cli("ACL", "SETUSER", "third", ...USER);
    options.username = "third";
    await usableSoon(made);
  });

  test("reconnects with a new user after the current one loses its SET permission", async () => {
    const node = await server();
    await node.cli("ACL", "SETUSER", "app", ...USER);
    const options = { port: node.port, username: "app", password: "token1" };
    const made = locker(options);
    await usable(made);
    await node.cli("ACL", "SETUSER", "app", "-set");
    await expect(usable(made, 300)).rejects.toThrow(/can't run this command|ACL failure|NOPERM/);
    await node.cli("ACL", "SETUSER", "other", ...USER);
    options.username = "other";
    await usableSoon(made);
  });

  test.each(Object.entries(CLIENTS))(
    "a node given as %s reconnects once the server is below maxclients again",
    async (_, reached) => {
      const node = await server();
      const crowd = await Promise.all([node, node].map(crowding));
      await node.cli("CONFIG", "SET", "maxclients", 2);
      const made = locker(reached("127.0.0.1", node.port));
      await expect(usable(made, 300)).rejects.toThrow(/not connected/);
      for (const socket of crowd) socket.destroy();
      expect(await usable(made)).toBe("used");
    },
  );

  test("abandons a server stuck in LOADING when its host name moves to another server", async () => {
    const { host, port, before, after, moveName } = await site();
    const made = locker(`redis://${host}:${port}`, { ...TRUST, connectTimeoutMs: 300, nodeTimeoutMs: 250 });
    await usable(made);
    await after.cli("REPLICAOF", "NO", "ONE");
    const loading = loadSlowly(before, 120_000).catch(() => {});
    await waitFor(() => replies(before, "PING", /LOADING/), { what: "it loads" });
    await expect(usable(made, 500)).rejects.toThrow(/LOADING|loads its data/);
    moveName();
    expect(await usable(made)).toBe("used");
    expect(await replies(before, "PING", /LOADING/)).toBe(true);
    await before.kill();
    await loading;
  });

  test("subscribes to release notifications once a new user has channel permissions", async () => {
    const node = await server();
    await node.cli("ACL", "SETUSER", "app", ...USER, "resetchannels");
    const options = { port: node.port, username: "app", password: "token1" };
    const lease = await locker(node.url).acquire("k", { autoExtend: true });
    const waiting = locker(options)
      .acquire("k", { waitMs: 120_000 })
      .catch(() => undefined);
    await untilRefusedToSubscribe(node);
    expect(await waiterChannels(node)).toEqual([]);
    await node.cli("ACL", "SETUSER", "other", ...USER);
    options.username = "other";
    await waitFor(async () => (await waiterChannels(node)).length > 0, { what: "it listens" });
    await lease.release();
    expect(await acquired(waiting)).toBe(true);
  });
});

describe("a client library that gives up reconnecting", () => {
  /** Whether both the request and the notice connections are back. */
  async function isBack(made: Locker, node: ServerNode, more?: Partial<SingleOptions>): Promise<void> {
    expect(await usable(made)).toBe("used");
    const lease = await locker(node.url, more).acquire("k", { autoExtend: true });
    const waiting = made.acquire("k", { waitMs: 120_000 }).catch(() => undefined);
    await waitFor(async () => (await waiterChannels(node)).length > 0, { what: "it listens" });
    await lease.release();
    expect(await acquired(waiting)).toBe(true);
  }

  test("reconnects when a Sentinel becomes reachable, even if sentinelRetryStrategy gave up", async () => {
    const node = await server();
    const port = await freePort();
    const made = locker({
      sentinels: [{ host: "127.0.0.1", port }],
      name: "m",
      sentinelRetryStrategy: () => null,
    });
    await expect(usable(made, 500)).rejects.toThrow(/not connected: All sentinels are unreachable/);
    const sentinel = await startSentinel("m", node);
    cleanUp(() => sentinel.stop());
    const way = await startProxyAt(port, sentinel.port);
    cleanUp(() => way.close());
    // A strict rival would refuse the address of a server that Sentinels watch.
    await isBack(made, node, TRUST);
  });

  test("tries the next Sentinel if the first one hangs", async () => {
    const node = await server();
    const sentinel = await startSentinel("m", node);
    cleanUp(() => sentinel.stop());
    const hung = createServer((socket) => held.add(socket));
    const held = new Set<Socket>();
    await new Promise<void>((resolve) => hung.listen(0, "127.0.0.1", resolve));
    cleanUp(() => {
      for (const socket of held) socket.destroy();
      hung.close();
    });
    const { port } = hung.address() as { port: number };
    const made = locker(
      {
        sentinels: [
          { host: "127.0.0.1", port },
          { host: "127.0.0.1", port: sentinel.port },
        ],
        name: "m",
      },
      // A strict client would need both Sentinels for its majority.
      { ...TRUST, connectTimeoutMs: 1_000 },
    );
    expect(await usable(made)).toBe("used");
  });

  test.each<[string, () => Promise<Socket>]>([
    ["rejects", () => Promise.reject(new Error("no way today"))],
    [
      "throws",
      () => {
        throw new Error("no way today");
      },
    ],
    ["never answers", () => new Promise(() => {})],
  ])("reconnects after a custom Connector that %s starts working again", async (_, fails) => {
    const node = await server();
    let isFine = false;
    class Connector {
      connect(): Promise<Socket> {
        return isFine ? Promise.resolve(connect(node.port, "127.0.0.1")) : fails();
      }
      check(): boolean {
        return true;
      }
      disconnect(): void {}
    }
    const made = locker({ Connector } as unknown as RedisOptions, { connectTimeoutMs: 100 });
    await expect(usable(made, 500)).rejects.toThrow(/not connected: (no way today|connect ETIMEDOUT)/);
    isFine = true;
    await isBack(made, node);
    // The same fault again, now on an established connection.
    isFine = false;
    await node.cli("CLIENT", "KILL", "TYPE", "normal");
    await node.cli("CLIENT", "KILL", "TYPE", "pubsub");
    await expect(usable(made, 500)).rejects.toThrow(/not connected/);
    isFine = true;
    await isBack(made, node);
  });

  test.each([
    ["ioredis", Redis],
    ["ioredis 5", Redis5 as unknown as typeof Redis],
  ])(
    "reconnects after a server restart, even if the %s client's retryStrategy gives up",
    async (_, Client) => {
      const node = await server();
      const made = locker(
        disconnected(new Client(node.port, "127.0.0.1", { lazyConnect: true, retryStrategy: () => null })),
        TRUST,
      );
      await isBack(made, node);
      await node.kill();
      await expect(usable(made, 500)).rejects.toThrow(/not connected/);
      await node.restart();
      await isBack(made, node, TRUST);
    },
  );
});

describe("password rotation", () => {
  async function rotation(node: ServerNode, token: string): Promise<void> {
    await node.cli("ACL", "SETUSER", "app", "reset", "on", `>${token}`, "~*", "&*", "+@all");
    await node.cli("CLIENT", "KILL", "USER", "app").catch(() => {});
  }

  /** A way to give a node its credentials, and to rotate the token. */
  type Told = (port: number, token: () => string) => { node: NodeInput; renew: (token: string) => void };
  const own = { host: "127.0.0.1", username: "app" };
  const WAYS: Readonly<Record<string, Told>> = {
    "in an ioredis client's options": (port, token) => {
      const client = disconnected(new Redis({ ...own, port, password: token(), lazyConnect: true }));
      return { node: client, renew: (next) => (client.options.password = next) };
    },
    "in an iovalkey client's options": (port, token) => {
      const client = disconnected(new Valkey({ ...own, port, password: token(), lazyConnect: true }));
      return { node: iovalkey(client), renew: (next) => (client.options.password = next) };
    },
    "in plain ioredis options": (port, token) => {
      const options: RedisNodeOptions = { ...own, port, password: token() };
      return { node: options, renew: (next) => (options.password = next) };
    },
    "by a function": (port, token) => ({
      node: { host: own.host, port, credentials: () => ({ username: "app", password: token() }) },
      renew: () => {},
    }),
    "by an asynchronous function": (port, token) => ({
      node: { ...own, port, credentials: async () => ({ password: await Promise.resolve(token()) }) },
      renew: () => {},
    }),
    "by a node-redis credentialsProvider": (port, token) => ({
      node: nodeRedis(
        createClient({
          socket: { host: own.host, port },
          credentialsProvider: {
            type: "async-credentials-provider",
            credentials: async () => ({ username: "app", password: token() }),
          },
        }),
      ),
      renew: () => {},
    }),
    "in a node-redis client's options": (port, token) => {
      const client = createClient({ username: "app", password: token(), socket: { host: own.host, port } });
      return { node: nodeRedis(client), renew: (next) => (client.options.password = next) };
    },
    "in the options of a node-redis client created from a URL": (port, token) => {
      const client = createClient({ url: `redis://app:${token()}@127.0.0.1:${port}` });
      return { node: nodeRedis(client), renew: (next) => (client.options.password = next) };
    },
  };

  test.each(Object.entries(WAYS))(
    "reconnects and resubscribes with a rotated password that is given %s",
    async (_, told) => {
      const node = await server();
      let token = "token1";
      await rotation(node, token);
      const { node: input, renew } = told(node.port, () => token);
      const made = locker(input);
      const lease = await locker(node.url).acquire("k", { autoExtend: true });
      const waiting = made.acquire("k", { waitMs: 120_000 }).catch(() => undefined);
      await waitFor(async () => (await waiterChannels(node)).length > 0, { what: "it listens" });
      await rotation(node, "token2");
      await waitFor(() => /WRONGPASS/.test(made.nodes()[0]?.detail ?? ""), { what: "it is refused" });
      token = "token2";
      renew(token);
      await waitFor(async () => (await waiterChannels(node)).length > 0, { what: "it listens again" });
      await lease.release();
      expect(await acquired(waiting)).toBe(true);
    },
  );

  test("reports a credentials function that throws or returns invalid values, and waits for a slow one", async () => {
    const node = await server();
    await rotation(node, "token1");
    let asked = 0;
    let give: () => unknown = () => {
      throw new Error("the vault is shut");
    };
    const credentials = () => {
      asked++;
      return give() as { password: string };
    };
    const made = locker({ ...own, port: node.port, credentials }, { connectTimeoutMs: 200 });
    await expect(usable(made, 300)).rejects.toThrow(/not connected: the vault is shut/);
    give = () => "token1";
    await waitFor(() => /credentials must return an object, got string/.test(made.nodes()[0]?.detail ?? ""), {
      what: "it says what is wrong",
    });
    give = () => ({ password: 1 });
    await waitFor(() => /must return a string as password, got number/.test(made.nodes()[0]?.detail ?? ""), {
      what: "it says what is wrong",
    });
    give = () => sleep(2_000).then(() => ({ password: "token1" }));
    const before = asked;
    expect(await usable(made)).toBe("used");
    expect(asked - before).toBeLessThanOrEqual(2);
  });

  test("rejects a credentials option that isn't a function", () => {
    const node = { port: 1, credentials: { password: "x" } } as unknown as NodeInput;
    expect(() => createLocker({ mode: "single", nodes: [node] })).toThrow(/credentials are not a function/);
  });
});

function sockets(): number {
  const kinds = new Set(["TCPSocketWrap", "TCPConnectWrap"]);
  return process.getActiveResourcesInfo().filter((kind) => kinds.has(kind)).length;
}

function statisticIn(info: unknown, name: string): number {
  return Number(new RegExp(`${name}:(\\d+)`).exec(String(info))?.[1]);
}

async function commandsWithin(node: ServerNode, ms: number): Promise<number> {
  const commands = async () => statisticIn(await node.cli("INFO", "stats"), "total_commands_processed");
  const before = await commands();
  await sleep(ms);
  return (await commands()) - before;
}

/** A connection that uses up one of the server's client slots. */
async function crowding(node: ServerNode): Promise<Socket> {
  const socket = connect(node.port, "127.0.0.1").on("error", () => {});
  cleanUp(() => socket.destroy());
  await new Promise<void>((resolve) => {
    socket.once("data", () => resolve());
    socket.write("PING\r\n");
  });
  return socket;
}

async function replies(node: ServerNode, command: string, words: RegExp): Promise<boolean> {
  const answer = await node.cli(command).catch((error: unknown) => String(error));
  return words.test(String(answer));
}

/** Starts a proxy on a port that has refused connections so far. */
async function startProxyAt(port: number, target: number): Promise<{ close(): void }> {
  const server = createServer((from) => {
    const to = connect(target, "127.0.0.1");
    for (const end of [from, to])
      end.on("error", () => {}).on("close", () => [from, to].map((s) => s.destroy()));
    from.pipe(to).pipe(from);
  });
  await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
  return server;
}
