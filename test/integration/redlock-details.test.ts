/**
 * Details of `holdfast/redlock` that programs rely on: attempt results, settings, a routine's signal, and closed clients.
 * redlock.test.ts compares the API with redlock itself.
 */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { Redlock as TheirRedlock } from "@sesamecare-oss/redlock";
import { Redis } from "ioredis5";
import { describe, expect, test } from "vitest";

import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import Redlock, {
  ExecutionError,
  type ExecutionStats,
  Lock,
  ResourceLockedError,
} from "../../src/integrations/redlock/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { failure } from "../harness/failure.ts";
import { HANG_MS, MUST_EXIT } from "../harness/program.ts";

type Settings = ConstructorParameters<typeof Redlock>[1];

/** Longer than a test may take. */
const LONG_MS = 500_000;

const cleanUp = afterEachTest();
const servers = fleetsFor(cleanUp);

function clientsOf(cluster: Cluster, options: object = {}): Redis[] {
  const clients = cluster.urls.map((url) => new Redis(url, options));
  for (const client of clients) client.on("error", () => {});
  cleanUp(() => clients.forEach((client) => client.disconnect()));
  return clients;
}

function over(clients: Redis[], settings?: Settings): Redlock {
  const redlock = new Redlock(clients, settings);
  cleanUp(() => redlock.quit().catch(() => {}));
  return redlock;
}

function statsOf({ attempts }: { readonly attempts: readonly Promise<ExecutionStats>[] }) {
  return Promise.all(attempts);
}

async function failed(work: Promise<unknown>): Promise<ExecutionError> {
  const error = await failure(work);
  expect(error).toBeInstanceOf(ExecutionError);
  return error as unknown as ExecutionError;
}

function faultsTold(redlock: Redlock): Error[] {
  const told: Error[] = [];
  redlock.on("error", (error: Error) => told.push(error));
  return told;
}

