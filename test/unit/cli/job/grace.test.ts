/** The ttl and the grace period that `holdfast run` and `holdfast lead` choose. */
import * as fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";

import { formatDuration, lockerOptions } from "../../../../cli/flags.ts";
import {
  extensionPauseMs,
  planGrace,
  planJob,
  type GracePlan,
  killMarginMs,
} from "../../../../cli/job/grace.ts";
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
    "linux",
  );
}

const MODES = ["single", "quorum", "cluster"] as const;

test.each(MODES)(
  "with a restart guard, %s mode defaults to the library's TTL and a 5 s grace period",
  (mode) => {
    expect(termsOf({ mode, restartGuard: "strict" })).toMatchObject({
      ttlMs: 10_000,
      graceMs: 5_000,
      limits: {},
    });
  },
);

test.each(MODES)(
  "without a restart guard, %s mode defaults to a TTL of 21 s, within the user's limits",
  (mode) => {
    const trust = { mode, restartGuard: "trust" };
    expect(termsOf(trust)).toMatchObject({ ttlMs: 21_000, graceMs: 5_000, notice: undefined });
    for (const limit of ["ttlMs", "maxTtlMs", "quarantineTtlMs"])
      expect(termsOf({ ...trust, [limit]: 10_000 })).toMatchObject({ ttlMs: 10_000, graceMs: 5_000 });
  },
);

test.each(["single", "cluster"])(
  "by default, %s mode has a TTL of 21 s, and the usual quarantine (K13)",
  (mode) => {
    expect(termsOf({ mode })).toEqual({ ttlMs: 21_000, graceMs: 5_000, limits: {} });
    expect(termsOf({ mode }, 5_000).limits).toEqual({ quarantineTtlMs: 21_000 });
    expect(termsOf({ mode, quarantineTtlMs: 10_000 })).toMatchObject({ ttlMs: 10_000, limits: {} });
  },
);

test.each(["single", "cluster"])(
  "in %s mode, lead relies on no more than a default locker's quarantine (K13)",
  (mode) => {
    const planOf = (options: object) => planGrace(optionsOf(options), { graceMs: 5_000, isExplicit: false });
    const { ttlMs, graceMs, limits } = planOf({ mode });
    expect([ttlMs, formatDuration(graceMs), limits]).toEqual([10_000, "2.6 s", {}]);
    expect(formatDuration(planOf({ mode, restartGuard: "trust" }).ttlMs)).toBe("13.4 s");
  },
);

test.each(MODES)("in %s mode, a command that can't be paused has no TTL beyond the quarantine", (mode) => {
  const grace = { graceMs: 5_000, isExplicit: false };
  for (const options of [optionsOf({ mode }), optionsOf({ mode, clockWindowMs: 1_500 })]) {
    const ofLead = planGrace(options, grace);
    expect([ofLead.ttlMs, ofLead.limits]).toEqual([10_000, {}]);
    expect(planGrace(options, grace, 21_000, "win32")).toEqual(ofLead);
  }
});

test("a larger maxTtlMs raises the default TTL, up to quarantineTtlMs", () => {
  expect(termsOf({ maxTtlMs: 60_000 }).ttlMs).toBe(21_000);
  expect(termsOf({ maxTtlMs: 60_000, quarantineTtlMs: 12_000 }).ttlMs).toBe(12_000);
  expect(termsOf({ maxTtlMs: 60_000 }, 30_000)).toMatchObject({ graceMs: 30_000, notice: undefined });
});

test("the default grace period shrinks to fit a short TTL", () => {
  expect(termsOf({ mode: "single", ttlMs: 2_000 })).toMatchObject({ ttlMs: 2_000, graceMs: 459 });
});

test("without a restart guard, an explicit grace period raises the TTL", () => {
  expect(termsOf({ mode: "single" }, 20_000)).toMatchObject({ graceMs: 20_000, notice: undefined });
  expect(termsOf({ mode: "single", restartGuard: "trust", ttlMs: 5_000 }, 5_000)).toMatchObject({
    graceMs: 5_000,
    notice: expect.stringMatching(
      /^--grace 5.0 s does not fit into a ttl of 5.0 s, so the ttl is \d+\.\d s$/,
    ),
  });
});

