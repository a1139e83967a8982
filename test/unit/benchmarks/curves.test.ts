/** Axes and labels of the line charts. */
import fc from "fast-check";
import { expect, test } from "vitest";

import { apart, curveChart, grouped, logTicks } from "../../../benchmarks/speed/curves.ts";

test("axis ticks are round numbers that span all values", () => {
  expect(logTicks([766, 13_366])).toEqual([500, 1_000, 2_000, 5_000, 10_000, 20_000]);
  expect(logTicks([1, 2_000_000])).toEqual([1, 10, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000]);
  expect(logTicks([410, 430])).toEqual([410, 420, 430]);
});

test("an axis has at least three ticks for any data", () => {
  const value = fc.double({ min: 0.01, max: 1e7, noNaN: true });
  fc.assert(
    fc.property(fc.array(value, { minLength: 1 }), (values) => {
      const ticks = logTicks(values);
      expect(ticks.length).toBeGreaterThanOrEqual(3);
      expect(ticks[0]).toBeLessThanOrEqual(Math.min(...values));
      expect(ticks.at(-1)).toBeGreaterThanOrEqual(Math.max(...values));
    }),
  );
});

test("moves labels apart, in order and within the chart", () => {
  expect(apart([50, 10, 52, 51], 10, 100)).toEqual([50, 10, 70, 60]);
  expect(apart([99, 98, 97], 10, 100)).toEqual([100, 90, 80]);
});

test("formats numbers with thousands separators", () => {
  expect([4.66, 7, 999.6, 25_500, 1_234_567].map(grouped)).toEqual([
    "4.7",
    "7",
    "1\u202f000",
    "25\u202f500",
    "1\u202f234\u202f567",
  ]);
});

test("a rate of 0 doesn't break the chart", () => {
  for (const rates of [[344, 0], [0]]) {
    const curves = [{ name: "a", style: "", marker: "", points: rates.map((y, x) => ({ x: x + 1, y })) }];
    expect(curveChart({ title: "", about: "", over: "", curves }).text).not.toMatch(/NaN|Infinity/);
  }
});
