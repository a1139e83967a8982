/** A call for several permits gets all or none, and neither starves nor deadlocks. */
import { expect, test } from "vitest";

import type { PermitOptions } from "../../../../src/index.ts";
import { waitFor, waitForValue } from "../../../../lab/chaos/machine/wait-for.ts";
import type { Client } from "../../../../lab/sim/index.ts";
import { createTestLocker } from "../../../../src/integrations/testing/index.ts";
import {
  client,
  reasonOf,
  ROUND_TRIP_MS,
  timed,
  TTL_MS,
  world,
} from "../../../scripted/support/sim-world.ts";

const poolOf = ({ locker }: Client, permits = 5) => locker.semaphore("pool", { permits });
const KEPT = { autoExtend: true, waitMs: Infinity };

test("acquiring several permits takes one round trip, and a failed try takes no permit", async () => {
  const here = await world("a b", {}, 3);
  const [mine, theirs] = [poolOf(client(here, 0)), poolOf(client(here, 1))];
  const { value, tookMs } = await timed(here, mine.acquire({ permits: 3 }));
  expect(tookMs).toBeCloseTo(ROUND_TRIP_MS, 6);
  expect([new Set(value.slots).size, value.slot]).toEqual([3, Math.min(...value.slots)]);
  for (const each of [mine, theirs])
    expect(await here.simulation.run(each.attempt({ permits: 3 }))).toMatchObject({
      outcome: "held",
      owner: value.owner,
    });
  const rest = await here.simulation.run(theirs.tryAcquire({ permits: 2 }));
  expect(new Set([...value.slots, ...(rest?.slots ?? [])])).toEqual(new Set([0, 1, 2, 3, 4]));
});

test.each([
  { where: "each in its process", permits: 5 },
  { where: "all in one process", permits: 5 },
  { where: "each in its process", permits: 20 },
])(
  "no caller starves with mixed request sizes and $permits permits ($where)",
  { tags: "slow" },
  async ({ where, permits }) => {
    const isSpread = where === "each in its process";
    const here = await world(isSpread ? "a b c d e f g" : "a", {}, 3);
    const sizes: PermitOptions[] = [
      {},
      {},
      {},
      { permits: 2 },
      { permits: permits - 1 },
      { permits: permits - 1 },
      { all: true },
    ];
    const inUse = new Set<number>();
    const fences = new Map<number, number>();
    const until = here.now() + 500;
    const work = async (options: PermitOptions, index: number) => {
      const each = client(here, isSpread ? index : 0);
      let turns = 0;
      for (; here.now() < until; turns++)
        await poolOf(each, permits).using({ ...options, waitMs: 1_000 }, async ({ slots, fence }) => {
          const own = slots.filter((slot) => !inUse.has(slot) && fence > (fences.get(slot) ?? 0));
          expect(own).toHaveLength(options.all ? permits : (options.permits ?? 1));
          for (const slot of slots) fences.set(slot, fence);
          for (const slot of slots) inUse.add(slot);
          await each.process.sleep(10 + index);
          for (const slot of slots) inUse.delete(slot);
        });
      return turns;
    };
    const turns = await here.simulation.run(Promise.all(sizes.map(work)));
    expect(Math.min(...turns)).toBeGreaterThan(3);
    expect(here.clients.flatMap(({ locker }) => locker.leases())).toEqual([]);
  },
);

test.each(["times out", "is aborted", "closes", "dies"])(
  "a call that %s frees the permits that it reserved",
  async (end) => {
    const here = await world("a b", {}, 3);
    const [mine, other] = [poolOf(client(here, 0)), client(here, 1)];
    await here.simulation.run(mine.acquire({ ...KEPT, permits: 2 }));
    const stop = new AbortController();
    const options = { permits: 4, waitMs: end === "times out" ? 200 : Infinity, signal: stop.signal };
    const reason = reasonOf(poolOf(other).acquire(options));
    await here.simulation.pass(100);
    expect(await here.simulation.run(mine.tryAcquire())).toBeUndefined();
    if (end === "is aborted") stop.abort({ code: "OWN" });
    if (end === "closes") await here.simulation.run(other.locker.close());
    if (end === "dies") other.process.kill();
    const code = { "times out": "ACQUIRE_TIMEOUT", "is aborted": "OWN", closes: "LOCKER_CLOSED" }[end];
    const error = code && ((await here.simulation.run(reason)) as { code: string });
    expect(error && error.code).toBe(code);
    await here.simulation.pass(end === "dies" ? 2 * TTL_MS : 10);
    expect((await here.simulation.run(mine.tryAcquire({ permits: 3 })))?.slots).toHaveLength(3);
  },
);

test("a multi-permit call that loses the gate lock releases its reserved slots and starts over", async () => {
  await using locker = createTestLocker();
  const pool = locker.semaphore("pool", { permits: 3 });
  const holder = await pool.acquire(KEPT);
  const waiting = pool.acquire({ ...KEPT, permits: 3 });
  const reserved = () => locker.leases().find(({ keys }) => keys.length === 2);
  const before = await waitForValue(async () => reserved(), { what: "two reserved slots" });
  await locker.lose("{pool}:permit:all");
  await waitFor(() => !before.isHeld(), { what: "their release" });
  await holder.release();
  await using permit = await waiting;
  expect(permit.slots).toEqual([0, 1, 2]);
});

test("a reserved slot that is lost and reserved again counts once", async () => {
  await using locker = createTestLocker();
  const pool = locker.semaphore("pool", { permits: 3 });
  const holder = await pool.acquire({ ...KEPT, permits: 2 });
  const waiting = pool.acquire({ ...KEPT, permits: 2 });
  const free = `{pool}:permit:${[0, 1, 2].find((slot) => !holder.slots.includes(slot))}`;
  const fenceOfFree = () => locker.leases().find(({ key }) => key === free)?.fence ?? 0;
  await waitFor(() => fenceOfFree() > 0, { what: "the reserved slot" });
  const first = fenceOfFree();
  await locker.lose(free);
  await waitFor(() => fenceOfFree() > first, { what: "its second lease" });
  await holder.release();
  await using permit = await waiting;
  expect(new Set(permit.slots).size).toBe(2);
});

test("holdAtLeastMs keeps every permit of the call", async () => {
  const here = await world("a b", {}, 3);
  await here.simulation.run(poolOf(client(here, 0)).using({ permits: 4, holdAtLeastMs: 500 }, () => {}));
  const { tookMs } = await timed(here, poolOf(client(here, 1)).acquire({ permits: 2 }));
  expect(tookMs).toBeGreaterThan(490);
  expect(tookMs).toBeLessThan(600);
});

test.each<[object, string]>([
  [{ permits: 0 }, "permits must be an integer from 1 to 5, got 0"],
  [{ permits: 6 }, "permits must be an integer from 1 to 5, got 6"],
  [{ permits: 1.5 }, "permits must be an integer"],
  [{ permits: "2" }, "permits must be an integer"],
  [{ permits: 2, all: true }, "permits must be omitted with all: true"],
])("rejects the permit options %o", async (options, message) => {
  await using locker = createTestLocker();
  await expect(locker.semaphore("pool", { permits: 5 }).acquire(options)).rejects.toThrow(message);
});
