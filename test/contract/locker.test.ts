/**
 * One contract for every mode: the same calls give the same answers in memory, on one node, on three and five, and on three of which
 * one is dead. Two lockers stand for two clients throughout.
 */
import { readFileSync } from "node:fs";

import { afterAll, beforeAll, describe, expect, test as base } from "vitest";

import {
  AcquireTimeoutError,
  QuorumUnreachableError,
  createLocker,
  type HoldfastEvent,
  type Lease,
  LeaseLostError,
  type Locker,
  LockerClosedError,
  type LockerOptions,
} from "../../src/index.ts";
import { startCluster } from "../../src/lab/chaos/servers/cluster.ts";
import type { Servers } from "../../src/lab/chaos/servers/server-node.ts";
import { keyFor, startServers, untilAllContacted } from "../harness/fleet.ts";
import { isWhole } from "../harness/extent.ts";
import { clientsOf } from "../harness/modes.ts";
import { dockerUnavailable, startDockerCluster } from "../harness/docker-cluster.ts";
import { sleep, waitFor } from "../../src/lab/chaos/machine/wait-for.ts";

interface Setting {
  readonly name: string;
  readonly servers: number;
  readonly dead: number;
  readonly isCluster?: true;
  options(urls: readonly string[]): LockerOptions;
  /** What is done to the servers first. */
  prepare?(servers: Servers): Promise<unknown>;
}

const TTL_MS = 3_000;
/** A starved machine answers late, and that is not what is tested here. */
const TIMES = { ttlMs: TTL_MS, nodeTimeoutMs: TTL_MS / 3 };

const SETTINGS: readonly Setting[] = [
  { name: "memory", servers: 0, dead: 0, options: () => ({ mode: "memory", ...TIMES }) },
  {
    name: "single",
    servers: 1,
    dead: 0,
    options: ([url = ""]) => ({ mode: "single", nodes: [url], ...TIMES }),
  },
  {
    name: "cluster of 3 masters",
    servers: 3,
    dead: 0,
    isCluster: true,
    options: (nodes) => ({ mode: "cluster", nodes, ...TIMES }),
  },
  ...[1, 3, 4, 5].map((servers): Setting => quorum(`quorum of ${servers}`, servers, 0)),
  quorum("quorum of 3, one of them dead", 3, 1),
  {
    ...quorum("quorum of 3, with no more rights than it needs", 3, 0),
    options: (urls) => ({
      mode: "quorum",
      nodes: urls.map((url) => url.replace("redis://", "redis://holdfast:secret@")),
      ...TIMES,
      keyPrefix: "lock:",
    }),
    prepare: ({ nodes }) =>
      Promise.all(nodes.map((node) => node.cli("ACL", "SETUSER", "holdfast", ...documentedRights()))),
  },
];

