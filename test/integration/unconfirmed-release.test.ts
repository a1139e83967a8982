/**
 * `awaitRelease: false`. Proxies hold replies back and timeouts are longer than a test may take, so a call
 * settles only if it needs no reply.
 */
import "reflect-metadata";

import { execFileSync } from "node:child_process";

import { Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { Redis as Valkey } from "iovalkey";
import { createClient as createClient6 } from "redis";
import { createClient } from "redis5";
import { describe, expect, test } from "vitest";

import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import {
  createLocker,
  type HoldfastEvent,
  type Lease,
  LeaseLostError,
  type NodeInput,
  type QuorumOptions,
} from "../../src/index.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { proxied } from "../../lab/chaos/network/proxy.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { HoldfastModule, Locked, Locker } from "../../src/integrations/plugins/nestjs.ts";
import { clientTls, tlsArguments } from "../harness/certificates.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { failure } from "../harness/failure.ts";
import { runScript } from "../harness/program.ts";
import { replicates, startSentinel } from "../harness/sentinel.ts";
import { endLockOn } from "../harness/end-lock.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
const fleets = fleetsFor(cleanUp);

const PATIENT = { ttlMs: 3_600_000, nodeTimeoutMs: 600_000, waitMs: Infinity, clockWindowMs: 60_000 };

type Options = Partial<Omit<QuorumOptions, "mode">> & { readonly mode?: "cluster" };

async function lockerOn(nodes: readonly NodeInput[], options: Options = {}) {
  const events: HoldfastEvent[] = [];
  const locker = createLocker({
    mode: nodes.length === 1 ? "single" : "quorum",
    nodes,
    ...PATIENT,
    awaitRelease: false,
    observer: (event) => events.push(event),
    ...options,
  });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  await locker.ready();
  await waitFor(() => locker.nodes().every(({ state }) => state === "admitted"), {
    what: "every node votes",
  });
  const releases = () => events.flatMap((event) => (event.type === "released" ? event.outcome : []));
  return { locker, releases };
}

/** A locker that reaches each of its servers through a proxy. */
async function behindProxies(size: number, options?: Options) {
  const cluster = await servers(size);
  const proxies = await proxied(cluster);
  for (const proxy of proxies) cleanUp(() => proxy.close());
  const urls = proxies.map(({ url }) => url);
  const client = await lockerOn(urls, options);
  const deliverReplies = () => proxies.forEach((proxy) => proxy.flush("down"));
  cleanUp(deliverReplies);
  const holdReplies = () => proxies.forEach((proxy) => proxy.hold("down"));
  return { ...client, cluster, nodes: cluster.nodes, proxies, holdReplies, deliverReplies };
}

function gate(): { readonly opened: Promise<void>; readonly open: () => void } {
  let open = (): void => {};
  const opened = new Promise<void>((resolve) => (open = resolve));
  return { opened, open };
}

function untilFree(nodes: readonly ServerNode[], ...keys: string[]): Promise<unknown> {
  const isFreeOn = async (node: ServerNode) => (await node.cli("EXISTS", ...keys)) === 0;
  return waitFor(async () => (await Promise.all(nodes.map(isFreeOn))).every(Boolean), {
    what: `${keys.join(", ")} is free`,
  });
}

function untilHeldByAnother(nodes: readonly ServerNode[], key: string, { holder }: Lease): Promise<unknown> {
  const hasAnother = async (node: ServerNode) =>
    ![null, holder].includes((await node.cli("GET", key)) as string);
  return waitFor(async () => (await Promise.all(nodes.map(hasAnother))).every(Boolean), {
    what: `${key} has its next holder`,
  });
}

describe.each([1, 3])("awaitRelease: false on %i servers", (size) => {
  test("with awaitRelease: false, using() ends the lease and returns before the release is confirmed", async () => {
    const { locker, nodes, releases, holdReplies, deliverReplies } = await behindProxies(size);

    const lease = await locker.using("key", (held) => (holdReplies(), held));

    expect(lease.isHeld()).toBe(false);
    expect(locker.leases()).toEqual([]);
    await untilFree(nodes, "key");
    expect(releases()).toEqual([]);
    deliverReplies();
    expect(await lease.release()).toMatchObject({ outcome: "released" });
    await waitFor(() => releases().length > 0, { what: "the release is reported" });
    expect(releases()).toEqual(["released"]);
  });

  test("the next call for the same keys is granted before the previous release is confirmed", async () => {
    const { locker, nodes, holdReplies, deliverReplies } = await behindProxies(size);
    const calls: Record<string, (key: string) => Promise<Lease | undefined>> = {
      acquire: (key) => locker.acquire(key),
      tryAcquire: (key) => locker.tryAcquire(key),
      "several keys": (key) => locker.acquire([key, `${key}:2`]),
      "other keys too": (key) => locker.tryAcquire([key, `${key}:3`]),
    };
    for (const [key, call] of Object.entries(calls)) {
      const first = await locker.using([key, `${key}:2`], (held) => (holdReplies(), held));

      const next = call(key);

      await untilHeldByAnother(nodes, key, first);
      deliverReplies();
      expect((await next)?.fence).toBeGreaterThan(first.fence);
    }
  });

  test("close() waits for unconfirmed releases", async () => {
    const { locker, nodes, releases, holdReplies, deliverReplies } = await behindProxies(size);
    await locker.using("key", holdReplies);

    const reportedAtClose = locker.close().then(releases);
    await untilFree(nodes, "key");
    deliverReplies();

    expect(await reportedAtClose).toEqual(["released"]);
  });

  test("close() reconnects to repeat a release that was lost with its connection", async () => {
    const { locker, nodes, proxies } = await behindProxies(size);
    await locker.using("key", async ({ holder }) => {
      for (const node of nodes)
        await waitFor(async () => (await node.cli("GET", "key")) === holder, { what: "the lock is there" });
      for (const proxy of proxies) proxy.drop("up");
    });

    for (const proxy of proxies) {
      proxy.cut();
      proxy.pass();
    }
    await locker.close();

    await untilFree(nodes, "key");
  });

  test("an unawaited release that is lost with its connection is reported as uncertain and retried", async () => {
    const { locker, nodes, proxies, releases } = await behindProxies(size);
    await locker.using("key", async ({ holder }) => {
      for (const node of nodes)
        await waitFor(async () => (await node.cli("GET", "key")) === holder, { what: "the lock is there" });
      for (const proxy of proxies) proxy.drop("up");
    });
    for (const node of nodes) expect(await node.cli("EXISTS", "key")).toBe(1);

    for (const proxy of proxies) proxy.pass();

    await untilFree(nodes, "key");
    expect(releases()).toEqual(["uncertain"]);
  });

  test("with awaitRelease: false, using() returns while the servers are frozen, and the key is free once they resume", async () => {
    const { locker, nodes } = await behindProxies(size);

    await locker.using("key", () => nodes.forEach((node) => node.pause()));
    const next = locker.tryAcquire("key");
    for (const node of nodes) node.resume();

    expect(await next).toBeDefined();
  });

  test("an unawaited release is reported as uncertain if the servers are killed", async () => {
    const { locker, nodes, releases } = await behindProxies(size);

    const result = await locker.using("key", () => (nodes.forEach((node) => node.pause()), "done"));
    await Promise.all(nodes.map((node) => node.kill()));

    expect(result).toBe("done");
    await locker.close();
    expect(releases()).toEqual(["uncertain"]);
  });
});

test("using() waits for the release confirmation by default, or if the call sets awaitRelease: true", async () => {
  for (const [ofLocker, ofCall] of [
    [undefined, undefined],
    [false, true],
  ]) {
    const site = await behindProxies(1, { awaitRelease: ofLocker });
    const ran = gate();
    const body = () => (site.holdReplies(), ran.open());

    const reportedAtReturn = site.locker.using("key", { awaitRelease: ofCall }, body).then(site.releases);
    await ran.opened;
    await untilFree(site.nodes, "key");
    site.deliverReplies();

    expect(await reportedAtReturn).toEqual(["released"]);
  }
});

describe.each([
  { where: "call", ofLocker: true, options: { awaitRelease: false } },
  { where: "locker", ofLocker: false, options: {} },
])("with awaitRelease: false on the $where", ({ ofLocker, options }) => {
  test("awaitRelease: false also applies to named locks, workspaces, shared locks and semaphores", async () => {
    const { locker, releases, holdReplies, deliverReplies } = await behindProxies(1, {
      awaitRelease: ofLocker,
    });
    const calls = [
      () => locker.using("key", options, holdReplies),
      () => locker.using("read", { ...options, shared: true }, holdReplies),
      () => locker.lock("named").using(options, holdReplies),
      () => locker.workspace("tenant").using("key", options, holdReplies),
      () => locker.semaphore("one", { permits: 1 }).using(options, holdReplies),
      () => locker.semaphore("many", { permits: 3 }).using({ ...options, permits: 2 }, holdReplies),
    ];
    for (const [index, call] of calls.entries()) {
      await call();

      expect(releases()).toHaveLength(index);
      deliverReplies();
      await waitFor(() => releases().length > index, { what: "the release is confirmed" });
    }
  });
});

test("a semaphore's only permit can be acquired again before its release is confirmed", async () => {
  const { locker, nodes, holdReplies, deliverReplies } = await behindProxies(3);
  const semaphore = locker.semaphore("one", { permits: 1 });
  const first = await semaphore.using((held) => (holdReplies(), held));

  const next = semaphore.tryAcquire();

  await untilHeldByAnother(nodes, first.key, first);
  deliverReplies();
  expect(await next).toBeDefined();
});

test("with awaitRelease: false, using() rejects on a callback error or lost lease without waiting for the release", async () => {
  const { locker, nodes, holdReplies, deliverReplies } = await behindProxies(1);
  const error = new Error("the work failed");
  const failing = locker.using("failing", () => (holdReplies(), Promise.reject(error)));
  await expect(failing).rejects.toBe(error);
  deliverReplies();

  const losing = locker.using("lost", async (lease) => {
    await endLockOn(nodes[0]!, "lost");
    await failure(lease.extend());
    holdReplies();
  });

  await expect(losing).rejects.toBeInstanceOf(LeaseLostError);
});

test("with awaitRelease: false, using() returns before a local hand-over is confirmed, and the waiter gets the lock", async () => {
  const { locker, holdReplies, deliverReplies } = await behindProxies(3);
  const first = locker.using("key", (held) => (holdReplies(), held));
  const waiting = locker.acquire("key");

  const { fence } = await first;
  deliverReplies();

  expect((await waiting).fence).toBeGreaterThan(fence);
});

test("with awaitRelease: false, using() frees its key although an extension is in flight", async () => {
  const { locker, nodes, holdReplies, deliverReplies } = await behindProxies(1);
  let extension: Promise<unknown> | undefined;

  await locker.using("key", (lease) => {
    holdReplies();
    extension = lease.extend().catch(() => {});
  });

  await untilFree(nodes, "key");
  deliverReplies();
  await extension;
  expect(await nodes[0]?.cli("EXISTS", "key")).toBe(0);
});

test("with awaitRelease: false, using() doesn't wait for a dead or frozen server out of five", async () => {
  const { locker, nodes, holdReplies } = await behindProxies(5);
  await nodes[0]?.kill();
  nodes[1]?.pause();
  cleanUp(() => nodes[1]?.resume());

  await locker.using("key", holdReplies);

  await untilFree(nodes.slice(2), "key");
});

test("with awaitRelease: false, at most 1,024 calls return while their releases are unconfirmed", async () => {
  const { locker, nodes, holdReplies, deliverReplies } = await behindProxies(1);
  const keys = Array.from({ length: 1_100 }, (_, index) => `key:${index}`);
  const workEnds = gate();
  let returned = 0;
  const calls = keys.map((key) => locker.using(key, () => workEnds.opened).then(() => returned++));
  await waitFor(() => locker.leases().length === keys.length, { what: "all keys are locked" });

  holdReplies();
  workEnds.open();
  await waitFor(() => returned >= 1_024, { what: "the written releases have returned" });

  await waitFor(async () => (await nodes[0]?.cli("EXISTS", ...keys)) === 0, {
    what: "the server has executed them",
  });
  expect(returned).toBe(1_024);
  deliverReplies();
  await Promise.all(calls);
  await untilFree(nodes, ...keys);
});

test("a Nest method with @Locked returns without the reply", async () => {
  const { locker, releases, holdReplies } = await behindProxies(1, { awaitRelease: true });
  class Service {
    async work(): Promise<string> {
      holdReplies();
      return "done";
    }
  }
  const descriptor = Object.getOwnPropertyDescriptor(Service.prototype, "work") as PropertyDescriptor;
  Locked(() => "key", { awaitRelease: false })(Service.prototype, "work", descriptor);
  Object.defineProperty(Service.prototype, "work", descriptor);
  class AppModule {}
  const providers = [{ provide: Locker, useValue: locker }];
  const imports = [{ ...HoldfastModule.forRoot({ mode: "memory" }), providers }];
  Module({ imports, providers: [Service] })(AppModule);
  const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });

  expect(await app.get(Service).work()).toBe("done");
  expect(releases()).toEqual([]);
});

