/** The order and the limits of a queue (Q1, Q3, J5). */
import { expect, test } from "vitest";

import { scoreOf } from "../../../../src/node/format/claims.ts";
import { WaitQueue } from "../../../../src/node/memory/wait-queue.ts";
import { waiter } from "../../support/stepped-node.ts";

/** Waiters `w0`, `w1` and so on, in this order. */
function queueOf(length: number, areReaders = false): WaitQueue {
  return new WaitQueue(
    Array.from({ length }, (_, index) => [`w${index}`, scoreOf(64 * index) + Number(areReaders)]),
  );
}

test("Q1: waiters rank by arrival, then by name", () => {
  const queue = new WaitQueue();
  const arrivals = [waiter("b", 4), waiter("c", 4), waiter("a", 5), waiter("z", 2), waiter("y", 6)];
  expect(arrivals.map((each) => queue.join(each, false))).toEqual([0, 1, 0, 0, 4]);
  expect(arrivals.map(() => queue.wakeFirst(() => true, false)?.writer)).toEqual(["z", "a", "b", "c", "y"]);
});

test("Q1: a queue holds at most 10,000 waiters", () => {
  const queue = queueOf(9_999);
  expect(["last", "more"].map((id) => queue.join(waiter(id, 1_000_000), false))).toEqual([9_999, undefined]);
});

test.each([
  ["w7", "w7"],
  ["w8", undefined],
])(
  "Q3: one release skips at most 8 unsubscribed waiters: with only %s subscribed, it notifies %s",
  (id, notified) => {
    expect(queueOf(10).wakeFirst((each) => each === id, false)?.writer).toBe(notified);
  },
);

test("J5: all readers at the front of the queue are notified together", () => {
  const queue = queueOf(3, true);
  queue.join(waiter("writer", 640), false);
  expect(queue.wakeFirst(() => true, false)).toEqual({});
  expect([...queue.keys()]).toEqual(["writer"]);
});

test.each([
  [99, true],
  [100, false],
])("J5: a writer queued behind %d readers blocks new readers: %s", (readers, isSeen) => {
  const queue = queueOf(readers, true);
  queue.join(waiter("writer", 100_000), false);
  expect(queue.hasWriterBefore(200_000, undefined, () => true)).toBe(isSeen);
});
