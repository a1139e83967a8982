/** How long a process that released a key under waiters lets them go first (Q6). */
import { expect, test } from "vitest";

import { AttemptPace } from "../../../src/acquire/pace.ts";
import { VirtualClock } from "../../../src/clock/virtual-clock.ts";

function setUp() {
  const clock = new VirtualClock(1_000);
  return { clock, pace: new AttemptPace(clock) };
}

test.each<[number, number, number, string]>([
  [0, 0, 1, "one ms at least"],
  [2, 0, 7, "three times the release, for the notice and the attempt that it sets off"],
  [2, 3, 4, "the rest of that"],
  [2, 7, 0, "not at all when that is over"],
  [2, 100, 0, "long after"],
  [1_000, 0, 51, "a release that hung for a second causes no wait of three"],
])("after a release of %d ms, %d ms ago: %d ms, %s", (tookMs, agoMs, delayMs) => {
  const { clock, pace } = setUp();
  pace.noteNotified(["k"], tookMs);
  clock.skip(agoMs);
  expect(pace.holdBackMs(["k"])).toBe(delayMs);
});

test("there is no delay before a release has notified a waiter", () => {
  expect(setUp().pace.holdBackMs(["k"])).toBe(0);
});

test("others' keys are not held back", () => {
  const { pace } = setUp();
  pace.noteNotified(["a"], 2);
  expect([pace.holdBackMs(["b"]), pace.holdBackMs(["a"])]).toEqual([0, 7]);
});

test("once for each release: the next call goes at once", () => {
  const { pace } = setUp();
  pace.noteNotified(["k"], 2);
  expect([pace.holdBackMs(["k"]), pace.holdBackMs(["k"])]).toEqual([7, 0]);
});

test("the latest release counts", () => {
  const { clock, pace } = setUp();
  pace.noteNotified(["k"], 10);
  clock.skip(5);
  pace.noteNotified(["k"], 1);
  expect(pace.holdBackMs(["k"])).toBe(4);
});

test.each([[["a", "b", "c"]], [["c", "b", "a"]]])(
  "of the keys %j the one that is owed the longest decides, and all are paid",
  (keys) => {
    const { pace } = setUp();
    pace.noteNotified(["a", "b"], 1);
    pace.noteNotified(["b"], 5);
    expect(pace.holdBackMs(keys)).toBe(16);
    expect([pace.holdBackMs(["a"]), pace.holdBackMs(["b"])]).toEqual([0, 0]);
  },
);

test("more keys than are contended are forgotten, so that memory is bounded", () => {
  const { pace } = setUp();
  for (let key = 0; key < 10_000; key++) pace.noteNotified([`${key}`], 5);
  expect(pace.holdBackMs(["0", "9999"])).toBe(16);
  for (let key = 0; key < 3; key++) pace.noteNotified([`new ${key}`], 5);
  expect([pace.holdBackMs(["5"]), pace.holdBackMs(["new 2"])]).toEqual([0, 16]);
});
