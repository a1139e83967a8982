import { expect, test } from "vitest";

import {
  agreeing,
  leadMs,
  quarantineMs,
  surelyExpiredMs,
  ttlForValidityMs,
} from "../../../src/clock/validity.ts";

test("a ttl covers the expiry grid and 1 ms of rounding, and no more", () => {
  expect(ttlForValidityMs(100, { driftFactor: 0, clockWindowMs: 0 })).toBe(103);
});

test("N8: B is the window, however small, and 1 s without one", () => {
  expect([0, 1].map(leadMs)).toEqual([1_000, 1]);
});

test("C4: times agree up to exactly one window", () => {
  expect([[], [0, 1_000], [0, 1_001]].map((timesUs) => agreeing(timesUs, 1))).toEqual([0, 2, 1]);
});

test("fractions of a ms are rounded to the safe side", () => {
  const rules = { driftFactor: 0.01, clockWindowMs: 100 };
  expect([ttlForValidityMs(1_000, rules), surelyExpiredMs(150, rules), quarantineMs(150, rules)]).toEqual([
    1_317, 454, 352,
  ]);
});
