/** Tests the harness on real servers, without the library: a fault test proves nothing if its fault did not happen. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { Redis } from "ioredis";
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";

import { startReplicaSet } from "../../lab/chaos/servers/replica-set.ts";
import {
  clientPauseWrite,
  type ClientProcess,
  type Cluster,
  clockShimEnv,
  clockShimUnavailable,
  debugSleep,
  evictionPolicy,
  fillMemory,
  flushAll,
  freeMemory,
  NodeClock,
  noPassword,
  type Proxy,
  proxied,
  replicaOfCycle,
  requirePassword,
  scriptFlush,
  type ServerNode,
  sleep,
  spawnClient,
  startCluster,
  startProxy,
  waitFor,
} from "../harness/index.ts";

const cleanups: (() => Promise<unknown> | void)[] = [];
async function cleanUp(): Promise<void> {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
}
afterEach(cleanUp);

function first<T>(list: readonly T[]): T {
  const [one] = list;
  if (one === undefined) throw new Error("expected at least one");
  return one;
}

async function infoOf(node: ServerNode, field: string): Promise<string | undefined> {
  return new RegExp(`^${field}:(.*?)\\r?$`, "m").exec(String(await node.cli("INFO")))?.[1];
}

async function microsOf(node: ServerNode): Promise<bigint> {
  const [seconds = "", micros = ""] = (await node.cli("TIME")) as string[];
  return BigInt(seconds) * 1_000_000n + BigInt(micros);
}

/** The reading of the clock lies between two of ours, shifted by `aheadMs`. */
async function expectAhead(read: () => Promise<unknown>, aheadMs: number): Promise<void> {
  const before = Date.now();
  const ms = Number(await read()) - aheadMs;
  expect(ms).toBeGreaterThan(before - 100);
  expect(ms).toBeLessThan(Date.now() + 100);
}

const clockOf = (node: ServerNode) => async () => (await microsOf(node)) / 1_000n;

function connect(port: number): Redis {
  const redis = new Redis(port, "127.0.0.1", {
    protocol: 2,
    enableReadyCheck: false,
    retryStrategy: null,
    maxRetriesPerRequest: 0,
    autoResendUnfulfilledCommands: false,
  });
  redis.on("error", () => {});
  cleanups.push(() => redis.disconnect());
  return redis;
}

function answered(promise: Promise<unknown>, withinMs: number): Promise<boolean> {
  return Promise.race([promise.then(() => true), sleep(withinMs).then(() => false)]);
}

describe("test servers", () => {
  let cluster: Cluster;
  let node: ServerNode;
  beforeAll(async () => {
    cluster = await startCluster(5);
    node = first(cluster.nodes);
  });
  afterAll(() => cluster.stop());

  test("the harness starts five servers, each on its own port", async () => {
    expect(await Promise.all(cluster.nodes.map((each) => each.cli("PING")))).toEqual(Array(5).fill("PONG"));
    expect(new Set(cluster.urls).size).toBe(5);
    for (const { pid = 0 } of cluster.nodes) expect(() => process.kill(pid, 0)).not.toThrow();
  });

  test("a killed test server restarts empty on the same port, with a new run_id", async () => {
    const { pid = 0, url } = node;
    const runId = await infoOf(node, "run_id");
    await node.cli("SET", "a", 1);
    await node.kill();
    expect(node).toMatchObject({ state: "dead", pid: undefined });
    expect(() => process.kill(pid, 0)).toThrow("ESRCH");
    await expect(node.cli("PING")).rejects.toThrow();
    await node.restartEmpty();
    expect(node).toMatchObject({ state: "up", url });
    expect(await node.cli("EXISTS", "a")).toBe(0);
    expect(await infoOf(node, "run_id")).not.toBe(runId);
  });

  test("the harness notices a server that crashes", async () => {
    await node.cli("DEBUG", "SEGFAULT").catch(() => {});
    await waitFor(() => node.state === "dead", { what: "the server has ended" });
    await node.start();
    await expect(node.start()).rejects.toThrow("already running");
  });

  test("a paused test server executes pending commands when it resumes", async () => {
    const redis = connect(node.port);
    await redis.ping();
    node.pause();
    expect(node.state).toBe("paused");
    const late = redis.set("late", 1);
    expect(await answered(late, 150)).toBe(false);
    node.resume();
    expect(await late).toBe("OK");
    expect(node.state).toBe("up");
  });

  test("dump() returns each key's type, TTL and value", async () => {
    await node.cli("FLUSHALL");
    await node.cli("SET", "text", "t", "PX", 60_000);
    await node.cli("HSET", "hash", "f", "v");
    await node.cli("ZADD", "sorted", 1, "m");
    expect(await node.dump()).toEqual({
      hash: { type: "hash", pttl: -1, value: { f: "v" } },
      sorted: { type: "zset", pttl: -1, value: ["m", "1"] },
      text: { type: "string", pttl: expect.any(Number) as number, value: "t" },
    });
  });

  test("the harness reports why a server failed to start", async () => {
    await expect(startCluster(1, { args: ["--no-such-option", "1"] })).rejects.toThrow(
      /ended at once[^]*no-such-option/,
    );
  });
});