test("an explicit grace period is obeyed within an allowed TTL, or shortened with a remedy that works", async () => {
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
    const { ttlMs, graceMs, limits: raised, notice = "" } = termsOf(options, askedMs);
    if (askedMs !== undefined && graceMs !== askedMs) {
      expect(settings.restartGuard).not.toBe("trust");
      expect(graceMs).toBeLessThan(askedMs);
      expect(notice).toContain(`so the grace is ${formatDuration(graceMs)}`);
      const longMs = Number(/maxTtlMs of (\d+)/.exec(notice)?.[1]);
      const longer = {
        ...options,
        ttlMs: longMs,
        maxTtlMs: longMs,
        quarantineTtlMs: longMs,
        fenceTtlMs: undefined,
      };
      if (settingsOf(longer) !== undefined) expect(termsOf(longer, askedMs).graceMs).toBe(askedMs);
    }
    const own = resolveOptions(optionsOf({ ...options, ...raised }));
    checkTtl(own, ttlMs);
    const isShared =
      options.mode === "quorum" || (options.quarantineTtlMs ?? options.maxTtlMs ?? options.ttlMs);
    if (isShared || askedMs !== undefined) expect(ttlMs).toBeLessThanOrEqual(own.horizonMs);
    if (isShared) expect(ttlMs).toBeLessThanOrEqual(settings.quarantineTtlMs);
    expect(graceMs + extensionPauseMs(ttlMs) + killMarginMs(ttlMs)).toBeLessThan(validityMs(ttlMs, settings));
  });
  await fc.assert(property, { seed: 1, numRuns: 200 });
});

test("--ttl raises the configured limits that it exceeds", () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("HOLDFAST_MAX_TTL_MS", "20000");
  vi.stubEnv("HOLDFAST_QUARANTINE_TTL_MS", "10000");
  vi.stubEnv("HOLDFAST_FENCE_TTL_MS", "40000");
  const limitsWith = (ttl: string) => lockerOptions({ nodes: "redis://a", ttl });
  expect(limitsWith("1m")).toMatchObject({ maxTtlMs: 60_000, quarantineTtlMs: 60_000, fenceTtlMs: 120_000 });
  expect(limitsWith("5s")).toMatchObject({ ttlMs: 5_000, maxTtlMs: 20_000, quarantineTtlMs: 10_000 });
});

test.each(["single", "cluster"])("in %s mode, a long --ttl lengthens no quarantine (K13)", (mode) => {
  const grace = { graceMs: 5_000, isExplicit: false };
  const planOf = (ttl: string, defaultTtlMs?: number) => {
    const { options, ttlMs, notice } = planJob({ nodes: "redis://a", mode, ttl }, grace, defaultTtlMs);
    const { quarantineTtlMs } = resolveOptions(options);
    checkTtl(resolveOptions(options), ttlMs);
    return { quarantineTtlMs, ttlMs, notice };
  };
  expect(planOf("1h", 21_000)).toEqual({ quarantineTtlMs: 10_000, ttlMs: 3_600_000 });
  expect(planOf("12s", 21_000)).toEqual({ quarantineTtlMs: 10_000, ttlMs: 12_000 });
  expect(planOf("5s", 21_000)).toEqual({ quarantineTtlMs: 5_000, ttlMs: 5_000 });
  // `lead` can't pause its command.
  expect(planOf("1m")).toEqual({
    quarantineTtlMs: 10_000,
    ttlMs: 10_000,
    notice:
      "--ttl 1m is beyond the quarantine, so the ttl is 10.0 s: raise quarantineTtlMs, and any maxTtlMs, in all clients",
  });
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("HOLDFAST_MAX_TTL_MS", "20000");
  expect(planOf("1h", 21_000)).toEqual({ quarantineTtlMs: 20_000, ttlMs: 3_600_000 });
  vi.stubEnv("HOLDFAST_MAX_TTL_MS", "60000");
  vi.stubEnv("HOLDFAST_QUARANTINE_TTL_MS", "60000");
  for (const defaultTtlMs of [21_000, undefined])
    expect(planOf("1m", defaultTtlMs)).toEqual({ quarantineTtlMs: 60_000, ttlMs: 60_000 });
});

test("a command relies on all of its --ttl on a quorum, or if it must get its --grace", () => {
  for (const [mode, isExplicit] of [
    ["quorum", false],
    ["single", true],
  ] as const) {
    const { options, ttlMs } = planJob(
      { nodes: "redis://a", mode, ttl: "1m" },
      { graceMs: 5_000, isExplicit },
      21_000,
    );
    expect([ttlMs, resolveOptions(options).horizonMs]).toEqual([60_000, 60_000]);
  }
});
