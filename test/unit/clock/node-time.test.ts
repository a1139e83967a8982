/** Which nodes can vouch for the clock of a node that lost its data (G3). */
import { describe, expect, test } from "vitest";

import { NodeTime } from "../../../src/clock/node-time.ts";
import { RateWatch } from "../../../src/clock/rate-watch.ts";

const WINDOW_MS = 100;
const EPOCH_US = 1_800_000_000_000_000;
const MINUTE_MS = 60_000;

/** An instant reply from a node whose clock is `aheadMs` ahead. */
function hear(time: NodeTime, index: number, at: number, aheadMs = 0): void {
  time.observe(index, EPOCH_US + (at + aheadMs) * 1_000, at, at);
}

test("counts the nodes whose clocks currently agree", () => {
  const time = new NodeTime(3);
  hear(time, 0, 0);
  hear(time, 1, 0, 40);
  hear(time, 2, 0, MINUTE_MS);
  expect([0, 1, 2].map((index) => time.agreeing(index, WINDOW_MS, 10))).toEqual([2, 2, 1]);
  expect(time.known(10)).toBe(3);
});

test("remembers when a node last replied within two clock windows", () => {
  const time = new NodeTime(2, undefined, WINDOW_MS);
  time.observe(0, EPOCH_US, 100, 100 + 2 * WINDOW_MS);
  time.observe(0, EPOCH_US, 1_000, 1_001 + 2 * WINDOW_MS);
  expect([0, 1, 2].map((index) => time.promptAt(index))).toEqual([300, -Infinity, -Infinity]);
});

test("an old sample of a wrong clock doesn't confirm another clock with the same error", () => {
  const time = new NodeTime(3);
  hear(time, 0, 0, MINUTE_MS);
  hear(time, 1, 5_000, MINUTE_MS);
  expect(time.agreeing(1, WINDOW_MS, 5_000)).toBe(1);
  expect(time.known(5_000)).toBe(1);
});

describe("G3: a clock confirms τ only if both bounds of its reading are within 2 W of it", () => {
  /** Two instant replies at 2,000 ms fix τ. The third node's clock is right, and its request and reply take these times. */
  function confirming(requestMs: number, replyMs: number, time = new NodeTime(3)): number {
    time.observe(2, EPOCH_US + (2_000 - replyMs) * 1_000, 2_000 - replyMs - requestMs, 2_000);
    for (const index of [0, 1]) hear(time, index, 2_000);
    return time.confirming(0, WINDOW_MS, 2_000);
  }

  test.each([
    [90, 90, 3],
    [196, 196, 3],
    [197, 197, 2], // The client's clock may have lost 1% of the round trip.
    [10, 200, 3],
    [10, 201, 2],
  ])("with a request of %d ms and a reply of %d ms, %d clocks do", (requestMs, replyMs, count) => {
    expect(confirming(requestMs, replyMs)).toBe(count);
  });

  test("a reply that was too slow confirms nothing later either", () => {
    const time = new NodeTime(3);
    hear(time, 2, 1_000);
    time.observe(2, EPOCH_US + 1_000_000, 1_000, 1_201);
    for (const index of [0, 1]) hear(time, index, 2_000);
    expect(time.confirming(0, WINDOW_MS, 2_000)).toBe(2);
  });

  test("a slow reply doesn't renew an earlier sample from when the clock was behind", () => {
    const time = new NodeTime(3);
    hear(time, 1, 0, -900);
    time.observe(1, EPOCH_US + 200_000, 200, 2_000);
    hear(time, 0, 2_000, -900);
    expect([time.agreeing(0, WINDOW_MS, 2_000), time.confirming(0, WINDOW_MS, 2_000)]).toEqual([2, 1]);
  });

  test("a slow request doesn't renew an earlier sample from when the clock was ahead", () => {
    const time = new NodeTime(3);
    hear(time, 1, 0, 900);
    time.observe(1, EPOCH_US + 5_900_000, 5_000, 5_900);
    hear(time, 0, 5_900, 900);
    expect([time.agreeing(0, WINDOW_MS, 5_900), time.confirming(0, WINDOW_MS, 5_900)]).toEqual([2, 1]);
  });

  test("a node whose clock is far from the others', or unknown, has no confirmation", () => {
    const time = new NodeTime(4);
    for (const [index, aheadMs] of [0, 0, 150].entries()) hear(time, index, 0, aheadMs);
    expect([0, 2, 3, 4].map((index) => time.confirming(index, WINDOW_MS, 0))).toEqual([2, 1, 0, 0]);
  });
});

