/** Shards are independent quorums. Also covers changing the set of shards (docs/operations.md#shards). */
import { describe, expect, test } from "vitest";

import { afterEachTest } from "../harness/clean-up.ts";
import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { createLocker, type Lease, type Locker, QuorumUnreachableError } from "../../src/index.ts";
import { failure } from "../harness/failure.ts";
import { PATIENT } from "../harness/patient.ts";
import { untilAllVote, untilOnAllNodes } from "../harness/fleet.ts";

const cleanUp = afterEachTest();

async function fleets<N extends string>(...names: N[]): Promise<Record<N, Cluster>> {
  const entries = await Promise.all(names.map(async (name) => [name, await startCluster(3)] as const));
  for (const [, cluster] of entries) cleanUp(() => cluster.stop());
  return Object.fromEntries(entries) as Record<N, Cluster>;
}

async function client(shards: Readonly<Record<string, Cluster>>): Promise<Locker> {
  const urls = Object.fromEntries(Object.entries(shards).map(([name, { urls }]) => [name, urls]));
  const locker = createLocker({ mode: "quorum", shards: urls, ...PATIENT });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  await untilAllVote(locker);
  return locker;
}

/** Some keys for every shard. */
function keysOf(locker: Locker, count = 40): { key: string; home: string }[] {
  return Array.from({ length: count }, (_, index) => {
    const key = `invoice:${index}`;
    return { key, home: locker.shardOf(key) ?? "none" };
  });
}

async function holders(cluster: Cluster, key: string): Promise<unknown[]> {
  return Promise.all(cluster.nodes.map((node) => node.cli("GET", key)));
}

describe("a locker with shards", () => {
  test("locks each key only on its own shard, and excludes other clients with the same shards", async () => {
    const shards = await fleets("a", "b");
    const [mine, theirs] = [await client(shards), await client(shards)];
    const keys = keysOf(mine);
    expect(new Set(keys.map(({ home }) => home))).toEqual(new Set(["a", "b"]));
    for (const { key, home } of keys) {
      const lease = await mine.acquire(key);
      const other = home === "a" ? shards.b : shards.a;

      await untilOnAllNodes(shards[home as "a" | "b"], key);
      expect(await holders(shards[home as "a" | "b"], key)).toEqual(Array(3).fill(lease.holder));
      expect(await holders(other, key)).toEqual([null, null, null]);
      expect(await theirs.tryAcquire(key)).toBeUndefined();
      expect((await theirs.inspect(key)).holder).toBe(lease.holder);
      await lease.release();
    }
    expect(mine.nodes()).toHaveLength(6);
  });

  test("locks several keys on one shard, but rejects keys on different shards and names them", async () => {
    const locker = await client(await fleets("a", "b"));
    await using lease = await locker.acquire(["{order:7}:stock", "{order:7}:payment"]);
    expect(lease.keys).toHaveLength(2);
    const keys = keysOf(locker);
    const [one, other] = ["a", "b"].map((home) => keys.find((each) => each.home === home)?.key ?? "");
    const error = await failure(locker.acquire([one ?? "", other ?? ""]));
    expect(error).toMatchObject({ code: "OPTION_RANGE" });
    expect(error.message).toContain(`"${one}" on a, "${other}" on b`);
  });

  test("keeps locking keys on one shard while another has no quorum", async () => {
    const shards = await fleets("a", "b");
    const locker = await client(shards);
    await Promise.all(shards.a.nodes.slice(0, 2).map((node) => node.kill()));
    const leases: Lease[] = [];
    for (const { key, home } of keysOf(locker, 10)) {
      if (home === "b") leases.push(await locker.acquire(key));
      else expect(await failure(locker.acquire(key, { waitMs: 50 }))).toBeInstanceOf(QuorumUnreachableError);
    }
    expect(leases.length).toBeGreaterThan(0);
    expect(leases.every((lease) => lease.isHeld())).toBe(true);
  });

  test("rejects a server that is listed in two shards", async () => {
    const { a } = await fleets("a");
    const [url = ""] = a.urls;
    expect(() => createLocker({ mode: "single", shards: { a: [url], b: [url] } })).toThrow(
      /is in "a" and in "b"; shards share no server/,
    );
  });
});

describe("changing the set of shards", () => {
  test("two clients can hold one key if they use different shard sets", async () => {
    const { a, b } = await fleets("a", "b");
    const [before, after] = [await client({ a }), await client({ a, b })];
    const moved = keysOf(after).find(({ home }) => home === "b")?.key ?? "";
    const [old, young] = [await before.acquire(moved), await after.acquire(moved)];
    // Two holders at once, which is why docs/operations.md#shards forbids this.
    expect([old.isHeld(), young.isHeld()]).toEqual([true, true]);
  });

  test("stays exclusive if clients lock both shard sets, old one first, during the change", async () => {
    const { a, b } = await fleets("a", "b");
    const lockers = { before: await client({ a }), after: await client({ a, b }) };
    const moved = keysOf(lockers.after).find(({ home }) => home === "b")?.key ?? "";
    const take = {
      before: async () => [await lockers.before.tryAcquire(moved)],
      both: async () => {
        const first = await lockers.before.tryAcquire(moved);
        return [first, first && (await lockers.after.tryAcquire(moved))];
      },
      after: async () => [await lockers.after.tryAcquire(moved)],
    };
    const phases: [keyof typeof take, keyof typeof take][] = [
      ["before", "both"],
      ["both", "both"],
      ["both", "after"],
    ];
    for (const [one, other] of [...phases, ...phases.map(([x, y]) => [y, x] as const)]) {
      const held = await take[one]();
      expect(held.every((lease) => lease?.isHeld())).toBe(true);
      const rest = await take[other]();
      expect(rest.some((lease) => lease === undefined)).toBe(true);
      for (const lease of [...held, ...rest]) await lease?.release();
    }
  });
});
