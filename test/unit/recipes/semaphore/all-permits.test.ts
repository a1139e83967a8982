/** A call for all permits excludes a steady stream of readers, and other calls for all permits. */
import { expect, test } from "vitest";

import type { Permit } from "../../../../src/index.ts";
import type { Client } from "../../../../lab/sim/index.ts";
import { client, ROUND_TRIP_MS, timed, world } from "../../../scripted/support/sim-world.ts";

const PERMITS = 4;
const indexOf = ({ locker }: Client) => locker.semaphore("index", { permits: PERMITS });

test("acquiring all permits takes one round trip without contention", async () => {
  const here = await world("a", {}, 3);
  const { value, tookMs } = await timed(here, indexOf(client(here, 0)).acquire({ all: true }));
  expect(tookMs).toBeCloseTo(ROUND_TRIP_MS, 6);
  expect(value.keys).toHaveLength(64);
  expect(await here.simulation.run(indexOf(client(here, 0)).tryAcquire())).toBeUndefined();
  expect(await here.simulation.run(indexOf(client(here, 0)).tryAcquire({ all: true }))).toBeUndefined();
});

test.each(["each in its process", "all in one process"])(
  "readers and writers, %s: writers are exclusive, fences increase and no caller starves",
  { tags: "slow" },
  async (where) => {
    const isSpread = where === "each in its process";
    const here = await world(isSpread ? "a b c d e f g h" : "a", {}, 3);
    const inside = new Map<Permit, boolean>();
    const [written, read] = [
      [0, 0, 0],
      [0, 0, 0, 0, 0],
    ];
    let [lastWrite, largest] = [0, 0];
    const until = here.now() + 700;
    const turn = async (isWriter: boolean, { process }: Client, lease: Permit) => {
      const others = [...inside.values()];
      expect(isWriter ? others : others.filter(Boolean)).toEqual([]);
      expect(others.length).toBeLessThan(PERMITS);
      expect(lease.fence).toBeGreaterThan(isWriter ? largest : lastWrite);
      if (isWriter) lastWrite = lease.fence;
      largest = Math.max(largest, lease.fence);
      inside.set(lease, isWriter);
      await process.sleep(isWriter ? 5 : 10);
      inside.delete(lease);
    };
    const work = async (isWriter: boolean, index: number, turns: number[]) => {
      const each = client(here, isSpread ? index + (isWriter ? 0 : 3) : 0);
      while (here.now() < until) {
        await indexOf(each).using({ all: isWriter, waitMs: 20_000 }, (lease) => turn(isWriter, each, lease));
        turns[index] = (turns[index] ?? 0) + 1;
        if (isWriter) await each.process.sleep(20);
      }
    };
    await here.simulation.run(
      Promise.all([
        ...written.map((_, index) => work(true, index, written)),
        ...read.map((_, index) => work(false, index, read)),
      ]),
    );
    expect(Math.min(...written)).toBeGreaterThan(3);
    expect(Math.min(...read)).toBeGreaterThan(3);
    expect(here.clients.flatMap(({ locker }) => locker.leases())).toEqual([]);
  },
);

test("a call for all permits frees its reserved permits when it times out", async () => {
  const here = await world("a b", {}, 3);
  const reader = await here.simulation.run(indexOf(client(here, 0)).acquire({ autoExtend: true }));
  const writer = indexOf(client(here, 1)).acquire({ all: true, waitMs: 200 });
  await here.simulation.pass(100);
  // Meanwhile no new reader comes in.
  expect(await here.simulation.run(indexOf(client(here, 0)).tryAcquire())).toBeUndefined();
  await expect(here.simulation.run(writer)).rejects.toThrow(/"index" could not be acquired/);
  await here.simulation.pass(10);
  const readers = await here.simulation.run(
    Promise.all([1, 2, 3].map(() => indexOf(client(here, 1)).tryAcquire())),
  );
  expect(readers.every((lease) => lease !== undefined)).toBe(true);
  expect(reader.isHeld()).toBe(true);
});

test("rejects all: true with more than 64 permits", async () => {
  const { locker } = client(await world("a", {}, 3), 0);
  await expect(locker.semaphore("index", { permits: 65 }).acquire({ all: true })).rejects.toThrow(
    /all must be false with more than 64 permits, got 65/,
  );
});
