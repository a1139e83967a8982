/** `holdfast/redlock` beside the real redlock, on the same servers: the same shape, mutual exclusion both ways, and its defects gone. */
import { createRequire } from "node:module";

import { Redis } from "ioredis";
import { Redis as Redis5 } from "ioredis5";
import { describe, expect, test } from "vitest";

import type { HoldfastEvent } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import Redlock, {
  ExecutionError,
  Lock,
  Redlock as NamedRedlock,
  type RedlockAbortSignal,
  ResourceLockedError,
} from "../../src/integrations/redlock/index.ts";
import { failure, isSignalledInTime } from "../harness/failure.ts";
import { fleetsFor, untilAllGrant, quarantineAfterRestart, untilOnAllNodes } from "../harness/fleet.ts";
import { MUST_EXIT, runScript } from "../harness/program.ts";
import { endLockOn } from "../harness/end-lock.ts";

interface TheirLock {
  readonly expiration: number;
  release(): Promise<unknown>;
  extend(ms: number): Promise<TheirLock>;
}
type TheirRedlock = new (
  clients: unknown[],
  settings?: object,
) => { on(event: "error", heard: () => void): void; acquire(keys: string[], ms: number): Promise<TheirLock> };
const require = createRequire(import.meta.url);
const Theirs = (require("redlock") as { default: TheirRedlock }).default;

/** Longer than a test may take. */
const LONG_MS = 500_000;
/** For routines that wait for an automatic extension, which comes after a third of it. */
const EXTENDED_MS = 6_000;

const cleanUp = afterEachTest();
const servers = fleetsFor(cleanUp);

/** Defaults to the ioredis major that redlock was written for. */
function clientsOf<C extends { disconnect(): void; on(event: "error", heard: () => void): unknown }>(
  cluster: Cluster,
  Client: new (url: string) => C,
): C[] {
  const clients = cluster.urls.map((url) => new Client(url));
  for (const client of clients) client.on("error", () => {});
  cleanUp(() => clients.forEach((client) => client.disconnect()));
  return clients;
}

function ours(cluster: Cluster, settings?: ConstructorParameters<typeof Redlock>[1]): Redlock {
  const redlock = new Redlock(clientsOf(cluster, Redis5), settings);
  cleanUp(() => redlock.quit().catch(() => {}));
  return redlock;
}

function theirs(cluster: Cluster, settings: object = { retryCount: 0 }): InstanceType<TheirRedlock> {
  const redlock = new Theirs(clientsOf(cluster, Redis5), settings);
  redlock.on("error", () => {});
  return redlock;
}