describe("attempt statistics", () => {
  test("an extended lock has the votes on its extension", async () => {
    const lock = await over(clientsOf(await servers(1))).acquire(["a"], LONG_MS);
    expect((await statsOf(await lock.extend(LONG_MS))).map(({ votesFor }) => votesFor.size)).toEqual([1]);
  });

  test.each([1, 3])(
    "if the same Redlock instance holds the key, every attempt has a ResourceLockedError from all %i nodes",
    async (size) => {
      const redlock = over(clientsOf(await servers(size)), { retryCount: 2, retryDelay: 30, retryJitter: 0 });
      const lock = await redlock.acquire(["a", "b"], LONG_MS);
      const tries = await statsOf(await failed(redlock.acquire(["c", "b"], LONG_MS)));
      expect(tries).toHaveLength(3);
      for (const { votesFor, votesAgainst, membershipSize } of tries) {
        expect([membershipSize, votesFor.size, votesAgainst.size]).toEqual([size, 0, size]);
        for (const vote of votesAgainst.values()) {
          expect(vote).toBeInstanceOf(ResourceLockedError);
          expect(vote.cause).toMatchObject({
            message: expect.stringContaining(`held by ${lock.value}`) as string,
          });
        }
      }
    },
  );

  test("a lock's attempt statistics resolve only after the last node answers, and include its vote", async () => {
    const cluster = await servers(3);
    const redlock = over(clientsOf(cluster));
    await (await redlock.acquire(["warm"], LONG_MS)).release();
    cluster.nodes[2]?.pause();
    const lock = await redlock.acquire(["a"], LONG_MS);
    const [said] = lock.attempts;
    expect(await Promise.race([said, sleep(20)])).toBeUndefined();
    cluster.nodes[2]?.resume();
    expect((await said)?.votesFor.size).toBe(3);
  });

  test("an extended lock reports the votes of the extension", async () => {
    const cluster = await servers(3);
    const redlock = over(clientsOf(cluster));
    const lock = await redlock.acquire(["a"], LONG_MS);
    await statsOf(lock);
    await cluster.nodes[2]?.cli("SET", "a", "another holder", "PX", 60_000);
    const longer = await lock.extend(2 * LONG_MS);
    const [stats] = await statsOf(longer);
    expect([stats?.votesFor.size, stats?.votesAgainst.size]).toEqual([2, 1]);
    for (const vote of stats?.votesAgainst.values() ?? []) expect(vote).toBeInstanceOf(ResourceLockedError);
  });

  test("retries an extension that too few nodes answer, and reports every attempt", async () => {
    const cluster = await servers(3);
    const redlock = over(clientsOf(cluster), {
      retryCount: -1,
      retryDelay: 100,
      holdfast: { nodeTimeoutMs: 250 },
    });
    const lock = await redlock.acquire(["a"], 20_000);
    const told = faultsTold(redlock);
    for (const node of cluster.nodes.slice(1)) node.pause();
    const once = await failed(redlock.extend(lock, 20_000, { retryCount: 0 }));
    expect(await statsOf(once)).toHaveLength(1);
    told.length = 0;
    const extending = lock.extend(20_000);
    await waitFor(() => told.length > 0, { what: "a try has failed" });
    for (const node of cluster.nodes.slice(1)) node.resume();
    const tries = await statsOf(await extending);
    expect(tries.length).toBeGreaterThan(1);
    expect(tries[0]?.votesFor.size).toBeLessThan(2);
    expect(tries.at(-1)?.votesFor.size).toBeGreaterThanOrEqual(2);
  });

  test("extending a lost lock fails at once, even with unlimited retries", async () => {
    const cluster = await servers(3);
    const redlock = over(clientsOf(cluster), { retryCount: -1 });
    const lock = await redlock.acquire(["a"], LONG_MS);
    await statsOf(lock);
    for (const node of cluster.nodes) await node.cli("SET", "a", "another holder", "PX", 60_000);
    const [stats] = await statsOf(await failed(lock.extend(10_000)));
    expect(stats?.votesAgainst.size).toBeGreaterThanOrEqual(2);
    for (const vote of stats?.votesAgainst.values() ?? []) expect(vote).toBeInstanceOf(ResourceLockedError);
  });

  test("release() reports its votes and start time, and fails for a released or expired lock", async () => {
    const cluster = await servers(3);
    const redlock = over(clientsOf(cluster));
    const before = Date.now();
    const first = await redlock.acquire(["a"], LONG_MS);
    const second = await first.extend(LONG_MS);
    const released = await redlock.release(first);
    expect(released.start).toBeGreaterThanOrEqual(before);
    expect((await statsOf(released))[0]?.votesFor.size).toBeGreaterThanOrEqual(2);
    expect((await failed(second.release())).cause).toMatchObject({ lossCause: "released" });
    const expired = await redlock.acquire(["b"], 500);
    await waitFor(() => !expired.lease.isHeld(), { what: "it has expired" });
    const [stats] = await statsOf(await failed(expired.release()));
    expect([stats?.votesFor.size, stats?.votesAgainst.size]).toEqual([0, 3]);
  });

  test("emits 'error' for unreachable nodes, even if the acquire fails", async () => {
    const cluster = await servers(3);
    const redlock = over(clientsOf(cluster), { retryCount: 1, retryDelay: 20, retryJitter: 0 });
    const warm = await redlock.acquire(["a"], LONG_MS);
    // Otherwise the kill could fail a late vote for this lock, which is an error too.
    await statsOf(warm);
    await warm.release();
    const told = faultsTold(redlock);
    for (const node of cluster.nodes.slice(1)) await node.kill();
    const tries = await statsOf(await failed(redlock.acquire(["a"], LONG_MS)));
    expect(tries).toHaveLength(2);
    expect(told).toHaveLength(2);
    expect(told.some((error) => error instanceof ResourceLockedError)).toBe(false);
  });
});

