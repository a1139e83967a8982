/** `holdfast/redlock` locks in the setups where redlock does: slow or flushed servers, databases of one server, and old clients. */
import { createRequire } from "node:module";

import { type Cluster, Redis } from "ioredis5";
import { describe, expect, test, vi } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startProxy } from "../../lab/chaos/network/proxy.ts";
import type { ServerNode } from "../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import Redlock, { ExecutionError, type Lock } from "../../src/integrations/redlock/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { failure } from "../harness/failure.ts";
import { onNewServers } from "../harness/redlock.ts";

/** The parts of node-redis 3 and bluebird that these tests use. */
interface NodeRedis3 {
  eval(): unknown;
  auth(password: string): void;
  select(db: number): void;
  end(flush: boolean): void;
}
interface BluebirdMethods {
  tap(inspect: (lock: Lock) => unknown): Promise<Lock>;
  done(onFulfilled?: (lock: Lock) => unknown, onRejected?: (error: unknown) => unknown): void;
  catch(errorClass: unknown, handler: () => string): Promise<unknown>;
}

const require = createRequire(import.meta.url);
const { default: Redlock5 } = require("redlock") as { default: typeof Redlock };
const Redlock4 = require("redlock4") as typeof Redlock;
const Redis4 = require("ioredis4") as typeof Redis & { Cluster: typeof Cluster };
const nodeRedis3 = require("redis3") as { createClient(options: object): NodeRedis3 };
const bluebird = createRequire(require.resolve("redlock4"))("bluebird") as {
  using<T>(disposer: unknown, body: (lock: Lock) => Promise<T>): Promise<T>;
};

const cleanUp = afterEachTest();
const servers = fleetsFor(cleanUp);

const HOUR = 3_600_000;
const ONCE = { retryCount: 0 };
const FEW_RETRIES = { retryCount: 3, retryDelay: 20, retryJitter: 0 };

async function server(): Promise<ServerNode> {
  return (await servers(1)).nodes[0] as ServerNode;
}

function clientOf({ port }: { readonly port: number }, options: object = {}, Client = Redis): Redis {
  const client = new Client({ host: "127.0.0.1", port, ...options });
  client.on("error", () => {});
  cleanUp(() => client.disconnect());
  return client;
}

async function connected(node: { readonly port: number }): Promise<Redis> {
  const client = clientOf(node);
  await client.ping();
  return client;
}

/** Each instance takes the lock in turn, and keeps the other out meanwhile. */
async function expectExclusion(...both: [Redlock, Redlock]): Promise<void> {
  for (const [holder, other] of [both, both.toReversed()] as (typeof both)[]) {
    const lock = await holder.acquire(["{a}"], HOUR, { retryCount: -1 });
    expect((await failure(other.acquire(["{a}"], HOUR))).name).toMatch(/^(Execution|Lock)Error$/);
    await holder.release(await lock.extend(HOUR));
  }
}

describe("a slow server", () => {
  test("acquire, extend and release wait for a server that stalls beyond the node timeout", async () => {
    const node = await server();
    const client = await connected(node);
    let hasTimedOut = false;
    const observer = ({ type }: { type: string }) => void (hasTimedOut ||= type === "extension-failed");
    const redlock = new Redlock([client], { ...ONCE, holdfast: { observer } });
    const [toExtend, toRelease] = [await redlock.acquire(["a"], HOUR), await redlock.acquire(["b"], HOUR)];
    node.pause();
    const calls = Promise.all([redlock.acquire(["c"], HOUR), toExtend.extend(2 * HOUR), toRelease.release()]);
    await waitFor(() => hasTimedOut, { what: "the first requests have timed out" });
    node.resume();
    const [acquired] = await calls;
    expect(await node.cli("MGET", "a", "b", "c")).toEqual([toExtend.value, null, acquired.value]);
    expect(Number(await node.cli("PTTL", "a"))).toBeGreaterThan(HOUR);
  });

  test("a server that takes 300 ms for each reply grants a single try", async () => {
    const { port } = await server();
    const proxy = await startProxy(port);
    cleanUp(() => proxy[Symbol.asyncDispose]());
    proxy.delay(300, "down");
    const lock = await new Redlock([await connected(proxy)], ONCE).acquire(["a"], HOUR);
    await (await lock.extend(HOUR)).release();
  });

  test("the wait ends if the server stays dead", async () => {
    const node = await server();
    const redlock = new Redlock([await connected(node)], ONCE);
    await redlock.acquire(["a"], HOUR);
    node.pause();
    const failed = failure(redlock.acquire(["b"], HOUR));
    await node.kill();
    expect(await failed).toBeInstanceOf(ExecutionError);
  });

  test.each([
    ["the default wait", HOUR, {}],
    ["an explicit nodeTimeoutMs", HOUR, { holdfast: { nodeTimeoutMs: 50 } }],
  ])("%s limits the wait", async (_, duration, settings) => {
    const node = await server();
    const redlock = new Redlock([await connected(node)], { ...ONCE, ...settings });
    await redlock.acquire(["a"], HOUR, { retryCount: -1 });
    node.pause();
    expect(await failure(redlock.acquire(["b"], duration))).toBeInstanceOf(ExecutionError);
    node.resume();
  });
});