describe("compatibility with redlock 5", () => {
  test.each([1, 3])(
    "acquires and extends a lock with a duration of thousands of years on %i nodes",
    async (size) => {
      const cluster = await servers(size);
      const redlock = ours(cluster);
      await untilAllGrant(redlock);
      const duration = Math.floor(Number.MAX_SAFE_INTEGER / 10);
      const ttls = () =>
        Promise.all(cluster.nodes.map(async (node) => Number(await node.cli("PTTL", "long"))));
      const lock = await redlock.acquire(["long"], duration);
      await waitFor(async () => (await ttls()).every((ttl) => Math.abs(ttl - duration) < 10_000), {
        what: "every node has it",
      });
      const longer = await lock.extend(3 * duration);
      await Promise.all(longer.attempts);
      for (const ttl of await ttls()) expect(Math.abs(ttl - 3 * duration)).toBeLessThan(10_000);
      expect(longer.expiration).toBeGreaterThan(Date.now() + 2 * duration);
      await longer.release();
      expect(await cluster.nodes[0]?.cli("GET", "long")).toBe(null);
    },
  );

  test("a year-long lock quarantines a restarted node for at most a day", async () => {
    const cluster = await servers(3);
    const redlock = ours(cluster);
    await untilAllGrant(redlock);
    await redlock.acquire(["long"], 365 * 86_400_000);
    await untilOnAllNodes(cluster, "long");
    const DAY_MS = 86_400_000;
    expect(await quarantineAfterRestart(cluster, DAY_MS / 2)).toBeCloseTo(DAY_MS, -7);
  });

  test("a failed acquire reports every attempt, and releases its partial locks before it rejects", async () => {
    const cluster = await servers(3);
    const redlock = ours(cluster, { retryCount: 3, retryDelay: 50, retryJitter: 10 });
    for (const node of cluster.nodes.slice(1)) await node.cli("SET", "{a}", "another holder", "PX", 60_000);
    const error = await failure(redlock.acquire(["{a}", "{a}b"], 10_000));
    expect(error).toBeInstanceOf(ExecutionError);
    expect(await cluster.nodes[0]?.cli("EXISTS", "{a}", "{a}b")).toBe(0);
    const attempts = await Promise.all((error as ExecutionError).attempts);
    expect(attempts).toHaveLength(4);
    for (const { votesAgainst } of attempts) {
      expect(votesAgainst.size).toBeGreaterThanOrEqual(2);
      for (const vote of votesAgainst.values()) {
        expect(vote).toBeInstanceOf(ResourceLockedError);
        expect(vote.message).toBe("The operation was applied to: 0 of the 2 requested resources.");
        expect(vote.cause).toMatchObject({
          message: expect.stringContaining("held by another holder") as string,
        });
      }
    }
  });

  test("acquire throws ExecutionError after all retries if the client's connection has ended", async () => {
    const client = new Redis5({ port: 1, retryStrategy: () => null });
    client.on("error", () => {});
    const redlock = new Redlock([client], { retryCount: 2 });
    for (let i = 0; i < 2; i++) {
      const error = await failure(redlock.acquire(["a"], LONG_MS));
      expect(error).toBeInstanceOf(ExecutionError);
      expect((error as ExecutionError).attempts).toHaveLength(3);
    }
  });

  test("rejects a non-integer duration with redlock's error message", async () => {
    const redlock = ours(await servers(1));
    for (const duration of [1.5, Number.NaN, Number.MAX_SAFE_INTEGER / 10])
      expect(await failure(redlock.acquire(["a"], duration))).toMatchObject({
        code: "OPTION_RANGE",
        message: "Duration must be an integer value in milliseconds.",
      });
  });
});

