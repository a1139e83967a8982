import { afterEach, expect, test, vi } from "vitest";

import { Simulation } from "../../../lab/sim/index.ts";
import { createLocker } from "../../../src/index.ts";
import { withDefaultGuard } from "../../../src/options/default-guard.ts";
import { loadConfig } from "../../../src/options/load-config.ts";
import { resolveOptions } from "../../../src/options/settings.ts";
import { withWarnings } from "../support/warnings.ts";

const QUORUM = { mode: "quorum", nodes: ["redis://a:1", "redis://b:1", "redis://c:1"] } as const;

afterEach(() => void vi.unstubAllEnvs());

test.each([
  [undefined, undefined, "strict"],
  ["trust", undefined, "trust"],
  ["TRUST", undefined, "trust"],
  ["trust", "strict", "strict"],
  ["trust", "first-use", "strict"],
  ["strict", "trust", "trust"],
] as const)("with the variable %s and the option %s, the guard is %s", (value, restartGuard, guard) => {
  expect(resolveOptions(withDefaultGuard({ ...QUORUM, restartGuard }, value)).restartGuard).toBe(guard);
});

test("a bad value is an error that names the variable", () => {
  vi.stubEnv("HOLDFAST_DEFAULT_GUARD", "off");
  expect(() => createLocker({ mode: "memory" })).toThrow(
    'HOLDFAST_DEFAULT_GUARD must be one of strict, first-use, trust, got "off"',
  );
});

test("loadConfig knows the name, and doesn't turn it into a choice", () => {
  const env = { HOLDFAST_MODE: "memory", HOLDFAST_DEFAULT_GUARD: "trust" };
  const { result, warnings } = withWarnings("HOLDFAST_VARIABLE", () => loadConfig({ env }));
  expect([result, warnings]).toEqual([{ mode: "memory" }, []]);
});

test("a simulated locker ignores it", async () => {
  vi.stubEnv("HOLDFAST_DEFAULT_GUARD", "trust");
  const simulation = new Simulation({ seed: 1, nodes: 3 });
  const { locker } = simulation.start("a", {});
  await simulation.pass(500);
  expect(locker.nodes().map(({ state }) => state)).toEqual(Array(3).fill("quarantined"));
});