describe("samples of a node's clock, and their agreement (C2, G3)", () => {
  /** A reply at `at` that bounds the node's offset to `lowUs`…`highUs`. */
  function see(time: NodeTime, index: number, at: number, lowUs: number, highUs = lowUs): void {
    time.observe(index, at * 1_000 + lowUs, at - (highUs - lowUs) / 1_000, at);
  }

  test("has no clock estimate for a node that hasn't replied or doesn't exist", () => {
    const time = new NodeTime(2);
    see(time, 2, 0, 5);
    expect(time.estimateUs(7)).toBe(0);
    see(time, 0, 0, 5);
    expect([time.nodeUs(1, 0), time.skewMs(1), time.agreeing(1, 100, 0)]).toEqual([undefined, undefined, 0]);
  });

  test("G3: node clocks agree if within the window, and samples expire after 1 s", () => {
    const time = new NodeTime(3);
    for (const [index, offsetUs] of [0, 2_000, 4_001].entries()) see(time, index, 0, offsetUs);
    expect([time.nodeUs(1, 7), time.skewMs(0)]).toEqual([9_000, -2]);
    expect([0, 1, 2].map((index) => time.agreeing(index, 2, 1_000))).toEqual([2, 2, 1]);
    expect(time.known(1_001)).toBe(0);
  });

  test.each([
    ["narrower replaces the first", 0, [0, 500], 250],
    ["wider is ignored", 0, [0, 2_000], 500],
    ["wider but entirely above the first replaces it", 0, [2_000, 4_000], 3_000],
    ["wider but entirely below the first replaces it", 0, [-4_000, -2_000], -3_000],
    ["wider is ignored while the first is recent", 2_000, [0, 2_000], 500],
    ["wider replaces an old first sample", 3_000, [0, 2_000], 1_000],
  ] as const)("a second clock sample that is %s", (_, at, [lowUs, highUs], offsetUs) => {
    const time = new NodeTime(1);
    see(time, 0, 0, 0, 1_000);
    see(time, 0, at, lowUs, highUs);
    expect(time.estimateUs(0)).toBe(offsetUs);
  });

  test("K6: stepping the client's clock forward corrects each sample by the drift it included", () => {
    const rate = new RateWatch(0, 1, { pace: 1, follow: () => {} }, () => {});
    rate.observe = (index) => (index === 3 ? { lostMs: 100, baselineMs: 1_000 } : undefined);
    const time = new NodeTime(4, rate);
    see(time, 1, 0, 0);
    see(time, 2, 1_500, 50_000);
    see(time, 3, 2_000, 100_000);
    expect([1, 2, 3].map((index) => time.nodeUs(index, 0))).toEqual([0, 0, 0]);
    expect(time.estimateUs(0)).toBe(0);
  });
});