describe("the redlock 5 API", () => {
  test("a Lock has resources, value, expiration and attempts, and can be extended and released", async () => {
    const cluster = await servers(3);
    const redlock = ours(cluster);
    await untilAllGrant(redlock);
    const lock = await redlock.acquire(["a", "b"], LONG_MS);
    expect(lock).toBeInstanceOf(Lock);
    expect(lock.resources).toEqual(["a", "b"]);
    expect(lock.redlock).toBe(redlock);
    expect(lock.expiration - Date.now()).toBeGreaterThan(0.8 * LONG_MS);
    expect(lock.expiration - Date.now()).toBeLessThan(LONG_MS);
    const [stats] = await Promise.all(lock.attempts);
    expect(stats).toMatchObject({ membershipSize: 3, quorumSize: 2 });
    expect(stats?.votesFor.size).toBe(3);
    expect(await cluster.nodes[0]?.cli("GET", "a")).toBe(lock.value);
    const extended = await lock.extend(2 * LONG_MS);
    expect(lock.expiration).toBe(0);
    expect(extended.expiration - Date.now()).toBeGreaterThan(1.8 * LONG_MS);
    expect(extended.fence).toBe(lock.fence);
    await extended.release();
    expect(extended.expiration).toBe(0);
    const next = await redlock.acquire(["a"], LONG_MS);
    expect(next.fence).toBeGreaterThan(lock.fence);
    await next.release();
  });

  test("the named Redlock export accepts a single string resource and ioredis 6 clients", async () => {
    const cluster = await servers(1);
    const redlock = new NamedRedlock(clientsOf(cluster, Redis));
    const lock = await redlock.acquire("a", LONG_MS);
    expect([lock.resource, lock.resources]).toEqual(["a", ["a"]]);
    await redlock.quit();
    expect(await failure(redlock.acquire("a", LONG_MS))).toBeInstanceOf(ExecutionError);
  });

  test("quit() aborts using() routines and waits for them to release, but leaves other locks to expire", async () => {
    const cluster = await servers(3);
    const [redlock, others] = [ours(cluster), ours(cluster)];
    const left = await redlock.acquire(["left"], 60_000);
    const order: string[] = [];
    let quitting: Promise<unknown> = Promise.resolve();
    const work = redlock.using(["work"], 60_000, async (signal) => {
      quitting = redlock.quit().then(() => order.push("quit"));
      order.push(signal.aborted ? "told" : "not told");
      const early = await failure(others.acquire(["work"], LONG_MS, { retryCount: 0 }));
      expect(early).toBeInstanceOf(ExecutionError);
      order.push("stops");
    });
    await work;
    await quitting;
    expect(order).toEqual(["told", "stops", "quit"]);
    await (await others.acquire(["work"], LONG_MS)).release();
    expect(await failure(others.acquire(["left"], LONG_MS, { retryCount: 0 }))).toBeInstanceOf(
      ExecutionError,
    );
    expect(left.lease.isHeld()).toBe(true);
  });

  test("acquiring a held lock throws an ExecutionError that names the holder once the retries run out", async () => {
    const cluster = await servers(3);
    const redlock = ours(cluster, { retryCount: 2, retryDelay: 50, retryJitter: 0 });
    const redlock2 = ours(cluster, { retryCount: 0 });
    for (const each of [redlock, redlock2]) await untilAllGrant(each);
    const errors: Error[] = [];
    redlock.on("error", (error: Error) => errors.push(error));
    const lock = await redlock.acquire(["a"], LONG_MS);
    const began = performance.now();
    const error = await failure(redlock.acquire(["a"], LONG_MS));
    expect(performance.now() - began).toBeGreaterThan(80);
    expect(error).toBeInstanceOf(ExecutionError);
    expect(error.message).toMatch(/^The operation was unable to achieve a quorum during its retry window/);
    const foreign = (await failure(redlock2.acquire(["a"], LONG_MS))) as unknown as ExecutionError;
    const [stats] = await Promise.all(foreign.attempts);
    expect(stats?.votesAgainst.size).toBeGreaterThanOrEqual(2);
    expect(
      [...(stats?.votesAgainst.values() ?? [])].every((vote) => vote instanceof ResourceLockedError),
    ).toBe(true);
    expect(String(foreign.cause)).toContain(`held by ${lock.value}`);
    // A held lock emits no error event.
    expect(errors).toEqual([]);
  });

  test("Redlock.using() auto-extends the lock, and passes through the routine's result or error", async () => {
    const cluster = await servers(3);
    const redlock = ours(cluster);
    const result = await redlock.using(["a"], EXTENDED_MS, async (signal: RedlockAbortSignal, context) => {
      await waitFor(() => context.extensions > 0, { what: "it was extended" });
      expect(signal.aborted).toBe(false);
      expect(signal.error).toBeUndefined();
      return context.fence;
    });
    expect(result).toBeGreaterThan(0);
    const thrown = new Error("the routine's own");
    expect(
      await failure(redlock.using(["a"], LONG_MS, { retryCount: 0 }, () => Promise.reject(thrown))),
    ).toBe(thrown);
    await (await redlock.acquire(["a"], LONG_MS)).release();
  });

  test("Redlock.using() aborts the signal and rejects if the lock is lost, even if the routine succeeds", async () => {
    const cluster = await servers(1);
    const redlock = ours(cluster);
    const error = await failure(
      redlock.using(["a"], EXTENDED_MS, async (signal) => {
        await endLockOn(cluster.nodes[0]!, "a");
        await waitFor(() => signal.aborted, { what: "it is told" });
        expect(signal.error).toMatchObject({ name: "ExecutionError", cause: { code: "LEASE_LOST" } });
        return "done all the same";
      }),
    );
    expect(error).toBeInstanceOf(ExecutionError);
    expect(String(error.cause)).toContain("no longer holds it");
  });

  test("rejects an empty client list, custom scripts, invalid durations and a non-function routine", async () => {
    const cluster = await servers(1);
    const redlock = ours(cluster);
    expect(() => new Redlock([])).toThrow("at least one redis client");
    expect(() => new Redlock(redlock.clients, {}, { acquireScript: () => "return 1" })).toThrow(
      /acquireScript/,
    );
    for (const duration of [0, 1.5, -1, Number.NaN])
      expect(await failure(redlock.acquire(["a"], duration))).toMatchObject({ code: "OPTION_RANGE" });
    expect(await failure(redlock.using(["a"], LONG_MS, "no function" as never))).toMatchObject({
      code: "OPTION_RANGE",
    });
  });

  test("accepts durations below holdfast's minimum TTL and above its default maximum", async () => {
    const cluster = await servers(3);
    const redlock = ours(cluster);
    const short = await redlock.acquire(["short"], 100);
    expect(short.expiration - Date.now()).toBeLessThanOrEqual(100);
    await sleep(120);
    expect(await failure(short.extend(100))).toBeInstanceOf(ExecutionError);
    const long = await redlock.acquire(["long"], 600_000);
    expect(long.expiration - Date.now()).toBeGreaterThan(590_000);
    await long.release();
  });

  test("releasing an expired lock throws ExecutionError", async () => {
    const cluster = await servers(1);
    const lock = await ours(cluster).acquire(["a"], 500);
    await waitFor(() => !lock.lease.isHeld(), { what: "it has expired" });
    const error = await failure(lock.release());
    expect(error).toBeInstanceOf(ExecutionError);
    expect(error.cause).toMatchObject({ lossCause: "expired" });
  });
});

