import { describe, expect, test } from "vitest";

import { DAY_MS, type SafetyOptions, safetyValuesOf } from "../../../src/options/safety-terms.ts";

test.each<[SafetyOptions, number, object]>([
  [{ mode: "quorum" }, 5_000, { restartGuard: "strict", quarantineTtlMs: 5_000, lingerMs: DAY_MS }],
  [{ mode: "quorum" }, 9 * DAY_MS, { quarantineTtlMs: DAY_MS, fenceTtlMs: 2 * DAY_MS }],
  [{ mode: "cluster" }, 5_000, { restartGuard: "strict", serverMode: "cluster" }],
  [{ mode: "single", addressMoveMs: 0 }, 5_000, { addressMoveMs: 0, isAddressMovable: true }],
  [{ mode: "single", ttlMs: 1_000 }, 5_000, { ttlMs: 1_000, nodeTimeoutMs: 50 }],
  [{ mode: "single", ttlMs: 100 }, 5_000, { ttlMs: 500, nodeTimeoutMs: 25 }],
  [{ mode: "single", allowEviction: true }, 5_000, { lingerMs: 0 }],
  [{ mode: "single", redlockClients: true }, 5_000, { lingerMs: 0 }],
])("the options %j with maxTtlMs %d resolve to %j", (given, maxTtlMs, terms) => {
  expect(safetyValuesOf({ ...given, maxTtlMs })).toMatchObject(terms);
});

describe("defaults", () => {
  test.each([
    ["quorum", { restartGuard: "strict", clockWindowMs: 100, driftFactor: 0.085 }],
    ["single", { restartGuard: "strict", clockWindowMs: 0, driftFactor: 0.085 }],
    ["cluster", { restartGuard: "strict", clockWindowMs: 0, driftFactor: 0.085 }],
    ["memory", { restartGuard: "trust", clockWindowMs: 0, driftFactor: 0.01 }],
  ])("%s mode has the expected safety defaults", (mode, own) => {
    expect(safetyValuesOf({ mode, maxTtlMs: 60_000 })).toEqual({
      ...own,
      addressMoveMs: 5_000,
      reentrant: false,
      maxTtlMs: 60_000,
      quarantineTtlMs: 60_000,
      horizonMs: own.restartGuard === "strict" ? 60_000 : Infinity,
      redlockClients: false,
      staleAfterMs: 0,
      ttlMs: 10_000,
      nodeTimeoutMs: 250,
      isAddressMovable: false,
      leadMs: mode === "quorum" ? 100 : 1_000,
      serverMode: mode === "cluster" ? mode : "standalone",
      waitReplicas: 0,
      infoInScripts: true,
      allowEviction: false,
      fenceTtlMs: 86_400_000,
      lingerMs: 86_400_000,
    });
  });

  test("explicit safety options override the defaults", () => {
    const given = {
      quarantineTtlMs: 1,
      staleAfterMs: 2,
      waitReplicas: 3,
      clockWindowMs: 4,
      fenceTtlMs: 5,
      driftFactor: 0.2,
      infoInScripts: false,
      allowEviction: true,
    };
    expect(safetyValuesOf({ mode: "single", ...given })).toMatchObject(given);
  });
});