test("an unawaited release that is lost in a failover is retried on the new primary", async () => {
  const [primary, replica] = (await servers(2)).nodes as [ServerNode, ServerNode];
  await primary.cli("CONFIG", "SET", "repl-diskless-sync-delay", "0");
  await replica.cli("REPLICAOF", "127.0.0.1", primary.port);
  await waitFor(() => replicates(primary, "state=online"), { what: "the replica is in sync" });
  // Longer than a busy machine stalls, so that the failover comes only after the kill.
  const sentinel = await startSentinel("locks", primary, 3_000);
  cleanUp(() => sentinel.stop());
  const sentinels = [{ host: "127.0.0.1", port: sentinel.port }];
  const { locker, releases } = await lockerOn([{ sentinels, name: "locks" }]);

  await locker.using("key", async ({ holder }) => {
    await waitFor(async () => (await replica.cli("GET", "key")) === holder, {
      what: "the lock is replicated",
    });
    primary.pause();
  });
  await primary.kill();

  await waitFor(() => replicates(replica, "role:master"), { what: "the replica is promoted" });
  await waitFor(async () => (await replica.cli("EXISTS", "key").catch(() => 1)) === 0, {
    what: "key is free",
  });
  expect(releases()).toEqual(["uncertain"]);
});

/** Blocks this process, as a serverless platform freezes it, until another process finds the key free on the server. */
function freezeUntilFree({ port }: ServerNode, key: string): void {
  const program = `
    const socket = require("node:net").connect(${port}, "127.0.0.1");
    const ask = () => socket.write("EXISTS ${key}\\r\\n");
    socket.on("connect", ask).on("data", (reply) => (reply.includes(":0") ? socket.destroy() : setTimeout(ask, 5)));`;
  execFileSync(process.execPath, ["-e", program], { timeout: 60_000 });
}

