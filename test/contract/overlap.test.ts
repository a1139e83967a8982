/**
 * Overlapping keys in one process: a call for a free key overtakes blocked calls.
 */
import { expect } from "vitest";

import { type Lease, type Locker } from "../../src/index.ts";
import { inEachMode, MODES, untilWaitedFor } from "../harness/modes.ts";

inEachMode(MODES, (test) => {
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
      const both = [mine.acquire([a, b]), mine.acquire([b, a, c])];
      if (notify) await untilWaitedFor(held);
      for (let turn = 0; turn < 3; turn++) {
        const lease = await mine.acquire(a);
        expect(await mine.using(c, ({ fence }) => fence)).toBeGreaterThan(0);
        await lease.release();
      }
      // Two at once: they run back to back.
      await Promise.all([1, 2, 3].map(() => mine.using(a, (lease) => lease.verify())));
      await held.release();
      for (const waiting of both) {
        const lease = await waiting;
        expect(lease.isHeld()).toBe(true);
        await lease.release();
      }
      expect(mine.leases()).toEqual([]);
    },
  );

  test("calls with overlapping key sets all succeed, and no key has two holders", async ({ client, key }) => {
    const [a, b, c] = [`${key}:a`, `${key}:b`, `${key}:c`];
    const [mine, theirs] = [await client(), await client()];
    const sets = [[a, b], [b, c], [c, a], [a], [c, b, a], [b], [b, a], [c]];
    const taken = new Map<string, Lease>();
    const one = (locker: Locker, keys: readonly string[]) =>
      locker.using(keys, async (lease) => {
        for (const key of keys) {
          expect(taken.get(key)?.isHeld() ?? false).toBe(false);
          taken.set(key, lease);
        }
        await lease.verify();
        for (const key of keys) taken.delete(key);
      });
    await Promise.all([mine, theirs, mine].flatMap((locker) => sets.map((keys) => one(locker, keys))));
    expect([...mine.leases(), ...theirs.leases()]).toEqual([]);
  });
});