describe("settings, durations and arguments", () => {
  test("coerces invalid settings as redlock does, with a warning", async () => {
    const clients = clientsOf(await servers(1));
    const warned = once(process, "warning");
    const read = (settings: object) => new Redlock(clients, settings).settings;
    expect(read({ retryCount: "3" }).retryCount).toBe(10);
    expect(String(await warned)).toContain('the setting retryCount cannot be "3", and counts as 10');
    expect(read({ retryCount: 1.5, retryDelay: -1, retryJitter: Number.NaN, db: -1 })).toMatchObject({
      retryCount: 2,
      retryDelay: 0,
      retryJitter: 0,
      db: 0,
    });
    expect(read({ retryCount: null, retryDelay: undefined })).toMatchObject({
      retryCount: 10,
      retryDelay: 200,
    });
  });

  test("a per-call driftFactor shortens the lock's expiration", async () => {
    const redlock = over(clientsOf(await servers(1)));
    const lock = await redlock.acquire(["a"], 100_000, { driftFactor: 0.5 });
    expect(lock.expiration - Date.now()).toBeLessThanOrEqual(50_000);
    const longer = await redlock.extend(lock, 200_000, { driftFactor: 0.5 });
    expect(longer.expiration - Date.now()).toBeLessThanOrEqual(100_000);
    expect(longer.expiration - Date.now()).toBeGreaterThan(90_000);
  });

  test("accepts durations up to MAX_SAFE_INTEGER, and rejects larger or negative ones", async () => {
    const redlock = over(clientsOf(await servers(3)));
    const lock = await redlock.acquire(["a"], LONG_MS);
    const longest = await lock.extend(Number.MAX_SAFE_INTEGER);
    expect(longest.expiration).toBeGreaterThan(2 ** 51);
    await longest.release();
    await (await redlock.acquire(["a"], Number.MAX_SAFE_INTEGER)).release();
    for (const duration of [Infinity, 2 ** 53, -5])
      expect(await failure(redlock.acquire(["a"], duration))).toMatchObject({ code: "OPTION_RANGE" });
  });

  test("acquire() and quit() accept a callback, as in redlock 4", async () => {
    const redlock = over(clientsOf(await servers(1)));
    const lock = await new Promise<Lock | undefined>((resolve) => {
      void redlock.acquire("a", LONG_MS, (_error, result) => resolve(result));
    });
    expect(lock).toBeInstanceOf(Lock);
    const error = await new Promise<unknown>((resolve) => void redlock.quit(resolve));
    expect(error).toBe(null);
  });

  test("release(), extend() and unlock() reject an argument that isn't a lock", async () => {
    const redlock = over(clientsOf(await servers(1)));
    for (const lock of [undefined, { resources: ["a"] }, { value: "value" }] as unknown as Lock[])
      for (const use of [redlock.release(lock), redlock.extend(lock, 1_000), redlock.unlock(lock)].map(
        failure,
      ))
        expect(await use).toMatchObject({ code: "OPTION_RANGE", option: "lock" });
  });
});

describe("compatibility with @sesamecare-oss/redlock", () => {
  test("the context of using() exposes the current lock and the number of extensions", async () => {
    const redlock = over(clientsOf(await servers(3)));
    await redlock.using(["a"], 6_000, undefined, async (_signal, context) => {
      const first = context.lock;
      expect([context.extensions, first.fence]).toEqual([0, context.fence]);
      await waitFor(() => context.extensions > 1, { what: "it was extended twice" });
      expect(context.lock.expiration).toBeGreaterThan(first.expiration);
      expect(context.lock.value).toBe(first.value);
      expect(context.lock).toBe(context.lock);
    });
  });

  test("with the db setting, locks use that database and exclude @sesamecare-oss/redlock", async () => {
    const cluster = await servers(1);
    const settings = { db: 2, retryCount: 0 };
    const mine = over(clientsOf(cluster), settings);
    const other = new TheirRedlock(clientsOf(cluster) as never, settings);
    other.on("error", () => {});
    const lock = await mine.acquire(["a"], LONG_MS);
    const [inside] = clientsOf(cluster, { db: 2 });
    expect(await inside?.get("a")).toBe(lock.value);
    await expect(other.acquire(["a"], LONG_MS)).rejects.toThrow("unable to achieve a quorum");
    await lock.release();
    const theirs = await other.acquire(["a"], LONG_MS);
    await failed(mine.acquire(["a"], LONG_MS));
    await theirs.release();
    expect(await cluster.nodes[0]?.cli("EXISTS", "a")).toBe(0);
  });
});