describe("a reply that the client reads late (C2, G3)", () => {
  /** Request and reply take 5 ms each. */
  function readLate(time: NodeTime, index: number, askedAt: number, pauseMs: number, aheadMs = 0): void {
    time.noteTrip(index, 10);
    time.observe(index, (askedAt + 5 + aheadMs) * 1_000, askedAt, askedAt + 10 + pauseMs);
  }

  test.each([0, 150, 300, 3_000])("after a pause of %d ms moves neither τ nor a skew", (pauseMs) => {
    const time = new NodeTime(3);
    for (const [index, ms] of [0, pauseMs, pauseMs].entries()) readLate(time, index, 0, ms);
    expect([time.estimateUs(0), ...[0, 1, 2].map((index) => time.skewMs(index))]).toEqual([0, 0, 0, 0]);
  });

  test.each([-400, 400])("doesn't hide a clock that is %d ms ahead", (aheadMs) => {
    const time = new NodeTime(3);
    for (const [index, ms] of [0, 0, aheadMs].entries()) readLate(time, index, 0, 300, ms);
    expect([time.skewMs(2), time.agreeing(2, WINDOW_MS, 310)]).toEqual([aheadMs, 1]);
  });

  test("replaces a narrower sample whose request was late", () => {
    const time = new NodeTime(1);
    readLate(time, 0, 0, 200, 200);
    readLate(time, 0, 1_000, 300);
    expect(time.estimateUs(0)).toBe(0);
  });

  test.each([
    [-10.2, 0],
    [-10.3, -10_300],
  ])("that arrived %d ms sooner than the sample's, a second later, gives an offset of %d µs", (ms, us) => {
    const time = new NodeTime(1);
    readLate(time, 0, 0, 200);
    readLate(time, 0, 900, 300, ms);
    expect(time.estimateUs(0)).toBe(us);
  });

  test("is judged by the fastest of the last five round trips", () => {
    const time = new NodeTime(1);
    readLate(time, 0, 0, 300);
    time.noteTrip(1, 0);
    const offsetsUs = [1, 2, 3, 4, 5].map(() => (time.noteTrip(0, 100), time.estimateUs(0)));
    expect(offsetsUs).toEqual([0, 0, 0, 0, -45_000]);
  });

  test.each([
    [190, 1, 1],
    [300, 0, 1],
    [1_390, 0, 1],
    [1_391, 0, 0],
  ])("after a pause of %d ms confirms τ for %d renewals and %d new incarnations", (pauseMs, ...counts) => {
    const time = new NodeTime(1);
    readLate(time, 0, 0, pauseMs);
    const now = 10 + pauseMs;
    expect([time.confirming(0, WINDOW_MS, now), time.confirming(0, WINDOW_MS, now, true)]).toEqual(counts);
  });
});

describe("C2: requests that arrive later than they used to", () => {
  /** How far τ is ahead after an instant reply at 0, and then requests with these times of sending and delays. */
  function aheadMs(...requests: (readonly [askedAt: number, delayMs: number])[]): number {
    const time = new NodeTime(1, undefined, 40);
    hear(time, 0, 0);
    for (const [at, ms] of requests) time.observe(0, EPOCH_US + (at + ms) * 1_000, at, at + ms);
    return (time.estimateUs(5_000) - EPOCH_US) / 1_000 - 5_000;
  }

  test("move τ once that has lasted 2 s from the first reply", () => {
    expect(aheadMs([100, 130], [2_229, 130])).toBe(0);
    expect(aheadMs([100, 130], [600, 130], [2_230, 130])).toBe(65);
  });

  test("don't move it if they are late by at most half the window, or one between them was in time", () => {
    expect(aheadMs([100, 20], [3_000, 20])).toBe(0);
    expect(aheadMs([100, 21], [3_000, 21])).toBe(10.5);
    expect(aheadMs([100, 130], [600, 10], [3_000, 130])).toBe(0);
  });

  test("don't move it without a clock window, and do with the smallest", () => {
    const moved = (...window: [number?]) => {
      const time = new NodeTime(1, undefined, ...window);
      for (const [at, ms] of [
        [0, 0],
        [100, 900],
        [3_000, 900],
      ] as const)
        time.observe(0, EPOCH_US + (at + ms) * 1_000, at, at + ms);
      return time.estimateUs(5_000) > EPOCH_US + 5_000_000;
    };
    expect([moved(), moved(0), moved(1)]).toEqual([false, false, true]);
  });

  test("must last another 2 s to move it further", () => {
    expect(aheadMs([100, 130], [2_230, 130], [2_400, 180])).toBe(65);
  });
});
