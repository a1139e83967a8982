/** The layout of time axes and their labels. */
import * as fc from "fast-check";
import { expect, test } from "vitest";

import { roomFor, spaced } from "../../../../lab/chaos/report/fluid.ts";
import { timeAxis, timeTicks } from "../../../../lab/chaos/report/time-axis.ts";

test("the time axis cuts out a long idle period, so that a short burst gets most of the width", () => {
  const axis = timeAxis({ from: 1_000, to: 5_000 }, [
    { from: 1_000, to: 1_200 },
    { from: 4_950, to: 5_000 },
  ]);
  expect(axis.cuts).toHaveLength(1);
  expect(axis.x(1_200)).toBeGreaterThan(70);
  expect([axis.x(1_000), axis.x(5_000)]).toEqual([0, 100]);
});

test("the time axis doesn't cut out a short idle period", () => {
  const axis = timeAxis({ from: 0, to: 100 }, [
    { from: 0, to: 40 },
    { from: 60, to: 100 },
  ]);
  expect(axis.cuts).toEqual([]);
  expect(axis.x(25)).toBe(25);
});

const spans = fc.array(
  fc.record({ from: fc.integer({ min: 0, max: 9_999 }), length: fc.integer({ min: 0, max: 3_000 }) }),
);

test("the time axis is monotonic and has at least three labels for any activity", async () => {
  await fc.assert(
    fc.property(spans, (some) => {
      const axis = timeAxis(
        { from: 0, to: 10_000 },
        some.map(({ from, length }) => ({ from, to: from + length })),
      );
      const places = Array.from({ length: 101 }, (_, index) => axis.x(index * 100));
      expect(places.toSorted((a, b) => a - b)).toEqual(places);
      expect(places[0]).toBe(0);
      expect(places.at(-1)).toBeCloseTo(100, 6);
      expect(spaced(timeTicks(axis)).length).toBeGreaterThanOrEqual(3);
    }),
  );
});

test("drops axis labels that would overlap, and hides close ones on narrow pages", () => {
  const labels = [0, 4, 12, 40, 100].map((at) => ({ at, text: "0.5 s" }));
  expect(spaced(labels).map(({ at, room }) => [at, room])).toEqual([
    [0, ""],
    [12, "roomy"],
    [40, ""],
    [100, ""],
  ]);
});

test("omits a timeline label that doesn't fit at any page width", () => {
  expect([5, 20, 90].map((room) => roomFor("quarantined", room))).toEqual([undefined, "roomy", ""]);
});
