/**
 * Overlapping keys in one process: a call for a free key overtakes blocked calls, without starving them.
 */
import { describe, expect } from "vitest";

import { sleep } from "../../src/lab/chaos/machine/wait-for.ts";
import { type Lease, type Locker } from "../../src/index.ts";
import { MODES, testsOf } from "../harness/modes.ts";

/** Waiting for the held key would take longer: it is released only after all turns. */
const FREE = { waitMs: 30_000 };

describe.concurrent.each(MODES)("$name", (setting) => {
  const test = testsOf(setting, { ttlMs: 3_000, nodeTimeoutMs: 1_000 });

  test.for([
    ["another process", true, true],
    ["another process, with notify off", true, false],
    ["this process", false, true],
  ] as const)(
    "a free key isn't blocked by a multi-key call that also waits for a key held by %s",
    async ([_, isOther, notify], { client, key }) => {
      const [a, b, c] = ["a", "b", "c"].map((name) => `${key}:${name}`) as [string, string, string];
      const mine = await client({ notify });
      const holder = isOther ? await client() : mine;
      const held = await holder.acquire(b, { autoExtend: true });
      const both = [mine.acquire([a, b], { waitMs: 120_000 }), mine.acquire([b, a, c], { waitMs: 120_000 })];
      await sleep(100);
      for (let turn = 0; turn < 20; turn++) {
        const lease = await mine.acquire(a, FREE);
        expect(await mine.using(c, FREE, ({ fence }) => fence)).toBeGreaterThan(0);
        await lease.release();
      }
      // Two at once: they run back to back.
      await Promise.all([1, 2, 3].map(() => mine.using(a, FREE, () => sleep(20))));
      await held.release();
      for (const waiting of both) {
        const lease = await waiting;
        expect(lease.isHeld()).toBe(true);
        await lease.release();
      }
      expect(mine.leases()).toEqual([]);
    },
  );

  test.for([[["a", "b"]], [["b", "a"]]] as const)(
    "a call for the keys %j isn't starved by single-key calls",
    async ([order], { client, key }) => {
      const [a, b] = [`${key}:a`, `${key}:b`];
      const mine = await client();
      const theirs = await client();
      let isOver = false;
      let turns = 0;
      const stream = async (locker: Locker, wanted: string, offsetMs: number): Promise<void> => {
        await sleep(offsetMs);
        while (!isOver) {
          await locker.using(wanted, { waitMs: 20_000 }, () => sleep(30));
          turns++;
        }
      };
      const streams = [
        stream(mine, a, 0),
        stream(mine, a, 5),
        stream(mine, b, 15),
        stream(mine, b, 20),
        stream(theirs, b, 10),
      ];
      await sleep(100);
      const keys = order.map((name) => (name === "a" ? a : b));
      for (let round = 0; round < 3; round++) await mine.using(keys, { waitMs: 60_000 }, () => sleep(10));
      isOver = true;
      await Promise.all(streams);
      expect(turns).toBeGreaterThan(10);
    },
  );

  test("calls with overlapping key sets all succeed, and no key has two holders", async ({ client, key }) => {
    const [a, b, c] = [`${key}:a`, `${key}:b`, `${key}:c`];
    const [mine, theirs] = [await client(), await client()];
    const sets = [[a, b], [b, c], [c, a], [a], [c, b, a], [b], [b, a], [c]];
    const taken = new Map<string, Lease>();
    const one = (locker: Locker, keys: readonly string[]) =>
      locker.using(keys, { waitMs: 20_000 }, async (lease) => {
        for (const key of keys) {
          expect(taken.get(key)?.isHeld() ?? false).toBe(false);
          taken.set(key, lease);
        }
        await sleep(5);
        for (const key of keys) taken.delete(key);
      });
    await Promise.all([mine, theirs, mine].flatMap((locker) => sets.map((keys) => one(locker, keys))));
    expect([...mine.leases(), ...theirs.leases()]).toEqual([]);
  });
});
