import { expect, test } from "vitest";

import { TTL_MS_MAX } from "../../../src/clock/validity.ts";
import { safetyValuesOf } from "../../../src/options/safety-terms.ts";

test.each([
  ["quorum", { restartGuard: "strict", isGuarded: true, clockWindowMs: 100, driftFactor: 0.085 }],
  ["single", { restartGuard: "strict", isGuarded: true, clockWindowMs: 0, driftFactor: 0.085 }],
  ["cluster", { restartGuard: "strict", isGuarded: true, clockWindowMs: 0, driftFactor: 0.085 }],
  ["memory", { restartGuard: "trust", isGuarded: false, clockWindowMs: 0, driftFactor: 0.01 }],
])("%s mode has the expected safety defaults", (mode, own) => {
  expect(safetyValuesOf(mode, {})).toEqual({
    ...own,
    ttlMs: 10_000,
    maxTtlMs: TTL_MS_MAX,
    nodeTimeoutMs: 250,
    quarantineTtlMs: 10_000,
    horizonMs: 10_000,
    hasForeignClients: false,
  });
});

test.each([
  [{ ttlMs: 1_000 }, { ttlMs: 1_000, nodeTimeoutMs: 50, horizonMs: 10_000 }],
  [{ ttlMs: 100 }, { ttlMs: 500, nodeTimeoutMs: 25 }],
  [
    { ttlMs: 60_000, maxTtlMs: 90_000 },
    { maxTtlMs: 90_000, nodeTimeoutMs: 250, horizonMs: 10_000 },
  ],
  [{ quarantineTtlMs: 2_000 }, { horizonMs: 2_000, nodeTimeoutMs: 100 }],
  [{ clockWindowMs: 2_000 }, { horizonMs: 12_252 }],
  [
    { nodeTimeoutMs: 7, driftFactor: 0.2 },
    { nodeTimeoutMs: 7, driftFactor: 0.2 },
  ],
  [{ redlockClients: true }, { hasForeignClients: true }],
  [{ restartGuard: "first-use" }, { restartGuard: "strict", isGuarded: true }],
  [{ restartGuard: "trust" }, { restartGuard: "trust", isGuarded: false }],
] as const)("the options %j resolve to %j", (given, values) => {
  expect(safetyValuesOf("single", given)).toMatchObject(values);
});
