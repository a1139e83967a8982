/** Compares the heap with a sorted list, including cancellations. */
import * as fc from "fast-check";
import { expect, test } from "vitest";

import { TimerQueue } from "../../../src/clock/timer-queue.ts";

test("runs timers by due time, then insertion order, and skips cancelled timers", async () => {
  const entry = fc.record({ at: fc.integer({ min: 0, max: 20 }), isCancelled: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(entry, { maxLength: 400 }), fc.gen(), (entries, chance) => {
      const queue = new TimerQueue();
      const ran: number[] = [];
      const timers = entries.map(({ at }, index) => queue.add(at, () => ran.push(index)));
      const order = entries.map((_, index) => index).sort((a, b) => chance(fc.nat) - chance(fc.nat) || a - b);
      for (const index of order) if (entries[index]?.isCancelled) timers[index]?.cancel();
      for (let run = queue.takeDue(Infinity); run !== undefined; run = queue.takeDue(Infinity)) run();
      const expected = entries
        .map(({ at, isCancelled }, index) => ({ at, isCancelled, index }))
        .filter(({ isCancelled }) => !isCancelled)
        .sort((a, b) => a.at - b.at || a.index - b.index);
      expect(ran).toEqual(expected.map(({ index }) => index));
      expect(queue.size).toBe(0);
    }),
  );
});

test("doesn't return a timer before it is due", () => {
  const queue = new TimerQueue();
  queue.add(10, () => {});
  expect(queue.takeDue(9.999)).toBeUndefined();
  expect(queue.takeDue(10)).toBeDefined();
});

test("cancelling thousands of timers doesn't affect the others", () => {
  const queue = new TimerQueue();
  const ran: number[] = [];
  for (let index = 0; index < 10_000; index++) {
    const timer = queue.add(10_000 - index, () => ran.push(index));
    if (index % 1_000 !== 0) timer.cancel();
  }
  expect([queue.size, queue.next()]).toEqual([10, 1_000]);
  for (let run = queue.takeDue(5_000); run !== undefined; run = queue.takeDue(5_000)) run();
  expect(ran).toEqual([9_000, 8_000, 7_000, 6_000, 5_000]);
  expect([queue.size, queue.next()]).toEqual([5, 6_000]);
});

test("cancelling timers keeps the order of others that are due at the same time", () => {
  const queue = new TimerQueue();
  const ran: number[] = [];
  const timers = Array.from({ length: 10_000 }, (_, index) =>
    queue.add(index < 9_000 ? 5 : 4, () => ran.push(index)),
  );
  timers.forEach((timer, index) => index % 1_500 !== 0 && timer.cancel());
  queue.add(5, () => ran.push(-1));
  for (let run = queue.takeDue(5); run !== undefined; run = queue.takeDue(5)) run();
  expect(ran).toEqual([9_000, 0, 1_500, 3_000, 4_500, 6_000, 7_500, -1]);
  expect(queue.size).toBe(0);
});