test("with AOF, a simulated power loss drops the last writes, but a kill doesn't", async () => {
  await using cluster = await startCluster(1, { aof: true });
  const node = first(cluster.nodes);
  for (let i = 0; i < 20; i++) await node.cli("SET", `key:${i}`, "x".repeat(30));
  // During an fsync, Redis acknowledges writes but buffers them for up to 2 s.
  const isWritten = async () => /aof_buffer_length:0\r/.test(String(await node.cli("INFO", "persistence")));
  await waitFor(isWritten, { what: "all that was answered is in the file" });
  await node.restart();
  expect(await node.cli("DBSIZE")).toBe(20);
  await node.powerLoss();
  const left = Number(await node.cli("DBSIZE"));
  expect(left).toBeGreaterThan(10);
  expect(left).toBeLessThan(20);
});

// Such an order is refused, unless it is late. Then it starts a second failover, back to the old primary.
test("a planned failover is not ordered again while it is in progress", async () => {
  const set = await startReplicaSet(2, {}, true, { downAfterMs: 30_000 });
  cleanups.push(() => set.stop());
  const [replica, leader] = [set.nodes[1] as ServerNode, set.sentinels?.nodes[0] as ServerNode];
  const cli = vi.spyOn(leader, "cli");
  await set.failOverTo(replica);
  expect(await set.primary()).toBe(replica);
  const replies = cli.mock.settledResults.map(({ value }) => String(value));
  expect(replies).toContain("OK");
  expect(replies.filter((reply) => reply.includes("INPROG"))).toEqual([]);
});

describe.skipIf(clockShimUnavailable() !== undefined)("shimmed server clocks", () => {
  let cluster: Cluster;
  let node: ServerNode;
  let clock: NodeClock;
  beforeAll(async () => {
    cluster = await startCluster(2, { clockShim: true });
    node = first(cluster.nodes);
    if (node.clock === undefined) throw new Error("the node has no clock");
    ({ clock } = node);
  });
  afterEach(() => clock.reset());
  afterAll(() => cluster.stop());

  test("a shimmed clock is accurate at first, and again after reset()", async () => {
    await expectAhead(clockOf(node), 0);
    clock.step(-3_600_000);
    clock.rate(2);
    clock.reset();
    await expectAhead(clockOf(node), 0);
  });

  test("step() moves one server's clock forward or back without affecting the others", async () => {
    clock.step(60_000);
    await expectAhead(clockOf(node), 60_000);
    await expectAhead(clockOf(cluster.nodes[1] ?? node), 0);
    clock.step(-90_000);
    await expectAhead(clockOf(node), -30_000);
  });

  test("a frozen server clock returns exactly the time it was set to", async () => {
    clock.freeze();
    const micros = await microsOf(node);
    await sleep(20);
    expect(await microsOf(node)).toBe(micros);
    clock.setMicros(1_700_000_000_123_456n);
    expect(await microsOf(node)).toBe(1_700_000_000_123_456n);
    clock.step(-1);
    expect(await microsOf(node)).toBe(1_700_000_000_122_456n);
    clock.rate(1);
    clock.freezeAt(1_600_000_000_000_001);
    expect(await microsOf(node)).toBe(1_600_000_000_000_001n);
  });

  test("rate() speeds up a server's clock and its key expiry", async () => {
    // At the true rate, it would outlast the test.
    await node.cli("SET", "short", 1, "PX", 600_000);
    clock.rate(2_000);
    const before = await microsOf(node);
    const began = performance.now();
    await waitFor(async () => (await node.cli("EXISTS", "short")) === 0, { what: "the key expires" });
    const tookMs = performance.now() - began;

    expect(Number((await microsOf(node)) - before) / 1_000).toBeGreaterThan(tookMs * 1_000);
  });

  test("a server's clock offset survives a restart", async () => {
    clock.step(60_000);
    await node.restartEmpty();
    await expectAhead(clockOf(node), 60_000);
  });
});