describe("the redlock 4 API", () => {
  test("redlock 4's lock, unlock, extend and acquireWithOptions work with promises and callbacks", async () => {
    const cluster = await servers(1);
    const redlock = ours(cluster);
    const lock = await redlock.lock("a", LONG_MS);
    await redlock.unlock(await redlock.extend(lock, 2 * LONG_MS));
    const again = await redlock.lockWithOptions("a", LONG_MS, { retryCount: 0 });
    const taken = await new Promise((resolve) => {
      redlock.acquireWithOptions("a", LONG_MS, { retryCount: 0 }, (error) => resolve(error)).catch(() => {});
    });
    expect(taken).toBeInstanceOf(Redlock.LockError);
    await new Promise<void>((resolve, reject) => {
      again.unlock((error) => (error === null ? resolve() : reject(error as Error))).catch(() => {});
    });
    const viaCallback = await new Promise<Lock | undefined>((resolve) => {
      void redlock.lock("a", LONG_MS, (_error, result) => resolve(result));
    });
    expect(viaCallback).toBeInstanceOf(Redlock.Lock);
    await viaCallback?.unlock();
  });
});

describe.each([1, 3])("side by side with redlock 5 on %i nodes", (size) => {
  test("holdfast/redlock and redlock 5 exclude each other until the lock is released", async () => {
    const cluster = await servers(size);
    // Clients that must get the lock tolerate a slow reply.
    const [mine, hasty, other] = [ours(cluster), ours(cluster, { retryCount: 0 }), theirs(cluster)];
    const lock = await mine.acquire(["a"], LONG_MS);
    await expect(other.acquire(["a"], LONG_MS)).rejects.toThrow("unable to achieve a quorum");
    await lock.release();
    const theirLock = await other.acquire(["a"], LONG_MS);
    expect(await failure(hasty.acquire(["a"], LONG_MS))).toBeInstanceOf(ExecutionError);
    const extended = await theirLock.extend(LONG_MS);
    expect(await failure(hasty.acquire(["a", "b"], LONG_MS))).toBeInstanceOf(ExecutionError);
    await extended.release();
    await (await mine.acquire(["a", "b"], LONG_MS)).release();
  });

  test("a counter incremented under both holdfast/redlock and redlock 5 loses no update", async () => {
    const cluster = await servers(size);
    const mine = ours(cluster, { retryCount: -1, retryDelay: 10, retryJitter: 5 });
    // redlock 5 keeps a split vote's keys until its call fails, and counts them against itself. With `retryCount: -1`, it can block the key forever.
    const other = theirs(cluster, { retryCount: 3, retryDelay: 10, retryJitter: 5 });
    const takeTheirs = (): Promise<TheirLock> =>
      other.acquire(["counter"], 30_000).catch((error: Error) => {
        if (error.name !== "ExecutionError") throw error;
        return sleep(10).then(takeTheirs);
      });
    let count = 0;
    const countUp = async (take: () => Promise<{ release(): Promise<unknown> }>) => {
      for (let i = 0; i < 10; i++) {
        const lock = await take();
        const read = count;
        await sleep(1);
        count = read + 1;
        await lock.release();
      }
    };
    await Promise.all([
      countUp(() => mine.acquire(["counter"], LONG_MS)),
      countUp(() => mine.acquire(["counter"], LONG_MS)),
      countUp(takeTheirs),
      countUp(takeTheirs),
    ]);
    expect(count).toBe(40);
  });
});