describe("a process that freezes right after using() returns", () => {
  const CLIENTS: Readonly<Record<string, (url: string) => NodeInput>> = {
    URLs: (url) => url,
    "node-redis 5": (url) => nodeRedis(createClient({ url })),
    "node-redis 6": (url) => nodeRedis(createClient6({ url })),
    iovalkey: (url) => iovalkey(new Valkey(url, { lazyConnect: true })),
  };

  test.each(Object.entries(CLIENTS))(
    "with %s, an unawaited release reaches the servers even if the process then freezes",
    async (_, clientOf) => {
      const { nodes, urls } = await servers(3);
      const { locker } = await lockerOn(urls.map(clientOf));

      await locker.using("key", async ({ holder }) => {
        for (const node of nodes)
          await waitFor(async () => (await node.cli("GET", "key")) === holder, { what: "the lock is there" });
      });

      for (const node of nodes) expect(() => freezeUntilFree(node, "key")).not.toThrow();
    },
  );

  test("over TLS, an unawaited release queued behind another write reaches the server before the process freezes", async () => {
    const port = await freePort();
    const { nodes } = await servers(1, { args: tlsArguments(port) });
    const { locker } = await lockerOn([{ host: "127.0.0.1", port, tls: clientTls() }]);
    const other = await locker.acquire("other");

    await locker.using("key", async () => {
      void other.release();
      for (let microtasks = 0; microtasks < 10; microtasks++) await Promise.resolve();
    });

    for (const node of nodes) expect(() => freezeUntilFree(node, "key")).not.toThrow();
  });

  test("in cluster mode, an unawaited release reaches the master even if the process then freezes", async () => {
    const cluster = await startRedisCluster({ masters: 1, replicas: 0 });
    cleanUp(() => cluster.stop());
    const { locker, releases } = await lockerOn(cluster.urls, { mode: "cluster" });

    const [master] = cluster.nodes as [ServerNode];

    await locker.using("key", () => master.pause());

    master.resume();
    freezeUntilFree(master, "key");
    await locker.close();
    expect(releases()).toEqual(["released"]);
  });
});

test("an unawaited release reaches the server even if the process exits right after using()", async () => {
  const { nodes, urls } = await fleets(1);

  const output = await runScript(`
    import { createLocker, loadConfig } from "holdfast";
    process.env.HOLDFAST_AWAIT_RELEASE = "false";
    process.env.HOLDFAST_MODE = "single";
    process.env.HOLDFAST_NODES = ${JSON.stringify(urls[0])};
    const locker = createLocker({ ...loadConfig(), ...${JSON.stringify({ ...PATIENT, waitMs: 600_000 })} });
    await locker.using("key", () => process.kill(${nodes[0]?.pid}, "SIGSTOP"));
    console.log("returned");
    process.exit();`);
  nodes[0]?.resume();

  expect(output).toBe("returned\n");
  await untilFree(nodes, "key");
});