describe("the fault proxy", () => {
  let cluster: Cluster;
  let node: ServerNode;
  let proxy: Proxy;
  beforeAll(async () => {
    cluster = await startCluster(1);
    node = first(cluster.nodes);
    proxy = first(await proxied(cluster));
  });
  afterEach(async () => {
    proxy.pass();
    await cleanUp();
    await waitFor(() => proxy.connections === 0, { what: "no connection is left in the proxy" });
  });
  afterAll(async () => {
    await proxy.close();
    await cluster.stop();
  });

  async function client(): Promise<Redis> {
    const redis = connect(proxy.port);
    await redis.ping();
    return redis;
  }

  test("the fault proxy forwards traffic in both directions by default", async () => {
    const redis = await client();
    expect(proxy.connections).toBe(1);
    expect(await redis.set("a", "x".repeat(100_000))).toBe("OK");
    expect(await redis.strlen("a")).toBe(100_000);
  });

  test("the fault proxy delays traffic without reordering it", async () => {
    const redis = await client();
    proxy.delay(60, 40, "both");
    const began = performance.now();
    const order: number[] = [];
    const counted = Array.from({ length: 10 }, async () => order.push(await redis.incr("delayed")));
    await Promise.all(counted);
    expect(performance.now() - began).toBeGreaterThan(119);
    expect(order).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
  });

  test("the fault proxy can delay replies without delaying requests", async () => {
    const redis = await client();
    proxy.delay(600_000, "down");
    const reply = redis.set("one-way", 1).catch(() => {});
    await waitFor(async () => (await node.cli("EXISTS", "one-way")) === 1, { what: "it is executed" });
    expect(await answered(reply, 50)).toBe(false);
    proxy.cut();
  });

  test("the fault proxy delivers held requests later, even after their client disconnects", async () => {
    const redis = await client();
    proxy.hold("up");
    void redis.set("held", 1).catch(() => {});
    await sleep(20);
    redis.disconnect();
    await sleep(20);
    expect(await node.cli("EXISTS", "held")).toBe(0);
    proxy.flush("up");
    await waitFor(async () => (await node.cli("EXISTS", "held")) === 1, {
      what: "the late command executes",
    });
  });

  test("when the fault proxy drops replies, the command executes and the connection is reset on recovery", async () => {
    const redis = await client();
    proxy.drop("down");
    const reply = redis.set("unanswered", 1);
    const outcome = reply.catch((error: unknown) => error);
    await waitFor(async () => (await node.cli("EXISTS", "unanswered")) === 1, { what: "it is executed" });
    expect(await answered(outcome, 50)).toBe(false);
    proxy.pass();
    expect(await outcome).toBeInstanceOf(Error);
  });

  test("a request dropped by the fault proxy is never executed", async () => {
    const redis = await client();
    proxy.drop("up");
    const outcome = redis.set("lost", 1).catch((error: unknown) => error);
    expect(await answered(outcome, 50)).toBe(false);
    proxy.pass();
    expect(await outcome).toBeInstanceOf(Error);
    expect(await node.cli("EXISTS", "lost")).toBe(0);
  });

  test("cutBeforeReply() lets the command execute, but fails it for the client", async () => {
    const redis = await client();
    proxy.cutBeforeReply();
    await expect(redis.set("executed", 1)).rejects.toThrow();
    expect(await node.cli("GET", "executed")).toBe("1");
    expect(await (await client()).ping()).toBe("PONG");
  });

  test("cutBeforeReply(text) cuts only the connection that sent the matching request", async () => {
    const [other, redis] = [await client(), await client()];
    proxy.cutBeforeReply("certain");
    await other.set("another", 1);
    await redis.set("another", 1);
    await expect(redis.set("certain", 1)).rejects.toThrow();
    expect(await node.cli("GET", "certain")).toBe("1");
    expect(await other.ping()).toBe("PONG");
  });

  test("the fault proxy can cut connections, refuse new ones and accept them again", async () => {
    const redis = await client();
    const ended = new Promise((resolve) => redis.once("end", resolve));
    await proxy.refuse(true);
    expect(await redis.ping()).toBe("PONG");
    proxy.cut();
    await ended;
    const refused = connect(proxy.port);
    const error = await new Promise((resolve) => refused.once("error", resolve));
    expect(error).toMatchObject({ code: "ECONNREFUSED" });
    proxy.pass();
    await waitFor(
      () =>
        client().then(
          () => true,
          () => false,
        ),
      { what: "it accepts again" },
    );
  });

  test("in blackhole mode, the fault proxy accepts connections but never replies", async () => {
    const redis = await client();
    proxy.blackhole(true);
    const outcomes = [redis, connect(proxy.port)].map((each) => each.ping().catch((error: unknown) => error));
    expect(await answered(Promise.race(outcomes), 80)).toBe(false);
    proxy.blackhole(false);
    for (const outcome of outcomes) expect(await outcome).toBeInstanceOf(Error);
  });

  test("a fault on one proxy doesn't affect another proxy to the same server", async () => {
    await using other = await startProxy(node.port);
    const [cutOff, connected] = [await client(), connect(other.port)];
    proxy.drop();
    const silent = cutOff.ping().catch((error: unknown) => error);
    expect(await connected.ping()).toBe("PONG");
    expect(await answered(silent, 30)).toBe(false);
  });

  test("the fault proxy can forward traffic one byte at a time", async () => {
    const redis = await client();
    proxy.chunk(1);
    expect(await redis.set("bytes", "x".repeat(300))).toBe("OK");
    expect(await redis.get("bytes")).toBe("x".repeat(300));
  });

  test("the fault proxy hides a server crash while it drops replies, and passes it on otherwise", async () => {
    const redis = await client();
    proxy.drop("down");
    await node.restartEmpty();
    expect(redis.status).toBe("ready");
    const ended = new Promise((resolve) => redis.once("end", resolve));
    proxy.pass();
    await ended;
    const later = await client();
    const laterEnded = new Promise((resolve) => later.once("end", resolve));
    await node.restartEmpty();
    await laterEnded;
  });
});