describe("cases that redlock gets wrong", () => {
  test("holdfast/redlock allows no second holder when a majority restarts empty", async () => {
    const cluster = await servers(3);
    const states = new Map<string, string>();
    const observer = (event: HoldfastEvent) => {
      if (event.type === "node") states.set(event.node, event.state);
    };
    const [mine, other] = [ours(cluster), ours(cluster, { retryCount: 3, holdfast: { observer } })];
    // A live holder would put the lock back, and the servers would refuse for that reason.
    await (await mine.acquire(["a"], LONG_MS)).lease.detach();
    await cluster.nodes[0]?.kill();
    await cluster.nodes[0]?.restartEmpty();
    await cluster.nodes[1]?.kill();
    await cluster.nodes[1]?.restartEmpty();
    const refused = failure(other.acquire(["a"], LONG_MS));
    const isWaiting = () => [...states.values()].sort().join() === "admitted,quarantined,quarantined";
    await waitFor(isWaiting, { what: "both servers are in quarantine" });
    await other.quit();
    expect(await refused).toBeInstanceOf(Error);
  });

  test("Redlock.using() aborts the signal before the lock expires if the quorum is lost", async () => {
    const cluster = await servers(3);
    const redlock = ours(cluster);
    let isInTime = false;
    const error = await failure(
      redlock.using(["a"], 2_000, async (signal, { lock }) => {
        for (const node of cluster.nodes.slice(0, 2)) node.pause();
        isInTime = await isSignalledInTime(lock.lease);
        isInTime &&= signal.aborted;
        for (const node of cluster.nodes) node.resume();
      }),
    );
    expect(isInTime).toBe(true);
    expect(error).toBeInstanceOf(ExecutionError);
  });

  test("the process exits after quitting only its own Redis clients, without redlock.quit()", async () => {
    const cluster = await servers(3);
    const stdout = await runScript(`
      import { Redis } from "ioredis";
      import Redlock from "holdfast/redlock";
      const clients = ${JSON.stringify(cluster.urls)}.map((url) => new Redis(url));
      const redlock = new Redlock(clients);
      const lock = await redlock.acquire(["exit"], ${LONG_MS});
      await lock.release();
      for (const client of clients) await client.quit();
      console.log("at the end");
      ${MUST_EXIT}`);
    expect(stdout).toContain("at the end");
  });
});
