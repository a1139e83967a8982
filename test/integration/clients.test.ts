/** The adapter contract for every supported client library, on real servers that die, hang and return. */
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { setImmediate } from "node:timers/promises";

import { GlideClient } from "@valkey/valkey-glide";
import { Redis } from "ioredis";
import { Redis as Redis5 } from "ioredis5";
import { Redis as Valkey } from "iovalkey";
import { createClient as createClient6 } from "redis";
import { createClient } from "redis5";
import { describe, expect, test } from "vitest";

import { tidyGlide } from "../harness/glide.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import {
  createLocker,
  type Locker,
  type NodeInput,
  type QuorumOptions,
  QuorumUnreachableError,
} from "../../src/index.ts";
import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { valkeyGlide } from "../../src/integrations/clients/valkey-glide.ts";
import { failure } from "../harness/failure.ts";
import { PATIENT } from "../harness/patient.ts";
import { releaseToWaiter } from "../harness/notices.ts";
import { fleetsFor, initialize, untilAllVote } from "../harness/fleet.ts";
import { startRewritingProxy } from "../harness/rewriting-proxy.ts";

/** GLIDE notices a broken connection only when a request times out, and a release waits that long for a hung node. */
const HASTY = { nodeTimeoutMs: 500, connectTimeoutMs: 1_000 };

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

tidyGlide();

const CLIENTS: Readonly<Record<string, (url: string) => NodeInput>> = {
  "ioredis 5": (url) => disconnectedLater(new Redis5(url, { lazyConnect: true })),
  "ioredis 6": (url) => disconnectedLater(new Redis(url, { lazyConnect: true })),
  "node-redis 5": (url) => nodeRedis(createClient({ url })),
  "node-redis 6": (url) => nodeRedis(createClient6({ url })),
  iovalkey: (url) => iovalkey(disconnectedLater(new Valkey(url, { lazyConnect: true }))),
  "valkey-glide": (url) => {
    const { hostname, port } = new URL(url);
    return valkeyGlide(GlideClient, { addresses: [{ host: hostname, port: Number(port) }] });
  },
};

function disconnectedLater<Client extends { disconnect(): void }>(client: Client): Client {
  cleanUp(() => client.disconnect());
  return client;
}

async function client(nodes: readonly NodeInput[], more: Partial<QuorumOptions> = {}): Promise<Locker> {
  const locker = createLocker({ mode: "quorum", nodes, ...PATIENT, waitMs: Infinity, ...more });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await initialize(locker);
  await locker.ready();
  return locker;
}

