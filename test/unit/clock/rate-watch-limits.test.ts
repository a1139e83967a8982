/** K6: which measurements change the pace. */
import { expect, test } from "vitest";

import { RateWatch } from "../../../src/clock/rate-watch.ts";

function watchOf(nodes: number, pace = 1) {
  const followed: number[][] = [];
  const clock = {
    pace,
    follow(next: number, lostMs: number) {
      clock.pace = next;
      followed.push([next, lostMs].map((value) => Number(value.toFixed(4))));
    },
  };
  const watch = new RateWatch(nodes, Math.floor(nodes / 2) + 1, clock, () => {});
  const see = (index: number, at: number, offsetUs: number) =>
    watch.observe(index, { low: offsetUs, high: offsetUs, at });
  /** The node's clock gains this fraction in the second before `at`. */
  const gain = (index: number, fraction: number, at = 1_000) => {
    see(index, at - 1_000, 0);
    return see(index, at, fraction * 1_000_000);
  };
  return { watch, followed, see, gain };
}

test("a slow clock makes up for what it lost, however little", () => {
  expect(watchOf(1).gain(0, 0.125)).toEqual({ lostMs: 125, baselineMs: 1_000 });
  expect(watchOf(1, 1.249).gain(0, 0.125)?.lostMs).toBeCloseTo(0.8);
});

test("a clock at the highest pace is left alone", () => {
  const { gain, followed } = watchOf(1, 1.25);
  expect([gain(0, 0.125), followed]).toEqual([undefined, []]);
});

test.each([
  [-0.004, []],
  [-0.006, [[1.1928, 0]]],
])("a quickened clock whose nodes gain %d follows %j, and is never put back", (fraction, paces) => {
  const { gain, followed } = watchOf(3, 1.2);
  gain(0, -0.1);
  expect([gain(1, fraction), followed]).toEqual([undefined, paces]);
});

test.each([
  [30_000, 1],
  [30_001, 0],
])("a measurement that is %d ms old completes %d quorums", (ageMs, changes) => {
  const { gain, followed } = watchOf(3);
  gain(0, 0.125);
  gain(1, 0.125, 1_000 + ageMs);
  expect(followed).toHaveLength(changes);
});

test("after a slow reply, a node is ignored until its baseline is long enough for such replies", () => {
  const { watch, followed, see } = watchOf(1);
  see(0, 0, 0);
  watch.observe(0, { low: 0, high: 20_000, at: 1_000 });
  see(0, 3_999, 500_000);
  expect(followed).toEqual([]);
  see(0, 4_000, 500_000);
  expect(followed).toEqual([[1.125, 500]]);
});

test.each([0, 1, 2])(
  "the pace is the one that a quorum proves, also if node %d is the fastest",
  (fastest) => {
    const { gain, followed } = watchOf(3);
    gain((fastest + 1) % 3, 0);
    gain(fastest, 0.2);
    gain((fastest + 2) % 3, 0.125);
    expect(followed).toEqual([[1.125, 125]]);
  },
);