describe("client lifecycle", () => {
  test("a short lock that another process has rebuilt and extended outlasts its first duration", async () => {
    const cluster = await servers(1);
    const [first, second, third] = [1, 2, 3].map(() => over(clientsOf(cluster))) as [
      Redlock,
      Redlock,
      Redlock,
    ];
    await Promise.all(
      [first, second, third].map((each) => each.using([String(Math.random())], LONG_MS, async () => {})),
    );
    // The shorter extension leaves the lock on the server, so a stall can't fail this test.
    const long = await first.acquire(["passed", "on"], LONG_MS);
    const unread = await first.acquire(["kept here"], LONG_MS);
    const { value, expiration } = long;
    await long.extend(300);
    const extended = await new Lock(second, ["passed", "on"], value, [], expiration).extend(LONG_MS);
    await unread.extend(300);
    await (await third.acquire(["kept here"], LONG_MS, { retryCount: -1 })).release();
    expect(await failed(third.acquire(["passed"], LONG_MS, { retryCount: 0 }))).toBeInstanceOf(
      ExecutionError,
    );
    await extended.release();
  });

  test("Redlock instances on the same clients share connections, and quit() on one closes them for all", async () => {
    const cluster = await servers(1);
    const clients = clientsOf(cluster);
    const warnings: Error[] = [];
    const warned = (warning: Error) => void warnings.push(warning);
    process.on("warning", warned);
    cleanUp(() => void process.off("warning", warned));
    const lone = over(clients);
    await (await lone.acquire(["a"], LONG_MS)).release();
    const connections = async () => String(await cluster.nodes[0]?.cli("CLIENT", "LIST")).split("\n").length;
    const before = await connections();
    for (let i = 0; i < 30; i++) {
      const each = new Redlock(clients, { retryCount: i });
      await (await each.acquire(["a"], LONG_MS)).release();
    }
    expect(await connections()).toBe(before);
    expect(warnings.filter(({ name }) => name === "MaxListenersExceededWarning")).toEqual([]);
    await new Redlock(clients).quit();
    const [stats] = await statsOf(await failed(lone.acquire(["a"], LONG_MS)));
    for (const vote of stats?.votesAgainst.values() ?? []) expect(vote.message).toBe("Connection is closed.");
    expect(stats?.votesAgainst.size).toBe(1);
  });

  test("acquire fails after the user quits the clients, and works again once they reconnect", async () => {
    const cluster = await servers(3);
    const clients = clientsOf(cluster);
    const redlock = over(clients, { retryCount: 1, retryDelay: 20 });
    await (await redlock.acquire(["a"], LONG_MS)).release();
    await Promise.all(clients.map((client) => client.quit()));
    await waitFor(() => clients.every(({ status }) => status === "end"), { what: "all have ended" });
    const tries = await statsOf(await failed(redlock.acquire(["a"], LONG_MS)));
    expect(tries.map(({ votesAgainst }) => votesAgainst.size)).toEqual([3, 3]);
    await Promise.all(clients.map((client) => client.connect()));
    await (await redlock.acquire(["a"], LONG_MS)).release();
  });

  test("keeps a held lock and acquires new ones after an outage in which the user's clients gave up", async () => {
    const cluster = await servers(1, { aof: true });
    const clients = clientsOf(cluster, { retryStrategy: () => null });
    const redlock = over(clients);
    await redlock.using(["held"], LONG_MS, async (signal) => {
      await cluster.nodes[0]?.kill();
      await waitFor(() => clients.every(({ status }) => status === "end"), { what: "the client gave up" });
      await cluster.nodes[0]?.restart();
      await (await redlock.acquire(["another"], LONG_MS)).release();
      expect(signal.aborted).toBe(false);
    });
    await (await redlock.acquire(["after"], LONG_MS)).release();
  });

  test("the process exits once its ioredis clients give up reconnecting", async () => {
    const cluster = await servers(1);
    const script = `
      import { Redis } from "ioredis";
      import Redlock from ${JSON.stringify(new URL("../../build/src/integrations/redlock/index.js", import.meta.url).href)};
      const client = new Redis(${JSON.stringify(cluster.urls[0])}, { retryStrategy: () => null });
      client.on("error", () => {});
      const redlock = new Redlock([client], { retryCount: 1 });
      await (await redlock.acquire(["exit"], 5_000)).release();
      console.log("acquired");
      await new Promise((resolve) => client.on("end", resolve));
      await redlock.acquire(["exit"], 5_000).catch(({ name }) => console.log(name));
      ${MUST_EXIT}`;
    const root = fileURLToPath(new URL("../..", import.meta.url));
    const running = promisify(execFile)(process.execPath, ["--input-type=module", "-e", script], {
      cwd: root,
      timeout: HANG_MS,
    });
    const hasLock = new Promise((resolve) => running.child.stdout?.once("data", resolve));
    await Promise.race([hasLock, running]); // A program that fails to start says nothing.
    await cluster.nodes[0]?.kill();
    expect((await running).stdout).toBe("acquired\nExecutionError\n");
  });
});
