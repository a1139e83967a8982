/** The ttl and the grace period that `holdfast run` and `holdfast lead` choose. */
import fc from "fast-check";
import { expect, test, vi } from "vitest";

import { lockerOptions } from "../../../../src/cli/flags.ts";
import { extensionPauseMs, planGrace, type GracePlan, killMarginMs } from "../../../../src/cli/job/grace.ts";
import { validityMs } from "../../../../src/clock/validity.ts";
import type { LockerOptions } from "../../../../src/index.ts";
import { checkTtl, resolveOptions, type Settings } from "../../../../src/options/settings.ts";

function optionsOf(options: object): LockerOptions {
  return { mode: "quorum", nodes: ["redis://a"], ...options };
}

function termsOf(options: object, askedMs?: number): GracePlan {
  return planGrace(
    optionsOf(options),
    { graceMs: askedMs ?? 5_000, isExplicit: askedMs !== undefined },
    21_000,
  );
}

test.each(["single", "quorum", "cluster"] as const)(
  "%s mode defaults to the library's TTL and a 5 s grace period",
  (mode) => {
    for (const restartGuard of ["trust", "strict"])
      expect(termsOf({ mode, restartGuard })).toEqual({ ttlMs: 10_000, graceMs: 5_000, notice: undefined });
  },
);

test("a larger maxTtlMs raises the default TTL, up to quarantineTtlMs", () => {
  expect(termsOf({ maxTtlMs: 60_000 }).ttlMs).toBe(21_000);
  expect(termsOf({ maxTtlMs: 60_000, quarantineTtlMs: 12_000 }).ttlMs).toBe(12_000);
  expect(termsOf({ maxTtlMs: 60_000 }, 30_000)).toMatchObject({ graceMs: 30_000, notice: undefined });
});

test("shortens a grace period that doesn't fit the TTL, and warns if the user set it", () => {
  const notice = expect.stringContaining("raise --ttl") as string;
  expect(termsOf({}, 30_000)).toEqual({ ttlMs: 10_000, graceMs: 5_147, notice });
  expect(termsOf({ mode: "single", ttlMs: 2_000 })).toEqual({
    ttlMs: 2_000,
    graceMs: 459,
    notice: undefined,
  });
});

test("every valid configuration gives an allowed TTL with room for the grace period", () => {
  const ms = fc.oneof(fc.integer({ min: 500, max: 30_000 }), fc.integer({ min: 500, max: 86_400_000 }));
  const mode = fc.constantFrom("single", "quorum", "cluster");
  const limits = { ttlMs: ms, maxTtlMs: ms, quarantineTtlMs: ms, fenceTtlMs: ms };
  const clocks = { clockWindowMs: fc.nat(2_000), driftFactor: fc.nat(25).map((percent) => percent / 100) };
  const configurations = fc.record({ mode, ...limits, ...clocks }, { requiredKeys: ["mode"] });
  const settingsOf = (options: object): Settings | undefined => {
    try {
      return resolveOptions(optionsOf(options));
    } catch {
      return undefined;
    }
  };
  const property = fc.property(configurations, fc.option(ms, { nil: undefined }), (options, askedMs) => {
    const settings = settingsOf(options);
    fc.pre(settings !== undefined);
    const { ttlMs, graceMs } = termsOf(options, askedMs);
    checkTtl(settings, ttlMs);
    expect(ttlMs).toBeLessThanOrEqual(settings.quarantineTtlMs);
    expect(graceMs + extensionPauseMs(ttlMs) + killMarginMs(ttlMs)).toBeLessThan(validityMs(ttlMs, settings));
  });
  fc.assert(property, { seed: 1, numRuns: 500 });
});

test("--ttl raises the configured limits that it exceeds", ({ onTestFinished }) => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("HOLDFAST_MAX_TTL_MS", "20000");
  vi.stubEnv("HOLDFAST_QUARANTINE_TTL_MS", "10000");
  vi.stubEnv("HOLDFAST_FENCE_TTL_MS", "40000");
  const limitsWith = (ttl: string) => lockerOptions({ nodes: "redis://a", ttl });
  expect(limitsWith("1m")).toMatchObject({ maxTtlMs: 60_000, quarantineTtlMs: 60_000, fenceTtlMs: 120_000 });
  expect(limitsWith("5s")).toMatchObject({ ttlMs: 5_000, maxTtlMs: 20_000, quarantineTtlMs: 10_000 });
});