/** The access rules of docs/operations.md, with the key patterns it gives for a prefix. */
function documentedRights(): string[] {
  const page = readFileSync(new URL("../../docs/operations.md", import.meta.url), "utf8");
  const [, rules = ""] = /ACL SETUSER holdfast ([^`]+)```/.exec(page) ?? [];
  const [, patterns = ""] = /replace `~\*` by `(~lock:[^`]+)`/.exec(page) ?? [];
  if (rules === "" || patterns === "") throw new Error("docs/operations.md has no access rules any more");
  return rules.trim().replace("~*", patterns).split(/\s+/);
}

function quorum(name: string, servers: number, dead: number): Setting {
  return { name, servers, dead, options: (nodes) => ({ mode: "quorum", nodes, ...TIMES }) };
}

/**
 * Waits until just before the validity ends. On a busy machine timers are late, but keep their order.
 */
async function validityAllButOver(lease: Lease): Promise<void> {
  const { signal } = lease;
  expect(signal.aborted).toBe(false);
  await sleep(lease.remainingMs() - 5);
}

/** `npm run test:docker` runs this on servers in containers. */
const isInContainers = process.env["HOLDFAST_TEST_SERVERS"] === "docker";
const start: (size: number) => Promise<Servers> = isInContainers ? startDockerCluster : startCluster;
const why = isInContainers ? await dockerUnavailable() : undefined;

let tests = 0;

/** `npm test` has each mode; the others differ from them by the number of nodes. */
const chosen = SETTINGS.filter(
  ({ name }) => isWhole || /^(?:memory|single|cluster.*|quorum of 3|.*dead)$/.test(name),
);

describe.skipIf(why !== undefined).each(chosen)(
  `$name${why === undefined ? "" : ` (not run: ${why})`}`,
  { concurrent: true },
  (setting) => {
    let cluster: Servers;
    /** One master decides about a key of a cluster. */
    const voters = setting.isCluster === true ? 1 : setting.servers;
    let urls: string[];
    const create = (more: Partial<LockerOptions> = {}): Locker =>
      createLocker({ ...setting.options(urls), ...more } as LockerOptions);

    beforeAll(async () => {
      cluster =
        setting.isCluster === true
          ? await startServers("cluster", setting.servers)
          : await start(setting.servers);
      urls = cluster.nodes.map(({ url }) => url);
      await setting.prepare?.(cluster);
      await using operator = create();
      await operator.init();
      await Promise.all(cluster.nodes.slice(0, setting.dead).map((node) => node.kill()));
    });
    afterAll(() => cluster.stop());
    const test = base
      .extend("client", ({}, { onCleanup }) => clientsOf(create, onCleanup))
      .extend("key", () =>
        keyFor(setting.isCluster === true ? "cluster" : "single", `${setting.name}:${tests++}`),
      );

    test("a lock excludes another client until it is released", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(key);
      expect(lease).toMatchObject({ key, keys: [key] });
      expect(lease.isHeld()).toBe(true);
      expect(lease.remainingMs()).toBeGreaterThan(TTL_MS / 2);
      expect(await theirs.tryAcquire(key)).toBeUndefined();
      expect(await lease.verify()).toBe("held");
      expect(await lease.release()).toMatchObject({ outcome: "released" });
      expect(lease.isHeld()).toBe(false);
      const next = await theirs.tryAcquire(key);
      expect(next?.isHeld()).toBe(true);
      expect(next?.fence).toBeGreaterThan(lease.fence);
    });

    test("fences increase with every acquire", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      const fences: number[] = [];
      for (let i = 0; i < 20; i++) {
        const lease = await (i % 2 === 0 ? mine : theirs).acquire(key);
        fences.push(lease.fence);
        await lease.release();
      }
      expect(fences).toEqual([...new Set(fences)].sort((a, b) => a - b));
    });

    test("a waiter gets the lock after a release or an expiry", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(key);
      const waiting = theirs.acquire(key, { waitMs: 5_000 });
      await lease.release();
      const next = await waiting;
      expect(next.isHeld()).toBe(true); // Never released: its ttl must end it.
      const last = await mine.acquire(key, { waitMs: 3 * TTL_MS });
      expect(next.isHeld()).toBe(false);
      expect(last.fence).toBeGreaterThan(next.fence);
    });

    test("an acquire timeout names the current holder", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(key, { owner: "the-holder" });
      // On a busy machine not every node answers within the time of a call.
      const isNamed = async (): Promise<boolean> => {
        const error = await theirs.acquire(key, { waitMs: 150 }).catch((reason: unknown) => reason);
        if (error instanceof QuorumUnreachableError) return false;
        if (!(error instanceof AcquireTimeoutError)) throw error;
        expect(error.code).toBe("ACQUIRE_TIMEOUT");
        const named = error.nodes.filter(({ holder }) => holder === lease.holder);
        return named.length > (voters - setting.dead) / 2;
      };
      await waitFor(isNamed, { what: "most of the nodes name the holder" });
      expect(lease.holder).toMatch(/^the-holder#/);
    });

    test("acquires either all requested keys or none", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      const [a, b, c] = [`${key}:a`, `${key}:b`, `${key}:c`];
      const lease = await mine.acquire([a, b]);
      expect(await theirs.tryAcquire([b, c])).toBeUndefined();
      const other = await theirs.tryAcquire(c);
      expect(other).toBeDefined();
      await lease.release();
      await other?.release();
      expect(await theirs.tryAcquire([a, b, c])).toBeDefined();
    });

    test("extend() keeps a lease beyond its first TTL, with the same fence", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(key);
      const { fence } = lease;
      const ends = performance.now() + 1.5 * TTL_MS;
      while (performance.now() < ends) {
        // On a busy machine a request may come too late for its node; another one follows.
        await lease.extend().catch(() => {});
        expect((await theirs.attempt(key)).outcome).not.toBe("acquired");
        await sleep(100);
      }
      expect(lease.isHeld()).toBe(true);
      expect(lease.fence).toBe(fence);
      expect(lease.signal.aborted).toBe(false);
    });

    test("using() extends the lease automatically and returns the callback's result", async ({
      client,
      key,
    }) => {
      const [mine, theirs] = [await client(), await client()];
      const result = await mine.using(key, async (lease) => {
        await sleep(1.6 * TTL_MS);
        expect(await theirs.tryAcquire(key)).toBeUndefined();
        lease.assertHeld();
        return lease.fence;
      });
      const next = await theirs.tryAcquire(key);
      expect(next?.fence).toBeGreaterThan(result);
    });

    test("using() rethrows the callback's error and releases the lock", async ({ client, key }) => {
      const locker = await client();
      const failure = new Error("the body's own");
      await expect(locker.using(key, () => Promise.reject(failure))).rejects.toBe(failure);
      expect(await locker.tryAcquire(key)).toBeDefined();
    });

    test("aborts the signal of an unextended lease before it expires", async ({ client, key }) => {
      const events: HoldfastEvent[] = [];
      const locker = await client({ observer: (event) => events.push(event) });
      const lease = await locker.acquire(key);
      await validityAllButOver(lease);
      expect(lease.signal.reason).toBeInstanceOf(LeaseLostError);
      expect(() => lease.assertHeld()).toThrow(LeaseLostError);
      await expect(lease.extend()).rejects.toBe(lease.signal.reason);
      expect(events).toContainEqual(
        expect.objectContaining({ type: "lost", cause: "expired", fence: lease.fence }),
      );
      await waitFor(() => !lease.isHeld(), { what: "the validity ends" });
      expect(await lease.release()).toMatchObject({ outcome: "expired" });
    });

    test("an auto-extended lease ends at maxHoldMs", async ({ client, key }) => {
      const locker = await client();
      const lease = await locker.acquire(key, { autoExtend: true, maxHoldMs: 700 });
      await validityAllButOver(lease);
      expect(lease.signal.reason).toMatchObject({ lossCause: "max-hold" });
    });

    test("aborting a waiting acquire rejects with the signal's reason and leaves no lock behind", async ({
      client,
      key,
    }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(key);
      const controller = new AbortController();
      const waiting = theirs.acquire(key, { signal: controller.signal });
      const reason = new Error("changed my mind");
      setTimeout(() => controller.abort(reason), 120);
      await expect(waiting).rejects.toBe(reason);
      await expect(theirs.acquire(key, { signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
      await lease.release();
      // An attempt that was under way may reach the nodes after the release. It is taken back at once, not when its ttl is over.
      expect((await mine.acquire(key, { waitMs: TTL_MS / 2 })).isHeld()).toBe(true);
    });

    test("disposing a lease releases it, and a repeated release() returns the same result", async ({
      client,
      key,
    }) => {
      const locker = await client();
      {
        await using lease = await locker.acquire(key);
        expect(lease.isHeld()).toBe(true);
      }
      const lease = await locker.acquire(key);
      expect(await lease.release()).toBe(await lease.release());
      await expect(lease.extend()).rejects.toMatchObject({ code: "LEASE_LOST", lossCause: "released" });
    });

    test("inspect() shows the holder, fence and remaining time of a key", async ({ client, key }) => {
      const locker = await client();
      if (voters > 1) await untilAllContacted(locker);
      // The first lock waits for nodes that are still being admitted, so that it is not on a bare quorum.
      const lease = await locker.acquire(key);
      await waitFor(
        async () =>
          (await locker.inspect(key)).nodes.filter(({ holder }) => holder).length ===
          Math.max(1, voters - setting.dead),
        {
          what: "all living nodes hold it",
        },
      );
      const seen = await locker.inspect(key);
      expect(seen).toMatchObject({ key, state: "held", holder: lease.holder, fence: lease.fence });
      expect(seen.remainingMs).toBeGreaterThan(0);
      expect(seen.nodes).toHaveLength(Math.max(1, voters));
    });

    test("close() rejects waiting calls, and frees held locks by the time they expire", async ({
      client,
      key,
    }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(key);
      const waiting = mine.acquire(key, { waitMs: 10_000 }).catch((reason: unknown) => reason);
      await mine.close();
      expect(await waiting).toBeInstanceOf(LockerClosedError);
      // Released after its loss, while some of its validity was left.
      expect(lease.isHeld()).toBe(false);
      await expect(mine.acquire(key)).rejects.toBeInstanceOf(LockerClosedError);
      expect(await theirs.tryAcquire(key)).toBeDefined();
    });

    test("grants a key to the calls of one locker in FIFO order while another client competes", async ({
      client,
      key,
    }) => {
      const [mine, theirs] = [await client(), await client()];
      const first = await mine.acquire(key, { autoExtend: true });
      const order: string[] = [];
      const fences = [first.fence];
      const turn = async (locker: Locker, name: string): Promise<void> => {
        const lease = await locker.acquire(key, { waitMs: 20_000 });
        order.push(name);
        fences.push(lease.fence);
        expect(lease.isHeld()).toBe(true);
        await lease.release();
      };
      const turns = [turn(mine, "1"), turn(mine, "2"), turn(theirs, "other"), turn(mine, "3")];
      await sleep(100);
      await first.release();
      await Promise.all(turns);
      expect(order.filter((name) => name !== "other")).toEqual(["1", "2", "3"]);
      expect(fences).toEqual([...new Set(fences)].sort((a, b) => a - b));
    });

    test("rejects with QUEUE_FULL once queueLengthMax calls are waiting", async ({ client, key }) => {
      const locker = await client({ queueLengthMax: 1 });
      const lease = await locker.acquire(key, { autoExtend: true });
      const waiting = locker.acquire(key, { waitMs: 20_000 });
      await expect(locker.acquire(key)).rejects.toMatchObject({ code: "QUEUE_FULL" });
      await lease.release();
      expect((await waiting).isHeld()).toBe(true);
    });

    test("every failed acquire emits an event with its error code", async ({ client, key }) => {
      const told: string[] = [];
      const observer = (event: HoldfastEvent) => {
        if (event.type === "acquire-failed") told.push(event.code);
      };
      const locker = await client({ queueLengthMax: 1, observer });
      const lease = await locker.acquire(key, { autoExtend: true });
      await expect(locker.acquire(key, { waitMs: 0 })).rejects.toThrow();
      expect(await locker.tryAcquire(key)).toBeUndefined();
      const giveUp = new AbortController();
      const waiting = locker.acquire(key, { signal: giveUp.signal });
      await expect(locker.using(key, () => {})).rejects.toThrow();
      giveUp.abort(new Error("not needed any more"));
      await expect(waiting).rejects.toThrow("not needed any more");
      const last = locker.acquire(key);
      const closed = expect(last).rejects.toThrow(LockerClosedError);
      lease.signal.addEventListener("abort", () => void lease.release());
      await locker.close();
      await closed;
      expect([lease.isHeld(), locker.leases()]).toEqual([false, []]);
      const codes = ["ACQUIRE_TIMEOUT", "CONTENDED", "QUEUE_FULL", "ABORTED", "LOCKER_CLOSED"];
      expect(told).toEqual(codes);
    });

    test("100 contenders increment a shared counter without a lost update", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      let inside = 0;
      let count = 0;
      await Promise.all(
        Array.from({ length: 100 }, async (_, index) => {
          const lease = await (index % 2 === 0 ? mine : theirs).acquire(key, { waitMs: 40_000 });
          expect(++inside).toBe(1);
          const before = count;
          await sleep(0);
          count = before + 1;
          inside--;
          await lease.release();
        }),
      );
      expect(count).toBe(100);
    });
  },
);
