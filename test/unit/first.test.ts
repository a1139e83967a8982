import { expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";

test("a waiter gets the lock after its release, with a larger fence", async () => {
  // In memory mode, two lockers act like two clients of one server.
  await using alice = createLocker({ mode: "memory" });
  await using bob = createLocker({ mode: "memory" });

  const first = await alice.acquire("first-test");
  expect(await bob.tryAcquire("first-test")).toBeUndefined();

  // Await the event itself. A sleep would make the test depend on timing.
  const waiting = bob.acquire("first-test", { waitMs: Infinity });
  await first.release();
  await using second = await waiting;

  expect(first.isHeld()).toBe(false);
  expect(second.fence).toBeGreaterThan(first.fence);
});
