/** How long a process that released a key under waiters lets them go first (Q6). */
import { expect, test } from "vitest";

import { AttemptPace } from "../../../src/acquire/pace.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";

function setUp() {
  const clock = new VirtualClock(1_000);
  return { clock, pace: new AttemptPace(clock) };
}

test.each<[number, number, number, string]>([
  [0, 0, 1, "the minimum"],
  [2, 0, 7, "enough for the notice and the waiter's attempt"],
  [2, 3, 4, "the remaining time"],
  [2, 7, 0, "the time has passed"],
  [2, 100, 0, "long afterwards"],
  [1_000, 0, 51, "the delay is capped"],
])(
  "after a release that took %d ms, %d ms ago, yields to waiters for %d ms: %s",
  (tookMs, agoMs, delayMs) => {
    const { clock, pace } = setUp();
    pace.noteNotified(["k"], tookMs);
    clock.skip(agoMs);
    expect(pace.holdBackMs(["k"])).toBe(delayMs);
  },
);

test("doesn't yield until a release has notified a waiter", () => {
  expect(setUp().pace.holdBackMs(["k"])).toBe(0);
});

test("yielding on one key doesn't delay other keys", () => {
  const { pace } = setUp();
  pace.noteNotified(["a"], 2);
  expect([pace.holdBackMs(["b"]), pace.holdBackMs(["a"])]).toEqual([0, 7]);
});

test("yields only once per release", () => {
  const { pace } = setUp();
  pace.noteNotified(["k"], 2);
  expect([pace.holdBackMs(["k"]), pace.holdBackMs(["k"])]).toEqual([7, 0]);
});

test("the latest release determines how long to yield", () => {
  const { clock, pace } = setUp();
  pace.noteNotified(["k"], 10);
  clock.skip(5);
  pace.noteNotified(["k"], 1);
  expect(pace.holdBackMs(["k"])).toBe(4);
});

test.each([[["a", "b", "c"]], [["c", "b", "a"]]])(
  "a call for %j yields for the longest delay among its keys, and clears them all",
  (keys) => {
    const { pace } = setUp();
    pace.noteNotified(["a", "b"], 1);
    pace.noteNotified(["b"], 5);
    expect(pace.holdBackMs(keys)).toBe(16);
    expect([pace.holdBackMs(["a"]), pace.holdBackMs(["b"])]).toEqual([0, 0]);
  },
);

test("remembers notified waiters for at most 10,000 keys", () => {
  const { pace } = setUp();
  for (let key = 0; key < 10_000; key++) pace.noteNotified([`${key}`], 5);
  expect(pace.holdBackMs(["0", "9999"])).toBe(16);
  for (let key = 0; key < 3; key++) pace.noteNotified([`new ${key}`], 5);
  expect([pace.holdBackMs(["5"]), pace.holdBackMs(["new 2"])]).toEqual([0, 16]);
});