describe("several clients of one server", () => {
  test("its databases form a quorum that excludes redlock, with one warning", async () => {
    const node = await server();
    const warning = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    cleanUp(() => warning.mockRestore());
    // The warning comes once per process, so no earlier test may share a server.
    const clients = () => [0, 1, 2].map((db) => clientOf(node, { db }));
    const [mine] = [new Redlock(clients(), FEW_RETRIES), new Redlock(clients())];
    await expectExclusion(mine, new Redlock5(clients(), FEW_RETRIES));
    const shared = warning.mock.calls.filter(([text]) => String(text).includes("3 clients lead to 1 server"));
    expect(shared).toHaveLength(1);
  });

  test("a lock needs a majority of the databases", async () => {
    const node = await server();
    const clients = [0, 1, 2].map((db) => clientOf(node, { db }));
    const redlock = new Redlock(clients, ONCE);
    await clients[0]?.mset("one", "another holder", "two", "another holder");
    await clients[2]?.set("two", "another holder");
    await redlock.acquire(["one"], HOUR, { retryCount: -1 });
    expect(await failure(redlock.acquire(["two"], HOUR))).toBeInstanceOf(ExecutionError);
  });

  test("clients of one database have one vote", async () => {
    const node = await server();
    const redlock = new Redlock([clientOf(node), clientOf(node), clientOf(node)], FEW_RETRIES);
    await expectExclusion(redlock, new Redlock5([clientOf(node)], FEW_RETRIES));
    const [stats] = await Promise.all((await redlock.acquire(["b"], HOUR)).attempts);
    expect(stats?.membershipSize).toBe(1);
  });

  test("one database under two addresses is refused", async () => {
    const node = await server();
    const proxy = await startProxy(node.port);
    cleanUp(() => proxy[Symbol.asyncDispose]());
    const redlock = new Redlock([clientOf(node), clientOf(proxy)]);
    expect(await failure(redlock.acquire(["a"], HOUR))).toMatchObject({ code: "CONFIG_INVALID" });
  });
});

describe("under trust, a single try gets the lock after FLUSHALL", () => {
  test.each([[[0]], [[1, 2, 3]]])("in the databases %j of one server", async (databases) => {
    const node = await server();
    const redlock = new Redlock(
      databases.map((db) => clientOf(node, { db })),
      { ...ONCE, holdfast: { restartGuard: "trust" } },
    );
    for (let round = 0; round < 3; round++) {
      await Promise.all((await redlock.acquire(["a"], HOUR)).attempts);
      await node.cli("FLUSHALL");
    }
    expect(await redlock.using(["a"], HOUR, async () => "ran")).toBe("ran");
  });
});