describe("server fault injection", () => {
  let cluster: Cluster;
  let node: ServerNode;
  beforeAll(async () => {
    cluster = await startCluster(1);
    node = first(cluster.nodes);
  });
  afterEach(() => node.restartEmpty());
  afterAll(() => cluster.stop());

  test("replicaOfCycle() changes the replication ID, but keeps the run_id and the data", async () => {
    await node.cli("SET", "a", 1);
    const [runId, replId] = [await infoOf(node, "run_id"), await infoOf(node, "master_replid")];
    await replicaOfCycle(node);
    expect(await infoOf(node, "role")).toBe("master");
    expect(await infoOf(node, "run_id")).toBe(runId);
    expect(await infoOf(node, "master_replid")).not.toBe(replId);
    expect(await node.cli("GET", "a")).toBe("1");
  });

  test("flushAll() removes the keys, and scriptFlush() the scripts", async () => {
    const sha = await node.cli("SCRIPT", "LOAD", "return 1");
    await node.cli("SET", "a", 1);
    await flushAll(node);
    expect(await node.dump()).toEqual({});
    expect(await node.cli("SCRIPT", "EXISTS", String(sha))).toEqual([1]);
    await scriptFlush(node);
    expect(await node.cli("SCRIPT", "EXISTS", String(sha))).toEqual([0]);
  });

  test("after fillMemory(), SET fails with OOM, but PEXPIRE and DEL still work", async () => {
    await node.cli("SET", "a", 1);
    await fillMemory(node);
    await expect(node.cli("SET", "b", 1)).rejects.toThrow("OOM");
    expect(await node.cli("PEXPIRE", "a", 60_000)).toBe(1);
    expect(await node.cli("DEL", "a")).toBe(1);
    await freeMemory(node);
    expect(await node.cli("SET", "b", 1)).toBe("OK");
    await evictionPolicy(node, "allkeys-lru", 0);
    expect(await node.cli("CONFIG", "GET", "maxmemory-policy")).toEqual(["maxmemory-policy", "allkeys-lru"]);
  });

  test("clientPauseWrite() blocks writes but not reads", async () => {
    const redis = connect(node.port);
    await clientPauseWrite(node, 600_000);
    const written = redis.set("a", 1);
    await waitFor(async () => (await infoOf(node, "blocked_clients")) === "1", {
      what: "the write is blocked",
    });
    expect(await node.cli("GET", "a")).toBeNull();
    await node.cli("CLIENT", "UNPAUSE");
    expect(await written).toBe("OK");
  });

  test("requirePassword() locks out both new and existing connections", async () => {
    const redis = connect(node.port);
    await redis.ping();
    await requirePassword(node, "secret");
    await expect(redis.ping()).rejects.toThrow();
    await expect(connect(node.port).ping()).rejects.toThrow("NOAUTH");
    expect(await node.cli("PING")).toBe("PONG");
    await noPassword(node);
    expect(await connect(node.port).ping()).toBe("PONG");
  });

  test("debugSleep() blocks the server", async () => {
    const redis = connect(node.port);
    await redis.ping();
    const asleep = debugSleep(node, 600).catch(() => {});
    await waitFor(
      async () =>
        !(await answered(
          redis.ping().catch(() => {}),
          500,
        )),
      { what: "a PING gets no reply" },
    );
    await node.kill();
    await asleep;
  });
});

