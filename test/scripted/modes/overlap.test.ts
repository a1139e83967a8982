/** A call for a free key overtakes blocked calls without starving them, in every mode. */
import { describe, expect, test } from "vitest";

import { type Locker } from "../../../src/index.ts";
import { KEY, MODES, play } from "./play.ts";

describe.each(MODES)("$name", (mode) => {
  test.for([
    ["another process", true, true],
    ["another process, with notify off", true, false],
    ["this process", false, true],
  ] as const)(
    "calls for a free key keep overtaking a multi-key call that also waits for a key held by %s",
    ([_, isOther, notify]) =>
      play(mode, async ({ client, sleep }) => {
        const [a, b, c] = ["a", "b", "c"].map((name) => `${KEY}:${name}`) as [string, string, string];
        const mine = await client({ notify });
        const holder = isOther ? await client() : mine;
        const held = await holder.acquire(b, { autoExtend: true });
        const both = [
          mine.acquire([a, b], { waitMs: 120_000 }),
          mine.acquire([b, a, c], { waitMs: 120_000 }),
        ];
        await sleep(100);
        for (let turn = 0; turn < 20; turn++) {
          const lease = await mine.acquire(a, { waitMs: 30_000 });
          expect(await mine.using(c, { waitMs: 30_000 }, ({ fence }) => fence)).toBeGreaterThan(0);
          await lease.release();
        }
        // Two at once: they run back to back.
        await Promise.all([1, 2, 3].map(() => mine.using(a, { waitMs: 30_000 }, () => sleep(20))));
        await held.release();
        for (const waiting of both) {
          const lease = await waiting;
          expect(lease.isHeld()).toBe(true);
          await lease.release();
        }
        expect(mine.leases()).toEqual([]);
      }),
  );

  test.for([[["a", "b"]], [["b", "a"]]] as const)(
    "a call for the keys %j isn't starved by single-key calls",
    ([order]) =>
      play(mode, async ({ client, sleep }) => {
        const [a, b] = [`${KEY}:a`, `${KEY}:b`];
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
      }),
  );
});