describe("under fake timers", () => {
  function fakeTimers(): void {
    // oxlint-disable-next-line no-restricted-properties -- They are the subject of these tests.
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
    cleanUp(() => void vi.useRealTimers());
  }

  test("a call still waits for a flushed server", async () => {
    const node = await server();
    const client = await connected(node);
    const redlock = new Redlock([client], ONCE);
    await (await redlock.acquire(["a"], HOUR)).release();
    await client.flushall();
    fakeTimers();
    await (await redlock.acquire(["a"], HOUR)).release();
    vi.useRealTimers();
  });

  test("a lock on ioredis-mock expires when they advance past its duration", async () => {
    class RedisMock {
      readonly options = {};
      duplicate(): void {}
    }
    const redlock = new Redlock([new RedisMock()], ONCE);
    cleanUp(() => redlock.quit());
    fakeTimers();
    const lock = await redlock.lock("faked", HOUR);
    await vi.advanceTimersByTimeAsync(HOUR - 1);
    await lock.extend(HOUR);
    await vi.advanceTimersByTimeAsync(HOUR - 1);
    expect(await failure(redlock.lock("faked", HOUR))).toBeInstanceOf(ExecutionError);
    await vi.advanceTimersByTimeAsync(1);
    expect((await failure(lock.unlock())).message).toContain("Unable to fully release");
    await (await redlock.lock("faked", HOUR)).unlock();
  });
});

describe("old clients exclude redlock", () => {
  test.each([1, 3])("ioredis 4, with a database and a key prefix, on %i servers", async (size) => {
    const { nodes } = await servers(size);
    const clients = () => nodes.map((node) => clientOf(node, { db: 2, keyPrefix: "app:" }, Redis4));
    await expectExclusion(
      new Redlock(clients(), onNewServers(nodes, FEW_RETRIES)),
      new Redlock5(clients(), FEW_RETRIES),
    );
  });

  test("a Cluster client of ioredis 4", async () => {
    const cluster = await startRedisCluster();
    cleanUp(() => cluster[Symbol.asyncDispose]());
    const client = new Redis4.Cluster([...cluster.urls]);
    cleanUp(() => client.disconnect());
    await expectExclusion(new Redlock([client], FEW_RETRIES), new Redlock5([client], FEW_RETRIES));
  });

  test("node-redis 3, with a select that has no reply yet", async () => {
    const node = await server();
    const client = nodeRedis3.createClient({ host: "127.0.0.1", port: node.port });
    cleanUp(() => client.end(false));
    const redlock = new Redlock([client], FEW_RETRIES);
    client.select(2);
    await redlock.lock("early", 60_000);
    await expect(new Redlock4([client], FEW_RETRIES).lock("early", 60_000)).rejects.toThrow("Exceeded");
    await redlock.quit();
  });

  test("node-redis 3, with a database, a prefix and a later auth", async () => {
    const node = await server();
    await node.cli("CONFIG", "SET", "requirepass", "secret");
    const client = nodeRedis3.createClient({ host: "127.0.0.1", port: node.port, prefix: "app:", db: "2" });
    cleanUp(() => client.end(false));
    const redlock = new Redlock([client], FEW_RETRIES);
    client.auth("secret");
    await expectExclusion(redlock, new Redlock4([client], FEW_RETRIES));
    await redlock.quit();
  });
});

describe.each([
  ["redlock 4", Redlock4],
  ["holdfast/redlock", Redlock],
])("bluebird with %s", (_, Library) => {
  test("Promise.using releases the lock of a disposer, also after an error", async () => {
    const node = await server();
    const redlock = new Library([clientOf(node)], ONCE);
    const using = <T>(body: (lock: Lock) => Promise<T>) => bluebird.using(redlock.disposer("a", HOUR), body);
    expect(await using(async ({ value }) => value === (await node.cli("GET", "a")))).toBe(true);
    expect((await failure(using(() => using(async () => {})))).name).toBe("LockError");
    expect(await node.cli("EXISTS", "a")).toBe(0);
  });

  test("promises have tap, done and a catch by class", async () => {
    const redlock = new Library([clientOf(await server())], ONCE);
    const lock = () => redlock.lock("a", HOUR) as unknown as BluebirdMethods;
    const held = await lock().tap(() => "ignored");
    expect(held).toBeInstanceOf(Library.Lock);
    // oxlint-disable-next-line promise/valid-params -- bluebird's catch takes a class.
    const catching = (errorClass: unknown) => lock().catch(errorClass, () => "held");
    expect(await catching(Library.LockError)).toBe("held");
    expect((await failure(catching(TypeError))).name).toBe("LockError");
    expect(await new Promise((resolve) => lock().done(undefined, resolve))).toBeInstanceOf(Library.LockError);
    expect(redlock).toMatchObject({ retryCount: 0, servers: { length: 1 } });
  });
});
