/**
 * One contract for every mode: the same calls give the same answers in memory, on one node, on three and five, and on three of which
 * one is dead. Two lockers stand for two clients throughout.
 */
import { readFileSync } from "node:fs";

import { describe, expect } from "vitest";

import { AcquireTimeoutError, type HoldfastEvent, type Locker, LockerClosedError } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import type { Servers } from "../../lab/chaos/servers/server-node.ts";
import { dockerUnavailable, startDockerCluster } from "../harness/docker-cluster.ts";
import { isWhole } from "../harness/extent.ts";
import { failure } from "../harness/failure.ts";
import { inEachMode, type Mode, TTL_MS, untilWaitedFor } from "../harness/modes.ts";

/** `npm run test:docker` runs this on servers in containers. */
const isInContainers = process.env["HOLDFAST_TEST_SERVERS"] === "docker";
const start: (size: number) => Promise<Servers> = isInContainers ? startDockerCluster : startCluster;
const why = isInContainers ? await dockerUnavailable() : undefined;

const SETTINGS: readonly Mode[] = [
  { name: "memory", mode: "memory", servers: 0 },
  { name: "single", mode: "single", servers: 1, start },
  { name: "cluster of 3 masters", mode: "cluster", servers: 3 },
  ...[1, 3, 4, 5].map((servers): Mode => ({ name: `quorum of ${servers}`, mode: "quorum", servers, start })),
  { name: "quorum of 3, one of them dead", mode: "quorum", servers: 3, dead: 1, start },
  {
    name: "quorum of 3, with no more rights than it needs",
    mode: "quorum",
    servers: 3,
    start: async (size) => {
      const servers = await start(size);
      await Promise.all(
        servers.nodes.map((node) => node.cli("ACL", "SETUSER", "holdfast", ...documentedRights())),
      );
      return servers;
    },
    options: (urls) => ({
      nodes: urls.map((url) => url.replace("redis://", "redis://holdfast:secret@")),
      keyPrefix: "lock:",
    }),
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

/** `npm test` has each mode; the others differ from them by the number of nodes. */
const chosen = SETTINGS.filter(
  ({ name }) => isWhole || /^(?:memory|single|cluster.*|quorum of 3|.*dead)$/.test(name),
);

describe.skipIf(why !== undefined)(why === undefined ? "a locker" : `not run: ${why}`, () =>
  inEachMode(chosen, (test, setting) => {
    /** One master decides about a key of a cluster. */
    const voters = setting.mode === "quorum" ? setting.servers : 1;
    const living = voters - (setting.dead ?? 0);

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

    test("a waiter gets the lock after a release", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(key);
      const waiting = theirs.acquire(key);
      await untilWaitedFor(lease);
      await lease.release();
      const next = await waiting;
      expect(next.isHeld()).toBe(true);
      expect(next.fence).toBeGreaterThan(lease.fence);
    });

    test("an acquire timeout names the current holder", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(key, { owner: "the-holder" });
      // A call fails as soon as no quorum is possible, and may lack the other replies.
      const isNamed = async (): Promise<boolean> => {
        const error = await failure(theirs.acquire(key, { waitMs: 0 }));
        expect(error).toBeInstanceOf(AcquireTimeoutError);
        expect(error).toMatchObject({ code: "ACQUIRE_TIMEOUT" });
        return (error.nodes ?? []).filter(({ holder }) => holder === lease.holder).length > living / 2;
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

    test("extend() moves the end of the lock on the servers, and keeps its fence", async ({
      client,
      key,
    }) => {
      const [mine, theirs] = [
        await client(),
        await client({ maxTtlMs: 4 * TTL_MS, quarantineTtlMs: 4 * TTL_MS }),
      ];
      const lease = await theirs.acquire(key);
      const { fence } = lease;
      expect((await mine.inspect(key)).remainingMs).toBeLessThanOrEqual(TTL_MS);
      await lease.extend(4 * TTL_MS);
      const seen = await mine.inspect(key);
      expect(seen).toMatchObject({ holder: lease.holder, fence });
      expect(seen.remainingMs).toBeGreaterThan(2 * TTL_MS);
      expect(lease.remainingMs()).toBeGreaterThan(2 * TTL_MS);
      expect(lease.fence).toBe(fence);
      expect(await mine.tryAcquire(key)).toBeUndefined();
    });

    test("using() holds the lock during the callback, and returns its result", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      const result = await mine.using(key, async (lease) => {
        expect(await theirs.tryAcquire(key)).toBeUndefined();
        lease.assertHeld();
        return lease.fence;
      });
      expect((await theirs.tryAcquire(key))?.fence).toBeGreaterThan(result);
    });

    test("using() rethrows the callback's error and releases the lock", async ({ client, key }) => {
      const locker = await client();
      const own = new Error("the body's own");
      await expect(locker.using(key, () => Promise.reject(own))).rejects.toBe(own);
      expect(await locker.tryAcquire(key)).toBeDefined();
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
      await untilWaitedFor(lease);
      controller.abort(reason);
      await expect(waiting).rejects.toBe(reason);
      await expect(theirs.acquire(key, { signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
      await lease.release();
      // An attempt that was under way may reach the nodes after the release. It is taken back at once, not when its ttl is over.
      expect((await mine.acquire(key)).isHeld()).toBe(true);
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
      const lease = await locker.acquire(key, { waitMs: 0 });
      expect(await lease.release()).toBe(await lease.release());
      await expect(lease.extend()).rejects.toMatchObject({ code: "LEASE_LOST", lossCause: "released" });
    });

    test("inspect() shows the holder, fence and remaining time of a key", async ({ client, key }) => {
      const locker = await client();
      // The first lock waits for nodes that are still being admitted, so that it is not on a bare quorum.
      const lease = await locker.acquire(key);
      await waitFor(
        async () => (await locker.inspect(key)).nodes.filter(({ holder }) => holder).length === living,
        {
          what: "all living nodes hold it",
        },
      );
      const seen = await locker.inspect(key);
      expect(seen).toMatchObject({ key, state: "held", holder: lease.holder, fence: lease.fence });
      expect(seen.remainingMs).toBeGreaterThan(0);
      expect(seen.nodes).toHaveLength(voters);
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
        const lease = await locker.acquire(key);
        order.push(name);
        fences.push(lease.fence);
        expect(lease.isHeld()).toBe(true);
        await lease.release();
      };
      const turns = [turn(mine, "1"), turn(mine, "2"), turn(theirs, "other"), turn(mine, "3")];
      await untilWaitedFor(first, turns.length);
      await first.release();
      await Promise.all(turns);
      expect(order.filter((name) => name !== "other")).toEqual(["1", "2", "3"]);
      expect(fences).toEqual([...new Set(fences)].sort((a, b) => a - b));
    });

    test("rejects with QUEUE_FULL once queueLengthMax calls are waiting", async ({ client, key }) => {
      const locker = await client({ queueLengthMax: 1 });
      const lease = await locker.acquire(key, { autoExtend: true });
      const waiting = locker.acquire(key);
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
      const closed = failure(last);
      lease.signal.addEventListener("abort", () => void lease.release());
      await locker.close();
      expect(await closed).toBeInstanceOf(LockerClosedError);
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
          const lease = await (index % 2 === 0 ? mine : theirs).acquire(key);
          expect(++inside).toBe(1);
          const before = count;
          await lease.verify();
          count = before + 1;
          inside--;
          await lease.release();
        }),
      );
      expect(count).toBe(100);
    });
  }),
);
