/** The times that follow from a validity (C1), on the figures of the documentation. */
import * as fc from "fast-check";
import { expect, test } from "vitest";

import { guardMs, storedTtlMs, ttlThatLastsMs } from "../../../src/clock/validity.ts";
import { lastingMs } from "../../../src/rules.ts";

test("a loss is signalled 5% of the TTL early: at least 50 ms, and at most a quarter", () => {
  expect([guardMs(10_000), guardMs(500), guardMs(100)]).toEqual([500, 50, 25]);
});

test("a lock with the TTL for a time lasts at least that long", async () => {
  const margins = fc.record({
    driftFactor: fc.double({ min: 0, max: 0.25, noNaN: true }),
    clockWindowMs: fc.nat(1_000),
  });
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 86_400_000 }), margins, (ms, each) => {
      expect(lastingMs(ttlThatLastsMs(ms, each), each)).toBeGreaterThanOrEqual(ms);
    }),
  );
});

test("that TTL is rounded up, and without drift or a clock window only 3 ms longer", () => {
  expect(ttlThatLastsMs(1_000, { driftFactor: 0.01, clockWindowMs: 100 })).toBe(1_317);
  expect(ttlThatLastsMs(100, { driftFactor: 0, clockWindowMs: 0 })).toBe(103);
});

test("the shortest stored TTL is the documented one", () => {
  const stored = (clockWindowMs: number) => storedTtlMs(1, { driftFactor: 0.085, clockWindowMs });
  expect([stored(0), stored(100), stored(10_000)]).toEqual([500, 619, 1_000]);
});