describe.each(Object.keys(CLIENTS))("%s", (name) => {
  const nodesOf = ({ urls }: Pick<Cluster, "urls">) => urls.map((url) => CLIENTS[name]?.(url) ?? url);

  test("acquires, extends and releases a lock that excludes ioredis clients", async () => {
    const cluster = await servers(3);
    const [mine, theirs] = [await client(nodesOf(cluster)), await client(cluster.urls)];
    expect(mine.nodes().map(({ node }) => node)).toEqual(theirs.nodes().map(({ node }) => node));
    const lease = await mine.acquire(["a", "b"], { ttlMs: PATIENT.ttlMs / 2 });
    expect(await theirs.tryAcquire("b")).toBeUndefined();
    await lease.extend(PATIENT.ttlMs);
    expect((await theirs.inspect("b")).remainingMs).toBeGreaterThan(PATIENT.ttlMs / 2);
    expect([lease.isHeld(), await lease.verify()]).toEqual([true, "held"]);
    expect(await lease.release()).toMatchObject({ outcome: "released" });
    const next = await theirs.acquire("a");
    expect(next.fence).toBeGreaterThan(lease.fence);
    expect(await mine.tryAcquire("a")).toBeUndefined();
  });

  test("matches each reply to its request during 300 concurrent acquires", async () => {
    const cluster = await servers(3);
    const locker = await client(nodesOf(cluster));
    await untilAllVote(locker);
    const keys = Array.from({ length: 300 }, (_, index) => `k${index}`);
    for (const node of cluster.nodes)
      await node.cli("MSET", ...keys.flatMap((key) => [`${key}:taken`, "rival"]));
    // A swap shows only if the replies differ. Requests travel in batches, so the refusals come at growing distances.
    const pairs = await Promise.all(
      keys.map((key, index) =>
        Promise.all([
          locker.acquire(key),
          Number.isInteger(Math.sqrt(index)) ? locker.attempt(`${key}:taken`) : undefined,
        ]),
      ),
    );
    expect(pairs.map(([, attempt]) => attempt?.outcome)).not.toContain("acquired");
    const leases = pairs.map(([lease]) => lease);
    const holders = async () => (await cluster.nodes[0]?.cli("MGET", ...keys)) as (string | null)[];
    // An acquire returns once a quorum has the lock, which may not include this node yet.
    const hasAll = async () => {
      for (const lease of leases) lease.assertHeld();
      return !(await holders()).includes(null);
    };
    await waitFor(hasAll, { what: "the first node has them all" });
    expect(await holders()).toEqual(leases.map(({ holder }) => holder));
    await Promise.all(leases.map((lease) => lease.release()));
  });

  test("a waiter is notified of a release", async () => {
    const cluster = await servers(3);
    const [mine, theirs] = [await client(nodesOf(cluster)), await client(nodesOf(cluster))];
    const lease = await mine.acquire("a");
    const waiting = theirs.acquire("a");
    expect((await releaseToWaiter(lease, theirs, waiting)).isHeld()).toBe(true);
  });

  test("keeps locking without a dead node, and uses it again after its restart", async () => {
    const cluster = await servers(3, { aof: true });
    // A quarantine would outlast the test. faults.test.ts waits one out.
    const locker = await client(nodesOf(cluster), { ...HASTY, restartGuard: "trust" });
    const lease = await locker.acquire("a");
    await cluster.nodes[0]?.kill();
    await (await locker.acquire("b")).release();
    expect(lease.isHeld()).toBe(true);
    await cluster.nodes[1]?.kill();
    const error = await failure(locker.acquire("c", { waitMs: 200 }));
    expect(error).toBeInstanceOf(QuorumUnreachableError);
    expect(error.message).toMatch(/not connected|no answer/);
    for (const node of cluster.nodes.slice(0, 2)) await node.restart();
    await waitFor(async () => (await locker.attempt("c")).outcome === "acquired", {
      what: "it is acquired again",
    });
  });

  test("doesn't resend the Lua scripts after a reconnect", async () => {
    const { nodes, urls } = await servers(1);
    const [server] = nodes;
    const scripts: unknown[] = [];
    const proxy = await startRewritingProxy(urls[0] ?? "", (command) => {
      if (/^eval$/i.test(command[0] ?? "")) scripts.push(command[1]);
      if (/^script load /i.test(command.join(" "))) scripts.push(command[2]);
      return command;
    });
    cleanUp(() => proxy.stop());
    const locker = await client(nodesOf({ urls: [proxy.url] }), HASTY);
    await (await locker.acquire("a")).release();
    const before = scripts.splice(0);
    expect(before).not.toEqual([]);
    await server?.cli("CLIENT", "KILL", "TYPE", "normal");
    await waitFor(async () => (await locker.attempt("b")).outcome === "acquired", { what: "it is back" });
    expect(scripts.filter((script) => before.includes(script)).length).toBe(0);
  });

  test("a server restored from an old snapshot can't grant a held lock, even if the client was idle meanwhile", async () => {
    const cluster = await servers(1, { aof: true });
    const [server] = cluster.nodes;
    const [mine, theirs] = [await client(nodesOf(cluster), HASTY), await client(cluster.urls, HASTY)];
    await mine.tryAcquire("before");
    server?.keepSnapshot();
    const lease = await theirs.acquire("a");
    await server?.restoreSnapshot();
    const isRefused = async (): Promise<boolean> => {
      expect((await mine.attempt("a", { waitMs: 1 })).outcome).toBe("unknown");
      return mine.nodes()[0]?.state === "quarantined";
    };
    await waitFor(isRefused, { what: "the server is in quarantine" });
    expect([await isRefused(), lease.isHeld()]).toEqual([true, true]);

    await lease.release();
    // It may not have reconnected yet.
    await initialize(theirs, { force: true });
    await waitFor(async () => (await mine.attempt("a")).outcome === "acquired", { what: "it votes again" });
  });

  test("a hung node doesn't block acquires, and keeps no lock after it resumes", async () => {
    const cluster = await servers(3);
    const locker = await client(nodesOf(cluster), HASTY);
    await untilAllVote(locker);
    cluster.nodes[0]?.pause();
    for (let i = 0; i < 5; i++) await (await locker.acquire("a")).release();
    await locker.acquire("stays", { waitMs: 0 }).then((lease) => lease.release());
    cluster.nodes[0]?.resume();
    await waitFor(async () => (await cluster.nodes[0]?.cli("EXISTS", "a", "stays")) === 0, {
      what: "no lock is left on it",
    });
  });

  test("connection attempts to a hung node don't pile up, and close() ends them", async () => {
    const { url, connections, othersOpen } = await deafServer();
    const nodes = nodesOf({ urls: [url] });
    const locker = createLocker({ mode: "single", nodes, connectTimeoutMs: 50 });
    cleanUp(() => locker.close({ withinMs: 0 }));
    await waitFor(() => othersOpen.length >= 6, { what: "six connections have come" });
    expect(Math.max(...othersOpen)).toBeLessThan(2);
    await locker.close();
    await waitFor(() => connections.size === 0, { what: "all connections are closed" });
  });
});

