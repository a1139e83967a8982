/** The arithmetic of C4, K2 and G3, on the figures of the documentation. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";

import {
  agreeing,
  guardMs,
  leadMs,
  notedTtlMs,
  quarantineMs,
  storedTtlMs,
  surelyExpiredMs,
  ttlForValidityMs,
  validityMs,
} from "../../../src/clock/validity.ts";

test("computes the documented validity, quarantine and guard time for a 10 s TTL", () => {
  expect(validityMs(10_000, { driftFactor: 0.01, clockWindowMs: 100 })).toBe(9_598);
  expect(validityMs(10_000, { driftFactor: 0.01, clockWindowMs: 0 })).toBe(9_898);
  expect(validityMs(10_000, { driftFactor: 0.085, clockWindowMs: 100 })).toBe(9_147);
  expect(validityMs(10_000, { driftFactor: 0.085, clockWindowMs: 0 })).toBe(9_147);
  expect(validityMs(1_000, { driftFactor: 0.085, clockWindowMs: 100 })).toBe(688);
  expect(quarantineMs(10_000, { driftFactor: 0.01, clockWindowMs: 100 })).toBe(10_300);
  expect(quarantineMs(10_000, { driftFactor: 0.085, clockWindowMs: 100 })).toBe(10_300);
  // D1: in a cluster, clients may still use a replaced master.
  expect([guardMs(10_000), guardMs(500), guardMs(100)]).toEqual([500, 50, 25]);
});

test("a lock expires on every node after its validity ends and before surelyExpiredMs", async () => {
  const rules = fc.record({
    driftFactor: fc.double({ min: 0, max: 0.25, noNaN: true }),
    clockWindowMs: fc.nat(1_000),
  });
  await fc.assert(
    fc.property(fc.integer({ min: 500, max: 86_400_000 }), rules, (ttlMs, each) => {
      // The earliest expiry on a node: with clocks slewed by the full drift, or by 1 % plus steps within the window.
      expect(validityMs(ttlMs, each)).toBeLessThanOrEqual(ttlMs * (1 - each.driftFactor) - 2);
      expect(validityMs(ttlMs, each)).toBeLessThanOrEqual(
        ttlMs * (1 - Math.min(0.01, each.driftFactor)) - 2 - 3 * each.clockWindowMs,
      );
      expect(surelyExpiredMs(ttlMs, each)).toBeGreaterThanOrEqual(ttlMs * (1 + each.driftFactor));
      const valid = validityMs(ttlMs, each);
      if (valid > 0) expect(validityMs(ttlForValidityMs(valid, each), each)).toBeGreaterThanOrEqual(valid);
    }),
  );
});

describe("limits", () => {
  test("without drift or a clock window, the TTL exceeds the validity by only 3 ms", () => {
    expect(ttlForValidityMs(100, { driftFactor: 0, clockWindowMs: 0 })).toBe(103);
  });

  test("N8: a fence may lead the node clock by the clock window, or by 1 s without a window", () => {
    expect([0, 1].map(leadMs)).toEqual([1_000, 1]);
  });

  test("C4: node clocks agree if they differ by at most the clock window", () => {
    expect([[], [0, 1_000], [0, 1_001]].map((timesUs) => agreeing(timesUs, 1))).toEqual([0, 2, 1]);
  });

  test("rounds fractional milliseconds in the safe direction", () => {
    const rules = { driftFactor: 0.01, clockWindowMs: 100 };
    expect([ttlForValidityMs(1_000, rules), surelyExpiredMs(150, rules), quarantineMs(150, rules)]).toEqual([
      1_317, 454, 352,
    ]);
  });
});

test("K14: the shortest stored ttl is the documented one", () => {
  const stored = (clockWindowMs: number) => storedTtlMs(1, { driftFactor: 0.085, clockWindowMs });
  expect([stored(0), stored(100), stored(10_000)]).toEqual([500, 619, 1_000]);
});

test("N3: a marker records one horizon of a ttl, or all of it for holders that can't be told", () => {
  const noted = (notesWholeTtl: boolean) => notedTtlMs(60_000, { horizonMs: 10_000, notesWholeTtl });
  expect([noted(false), noted(true)]).toEqual([10_000, 60_000]);
});
