/** Which nodes can vouch for the clock of a node that lost its data (G3). */
import { expect, test } from "vitest";

import { NodeTime } from "../../../src/clock/node-time.ts";

const WINDOW_MS = 100;
const EPOCH_US = 1_800_000_000_000_000;
const MINUTE_MS = 60_000;

/** An instant reply from a node whose clock is `aheadMs` ahead. */
function hear(time: NodeTime, index: number, at: number, aheadMs = 0): void {
  time.observe(index, EPOCH_US + (at + aheadMs) * 1_000, at, at);
}

test("clocks that agree right now are witnesses", () => {
  const time = new NodeTime(3);
  hear(time, 0, 0);
  hear(time, 1, 0, 40);
  hear(time, 2, 0, MINUTE_MS);
  expect([0, 1, 2].map((index) => time.agreeing(index, WINDOW_MS, 10))).toEqual([2, 2, 1]);
  expect(time.known(10)).toBe(3);
});

test("a clock that was wrong some seconds ago is no witness for one that is as wrong now", () => {
  const time = new NodeTime(3);
  hear(time, 0, 0, MINUTE_MS);
  hear(time, 1, 5_000, MINUTE_MS);
  expect(time.agreeing(1, WINDOW_MS, 5_000)).toBe(1);
  expect(time.known(5_000)).toBe(1);
});
