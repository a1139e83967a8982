import { expect, test } from "vitest";

import { DAY_MS, type SafetyOptions, safetyTermsOf } from "../../../src/options/safety-terms.ts";

test.each<[SafetyOptions, number, object]>([
  [
    { mode: "quorum" },
    5_000,
    { restartGuard: "strict", quarantineTtlMs: 5_000, mandateMs: 0, lingerMs: DAY_MS },
  ],
  [{ mode: "quorum" }, 9 * DAY_MS, { quarantineTtlMs: DAY_MS, fenceTtlMs: 2 * DAY_MS }],
  [{ mode: "cluster" }, 5_000, { restartGuard: "trust", mandateMs: 0 }],
  [{ mode: "cluster", restartGuard: "strict" }, 5_000, { mandateMs: 2_000 }],
  [{ mode: "single", allowEviction: true }, 5_000, { lingerMs: 0 }],
  [{ mode: "single", redlockClients: true }, 5_000, { lingerMs: 0 }],
])("%j with maxTtlMs %d gives %j", (given, maxTtlMs, terms) => {
  expect(safetyTermsOf(given, maxTtlMs)).toMatchObject(terms);
});
