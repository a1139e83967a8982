import { expect, test, vi } from "vitest";

import { createLocker, type Lease } from "../../../../src/index.ts";
import { partsIn } from "../../../../src/locker/locker.ts";
import { Shards } from "../../../../src/locker/shards.ts";
import { Slots } from "../../../../src/recipes/semaphore/slots.ts";

test("a call that waits for a permit looks at a few slots, however many there are", async () => {
  await using locker = createLocker({ mode: "memory", waitMs: Infinity });
  const pool = locker.semaphore("crowded", { permits: 300 });
  const held = await Promise.all(Array.from({ length: 300 }, () => pool.acquire()));
  const first = pool.using(() => {});
  const looks = vi.spyOn(Slots.prototype, "isHeld");
  const calls = Array.from({ length: 900 }, () => pool.using(() => {}));
  await Promise.all([...held.map((permit) => permit.release()), first, ...calls]);
  expect(looks.mock.calls.length / calls.length).toBeLessThan(10);
  looks.mockRestore();
});

test(
  "a lone waiter queues for a few slots, and gets whichever its process releases",
  { tags: ["slow"] },
  async () => {
    await using locker = createLocker({ mode: "memory", waitMs: Infinity });
    const pool = locker.semaphore("full", { permits: 300 });
    const held = await Promise.all(Array.from({ length: 300 }, () => pool.acquire()));
    const acquires = vi.spyOn(Shards.prototype, "acquire");
    for (const [index, permit] of held.entries()) {
      const waiting = pool.acquire();
      await permit.release();
      held[index] = await waiting;
      expect(held[index].slot).toBe(permit.slot);
    }
    expect(acquires.mock.calls.length / held.length).toBeLessThan(20);
    acquires.mockRestore();
    await Promise.all(held.map((permit) => permit.release()));
  },
);

test("a bid's first attempt has the terms of the call that is next, and not of the one that made the bid", async () => {
  await using locker = createLocker({ mode: "memory" });
  const { kinds, shards } = partsIn(locker);
  const call = kinds.acquire("bid", { note: "first" });
  const agent = {
    nextTerms: () => ({ ...call, note: "next" }),
    onDenied: () => {},
    inCallerContext: () => {},
  };
  await using lease = (await shards.acquire({ ...call, agent })) as Lease;
  expect(lease.holder).toMatch(/ next$/);
});