describe("client processes", () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-client-"));
  const script = fileURLToPath(new URL("../../build/test/harness/plain-client.js", import.meta.url));
  afterAll(() => rmSync(folder, { recursive: true }));

  function client(args: string[] = [], env: Record<string, string> = {}): ClientProcess {
    const child = spawnClient(script, args, env);
    cleanups.push(() => child.kill());
    return child;
  }

  test("a test client process returns results, rethrows errors and emits events", async () => {
    const child = client(["100"]);
    expect(await child.call("add", 1, 2)).toBe(103);
    await expect(child.call("fail")).rejects.toThrow("on purpose");
    await expect(child.call("unknown")).rejects.toThrow("no method unknown");
    const heard: unknown[] = [];
    child.on("error", (word) => heard.push(word));
    await child.call("say", "hello");
    expect(heard).toEqual(["hello"]);
  });

  test("a test client process can be paused, and killing it rejects its pending calls", async () => {
    const child = client();
    await child.call("add", 1, 2);
    child.pause();
    const sum = child.call("add", 3, 4);
    expect(await answered(sum, 80)).toBe(false);
    child.resume();
    expect(await sum).toBe(7);
    const unanswered = expect(child.call("never")).rejects.toThrow("SIGKILL");
    await child.kill();
    await unanswered;
    await expect(child.call("add", 1, 2)).rejects.toThrow("has ended");
  });

  test.skipIf(clockShimUnavailable() !== undefined)(
    "the clock of a test client process can be stepped",
    async () => {
      const clock = new NodeClock(join(folder, "clock"));
      cleanups.push(() => clock.close());
      const child = client([], clockShimEnv(clock.controlFile));
      await expectAhead(() => child.call("clock"), 0);
      clock.step(3_600_000);
      await expectAhead(() => child.call("clock"), 3_600_000);
    },
  );
});
