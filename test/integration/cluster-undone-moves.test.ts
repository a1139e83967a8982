/** D5 on a real cluster: a resharding is called off, and loses some of a slot's keys or brings old ones back. No client has seen the move. */
import slotOf from "cluster-key-slot";
import { afterAll, beforeAll, expect, test } from "vitest";

import { type RedisCluster, startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { createLocker, HoldfastError, type Lease, type Locker } from "../../src/index.ts";

/** No lease and no quarantine ends within a test, and no holder extends. */
const OPTIONS = {
  mode: "cluster",
  ttlMs: 600_000,
  quarantineTtlMs: 600_000,
  nodeTimeoutMs: 10_000,
  connectTimeoutMs: 10_000,
} as const;
const SILENT = { autoExtend: false } as const;

let cluster: RedisCluster;
let alice: Locker;
let bob: Locker;
let rival: Locker;

beforeAll(async () => {
  cluster = await startRedisCluster();
  const client = () => createLocker({ ...OPTIONS, nodes: cluster.urls });
  alice = client();
  await alice.init();
  [bob, rival] = [client(), client()];
  await Promise.all([bob, rival].map((locker) => locker.ready({ timeoutMs: Infinity })));
});
afterAll(async () => {
  await Promise.all([alice, bob, rival].map((locker) => locker.close({ withinMs: 0 })));
  await cluster.stop();
});

const usedSlots = new Set<number>();
let keyCount = 0;

/** A key in a slot of its own, and what a move can do to that slot. */
async function newSlot() {
  while (usedSlots.has(slotOf(`k${keyCount}`))) keyCount++;
  const key = `k${keyCount}`;
  const slot = slotOf(key);
  usedSlots.add(slot);
  const from = (await cluster.ownerOf(slot))!;
  const to = (await cluster.ownerOf((slot + 8_000) % 16_384))!;
  const names = async () =>
    (await from.connected((redis) => redis.cluster("GETKEYSINSLOT", slot, 100))).toSorted();
  const lose = async (moved: readonly string[]) => {
    await to.cli("CLUSTER", "SETSLOT", slot, "IMPORTING", String(await from.cli("CLUSTER", "MYID")));
    await from.cli("MIGRATE", to.host, to.port, "", 0, 60_000, "KEYS", ...moved);
    await to.cli("CLUSTER", "SETSLOT", slot, "STABLE");
  };
  /** A MIGRATE that timed out has left copies on the target. The result writes them over the source's keys, as a repair does. */
  const copy = async (copied: readonly string[]) => {
    const dumps = await from.connected((redis) => Promise.all(copied.map((name) => redis.dumpBuffer(name))));
    return () =>
      from.connected(async (redis) => {
        for (const [index, dump] of dumps.entries())
          if (dump !== null) await redis.restore(copied[index]!, 0, dump, "REPLACE");
      });
  };
  return { key, names, lose, copy };
}

type Slot = Awaited<ReturnType<typeof newSlot>>;
type Choose = (names: readonly string[]) => readonly string[];

/** Plays a story with each single key of the slot, with all but each, and with all, whatever they are. `play` returns the last holder. */
async function expectNoRival(play: (slot: Slot, choose: Choose) => Promise<Lease>): Promise<void> {
  for (let [index, count] = [0, 1]; index <= count; index++)
    for (const isSingle of index < count ? [true, false] : [false]) {
      const slot = await newSlot();
      let chosen: readonly string[] = [];
      const lease = await play(slot, (names) => {
        count = names.length;
        return (chosen = names.filter((_, at) => (at === index) === isSingle));
      });
      const second = await rival.acquire(slot.key, { ...SILENT, waitMs: 200 }).catch((error: unknown) => {
        expect(error).toBeInstanceOf(HoldfastError);
      });
      expect(lease.isHeld()).toBe(true);
      expect(second?.fence, `S1: two holders, after a move of ${chosen.join(", ")}`).toBeUndefined();
    }
}

test.each([false, true])(
  "no rival gets a key whose slot loses keys under its holder (shared: %s)",
  (shared) =>
    expectNoRival(async ({ key, names, lose }, choose) => {
      const lease = await alice.acquire(key, { ...SILENT, shared });
      await lose(choose(await names()));
      return lease;
    }),
);

test("no rival gets a key if a repair brings back keys from before its second reader, and the first releases", () =>
  expectNoRival(async ({ key, names, copy }, choose) => {
    const first = await alice.acquire(key, { ...SILENT, shared: true });
    const repair = await copy(choose(await names()));
    const second = await bob.acquire(key, { ...SILENT, shared: true });
    await repair();
    await first.release();
    return second;
  }));

test("no rival gets a key if a repair brings back keys from the time of its former holder, who then releases", () =>
  expectNoRival(async ({ key, names, copy }, choose) => {
    const first = await alice.acquire(key, { ...SILENT, ttlMs: 700, minValidityMs: 1 });
    const repair = await copy(choose(await names()));
    const second = await bob.acquire(key, { ...SILENT, waitMs: Infinity });
    await repair();
    await first.release();
    return second;
  }));