/** Accepts connections and answers nothing. It sees connections that a client library makes outside of Node's event loop, too. */
async function deafServer() {
  /** The number of each one's dial. The first dial has two connections. */
  const connections = new Map<Socket, number>();
  /** For each connection, how many dials had one open when it came. */
  const othersOpen: number[] = [];
  let accepted = 0;
  // After a stall, several connections are accepted before their ends are read. That takes a poll for the data, and one for the end.
  const countOpen = async (earlier: readonly [Socket, number][]) => {
    for (let turn = 0; turn < 3; turn++) await setImmediate();
    othersOpen.push(new Set(earlier.filter(([socket]) => socket.readable).map(([, dial]) => dial)).size);
  };
  const server = createServer((socket) => {
    const dial = Math.max(1, accepted++);
    void countOpen([...connections]);
    connections.set(socket, dial);
    socket.resume();
    socket.on("error", () => {});
    socket.on("close", () => connections.delete(socket));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  cleanUp(() => {
    for (const socket of connections.keys()) socket.destroy();
    server.close();
  });
  return { url: `redis://127.0.0.1:${(server.address() as AddressInfo).port}`, connections, othersOpen };
}

test("valkey-glide discovers all cluster masters from one seed, and follows failovers", async () => {
  const cluster = await startRedisCluster();
  cleanUp(() => cluster.stop());
  const [url = ""] = cluster.urls;
  const locker = createLocker({ mode: "cluster", nodes: [CLIENTS["valkey-glide"]?.(url) ?? url] });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await initialize(locker);
  // One on each master.
  const useAll = () =>
    Promise.all(["a", "b", "c"].map((key) => locker.using(key, { waitMs: Infinity }, ({ fence }) => fence)));
  const before = await useAll();
  for (const master of cluster.nodes.slice(1, 3)) await cluster.failOverTo(await cluster.replicaOf(master));
  const after = await useAll();
  expect(after.map((fence, index) => fence > (before[index] ?? Infinity))).toEqual([true, true, true]);
});

test("valkey-glide accepts a user with a password, but rejects a nopass user because GLIDE would reconnect silently", async () => {
  const cluster = await fleetsFor(cleanUp)(1);
  const all = ["on", "~*", "&*", "+@all"];
  await cluster.nodes[0]?.cli("ACL", "SETUSER", "guarded", ">secret", ...all);
  await cluster.nodes[0]?.cli("ACL", "SETUSER", "open", "nopass", ...all);
  const lockerOf = (username: string, password: string): Locker => {
    const addresses = [{ host: "127.0.0.1", port: cluster.nodes[0]?.port ?? 0 }];
    const node = valkeyGlide(GlideClient, { addresses, credentials: { username, password } });
    const locker = createLocker({ mode: "single", nodes: [node], ...PATIENT });
    cleanUp(() => locker.close({ withinMs: 0 }));
    return locker;
  };
  expect((await lockerOf("guarded", "secret").acquire("a")).isHeld()).toBe(true);
  const refusals = [lockerOf("open", "any"), lockerOf("guarded", "wrong")].map((locker) =>
    failure(locker.acquire("b", { waitMs: 500 })),
  );
  const [open, wrong] = await Promise.all(refusals);
  expect(open?.message).toContain('the user "open" needs a password');
  expect(wrong?.message).toContain("WRONGPASS");
});

test("an error from a custom client adapter counts only as a failure of that node", async () => {
  const cluster = await servers(3);
  const [first = "", ...others] = cluster.urls;
  const real = nodeRedis(createClient({ url: first }));
  const broken: NodeInput = {
    name: "broken:1",
    open: async (terms) => ({
      ...(await real.open(terms)),
      send: ([command = ""]) => Promise.reject(new Error(`no ${command} today`)),
    }),
  };
  const locker = createLocker({ mode: "quorum", nodes: [broken, ...others], ...PATIENT });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  expect((await locker.acquire("a")).isHeld()).toBe(true);
  expect(locker.nodes()[0]).toMatchObject({ node: "broken:1", state: "excluded" });
  const never: NodeInput = { name: "never:1", open: () => Promise.reject(new Error("no route")) };
  const other = createLocker({ mode: "single", nodes: [never], ...PATIENT });
  cleanUp(() => other.close({ withinMs: 0 }));
  expect((await failure(other.acquire("a", { waitMs: 100 }))).message).toContain("no route");
});
