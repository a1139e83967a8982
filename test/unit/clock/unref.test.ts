import { expect, test, vi } from "vitest";

import { keepAliveDuring, unrefed } from "../../../src/clock/unref.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";

test("an unrefed clock has the same times, and timers that let the process exit", () => {
  const at = vi.fn(() => ({ cancel: () => {} }));
  const clock = unrefed({ now: () => 2, coarseNow: () => 1, at, whenRead: () => {} });
  const run = (): void => {};
  clock.at(5, run);
  expect([clock.now(), clock.coarseNow()]).toEqual([2, 1]);
  expect(at).toHaveBeenCalledExactlyOnceWith(5, run, true);
});

test("keepAliveDuring holds a timer until the work has settled", async () => {
  const clock = new VirtualClock();
  const work = new Promise<string>((resolve) => clock.at(1_000, () => resolve("done")));
  const kept = keepAliveDuring(clock, work);
  await clock.advance(999);
  expect(clock.pending).toBe(2);
  await clock.advance(1);
  expect([await kept, clock.pending]).toEqual(["done", 0]);
});
