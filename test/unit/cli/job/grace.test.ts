/** The ttl and the grace period that `holdfast run` and `holdfast lead` choose. */
import * as fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";

import { formatDuration, lockerOptions, withLimitFor } from "../../../../cli/flags.ts";
import {
  extensionPauseMs,
  planGrace,
  planJob,
  type GracePlan,
  killMarginMs,
} from "../../../../cli/job/grace.ts";
import { storedTtlMs, validityMs } from "../../../../src/clock/validity.ts";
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

test("a quorum defaults to the library's TTL and a 5 s grace period", () => {
  expect(termsOf({})).toEqual({ ttlMs: 10_000, graceMs: 5_000, notices: [] });
});

test.each(MODES)("in %s mode, naming the default guard changes nothing", (mode) => {
  for (const askedMs of [undefined, 1_000, 60_000])
    expect(termsOf({ mode, restartGuard: "strict" }, askedMs)).toEqual(termsOf({ mode }, askedMs));
});

test.each(MODES)(
  "without a restart guard, %s mode defaults to a TTL of 21 s, within the user's limits",
  (mode) => {
    const trust = { mode, restartGuard: "trust" };
    expect(termsOf(trust)).toMatchObject({ ttlMs: 21_000, graceMs: 5_000, notices: [] });
    for (const limit of ["ttlMs", "maxTtlMs", "quarantineTtlMs"])
      expect(termsOf({ ...trust, [limit]: 10_000 })).toMatchObject({ ttlMs: 10_000, graceMs: 5_000 });
  },
);

test.each(["single", "cluster"])(
  "by default, %s mode has a TTL of 21 s, and the usual quarantine (K13)",
  (mode) => {
    expect(termsOf({ mode })).toEqual({ ttlMs: 21_000, graceMs: 5_000, notices: [] });
    expect(termsOf({ mode }, 5_000)).toEqual(termsOf({ mode }));
    expect(termsOf({ mode, quarantineTtlMs: 10_000 })).toMatchObject({ ttlMs: 10_000 });
  },
);

test.each(["single", "cluster"])(
  "in %s mode, lead relies on no more than a default locker's quarantine (K13)",
  (mode) => {
    const planOf = (options: object) => planGrace(optionsOf(options), { graceMs: 5_000, isExplicit: false });
    const { ttlMs, graceMs } = planOf({ mode });
    expect([ttlMs, formatDuration(graceMs)]).toEqual([10_000, "2.6 s"]);
    expect(formatDuration(planOf({ mode, restartGuard: "trust" }).ttlMs)).toBe("13.4 s");
  },
);

test.each(MODES)("in %s mode, a command that can't be paused has no TTL beyond the quarantine", (mode) => {
  const grace = { graceMs: 5_000, isExplicit: false };
  for (const options of [optionsOf({ mode }), optionsOf({ mode, clockWindowMs: 1_500 })]) {
    const ofLead = planGrace(options, grace);
    expect(ofLead.ttlMs).toBe(10_000);
    expect(planGrace(options, grace, 21_000, "win32")).toEqual(ofLead);
  }
});

test("a larger maxTtlMs raises the default TTL, up to quarantineTtlMs", () => {
  expect(termsOf({ maxTtlMs: 60_000 }).ttlMs).toBe(21_000);
  expect(termsOf({ maxTtlMs: 60_000, quarantineTtlMs: 12_000 }).ttlMs).toBe(12_000);
  expect(termsOf({ maxTtlMs: 60_000 }, 30_000)).toMatchObject({ graceMs: 30_000, notices: [] });
});

test("the default grace period shrinks to fit a short TTL", () => {
  expect(termsOf({ mode: "single", ttlMs: 2_000 })).toMatchObject({ ttlMs: 2_000, graceMs: 459 });
});

test("an explicit grace period raises a --ttl only under trust", () => {
  expect(termsOf({ mode: "single" }, 20_000)).toEqual({ ttlMs: 21_000, graceMs: 20_000, notices: [] });
  const wanted = { graceMs: 5_000, isExplicit: true, ttlMs: 5_000 };
  const planOf = (options: object) => planGrace(optionsOf(options), wanted, 21_000, "linux");
  const raised = /^--grace 5.0 s does not fit into a ttl of 5.0 s, so the ttl is \d+\.\d s$/;
  const trust = { mode: "single", restartGuard: "trust" };
  for (const plan of [planOf(trust), termsOf({ ...trust, ttlMs: 5_000 }, 5_000)])
    expect(plan).toMatchObject({ graceMs: 5_000, notices: [expect.stringMatching(raised)] });
  for (const mode of MODES)
    expect(planOf({ mode })).toMatchObject({
      ttlMs: 5_000,
      notices: [expect.stringMatching(/so the grace is .*: leave out --ttl$/)],
    });
});

test("an explicit grace period is obeyed within an allowed TTL, or shortened with a remedy that works", async () => {
  const ms = fc.oneof(fc.integer({ min: 500, max: 30_000 }), fc.integer({ min: 500, max: 86_400_000 }));
  const mode = fc.constantFrom("single", "quorum", "cluster");
  const limits = { ttlMs: ms, maxTtlMs: ms, quarantineTtlMs: ms, fenceTtlMs: ms };
  const clocks = { clockWindowMs: fc.nat(2_000), driftFactor: fc.nat(25).map((percent) => percent / 100) };
  const configurations = fc.record(
    { mode, restartGuard: fc.constantFrom("strict", "trust"), ...limits, ...clocks },
    { requiredKeys: ["mode"] },
  );
  const settingsOf = (options: object): Settings | undefined => {
    try {
      return resolveOptions(optionsOf(options));
    } catch {
      return undefined;
    }
  };
  const flag = fc.option(ms, { nil: undefined });
  const command = fc.constantFrom(21_000, undefined);
  const property = fc.property(configurations, flag, flag, command, (options, askedMs, flagMs, runTtlMs) => {
    const settings = settingsOf(options);
    fc.pre(settings !== undefined && (flagMs === undefined || validityMs(flagMs, settings) >= flagMs / 2));
    const wanted = { graceMs: askedMs ?? 5_000, isExplicit: askedMs !== undefined, ttlMs: flagMs };
    const { ttlMs, graceMs, notices } = planGrace(optionsOf(options), wanted, runTtlMs, "linux");
    if (askedMs !== undefined && graceMs !== askedMs) {
      expect(settings.restartGuard).not.toBe("trust");
      expect(graceMs).toBeLessThan(askedMs);
      expect(notices[0]).toContain(`so the grace is ${formatDuration(graceMs)}`);
      const longMs = Number(/to (\d+) in all clients/.exec(notices[0] ?? "")?.[1]);
      const maxTtlMs = options.maxTtlMs && Math.max(options.maxTtlMs, longMs);
      const longer = { ...options, maxTtlMs, quarantineTtlMs: longMs, fenceTtlMs: undefined };
      if (flagMs !== undefined) expect(notices[0]).toMatch(/leave out --ttl|no quarantine is long enough/);
      else if (Number.isNaN(longMs)) expect(notices[0]).toContain("no quarantine is long enough");
      else expect(planGrace(optionsOf(longer), wanted, runTtlMs, "linux").graceMs).toBe(askedMs);
    }
    if (flagMs !== undefined && settings.restartGuard !== "trust")
      expect(ttlMs).toBeLessThanOrEqual(storedTtlMs(flagMs, settings));
    const own = resolveOptions(withLimitFor(ttlMs, optionsOf(options)));
    checkTtl(own, ttlMs);
    expect(own.horizonMs).toBe(settings.horizonMs);
    const isShared =
      options.mode === "quorum" || (options.quarantineTtlMs ?? options.maxTtlMs ?? options.ttlMs);
    if (runTtlMs === undefined || (isShared && flagMs === undefined))
      expect(ttlMs).toBeLessThanOrEqual(settings.horizonMs);
    const neededMs = graceMs + extensionPauseMs(ttlMs) + killMarginMs(ttlMs);
    if (ttlMs <= settings.horizonMs) expect(neededMs).toBeLessThan(validityMs(ttlMs, settings));
  });
  await fc.assert(property, { seed: 1, numRuns: 1_000 });
});

test("for a command that holds no lock, --ttl raises the configured limits that it exceeds", () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("HOLDFAST_MAX_TTL_MS", "20000");
  vi.stubEnv("HOLDFAST_QUARANTINE_TTL_MS", "10000");
  vi.stubEnv("HOLDFAST_FENCE_TTL_MS", "40000");
  const limitsWith = (ttl: string) => lockerOptions({ nodes: "redis://a", ttl });
  expect(limitsWith("1m")).toMatchObject({ maxTtlMs: 60_000, quarantineTtlMs: 60_000, fenceTtlMs: 120_000 });
  expect(limitsWith("5s")).toMatchObject({ ttlMs: 5_000, maxTtlMs: 20_000, quarantineTtlMs: 10_000 });
});

test.each(MODES)("in %s mode, neither --ttl nor --grace changes the horizon (K13)", (mode) => {
  const planOf = (ttl: string | undefined, defaultTtlMs?: number, graceMs?: number) => {
    const grace = { graceMs: graceMs ?? 5_000, isExplicit: graceMs !== undefined };
    const { options, ttlMs, notices } = planJob({ nodes: "redis://a", mode, ttl }, grace, defaultTtlMs);
    checkTtl(resolveOptions(options), ttlMs);
    return { horizonMs: resolveOptions(options).horizonMs, ttlMs, notices };
  };
  for (const ttl of [undefined, "1s", "10s", "1h"])
    for (const graceMs of [undefined, 0, 1_000, 60_000])
      for (const defaultTtlMs of [21_000, undefined])
        expect(planOf(ttl, defaultTtlMs, graceMs).horizonMs).toBe(10_000);
  expect(["1h", "12s", "5s"].map((ttl) => planOf(ttl, 21_000).ttlMs)).toEqual([3_600_000, 12_000, 5_000]);
  // `lead` can't pause its command.
  expect(planOf("1m")).toMatchObject({
    ttlMs: 10_000,
    notices: [
      "--ttl 1m is beyond the quarantine, so the ttl is 10.0 s: raise quarantineTtlMs, and any maxTtlMs, in all clients",
    ],
  });
  expect(planOf("16.1s", 21_000).ttlMs).toBe(16_100);
  expect(() => planOf("0")).toThrow("ttlMs");
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("HOLDFAST_MAX_TTL_MS", "20000");
  expect(planOf("1h", 21_000)).toEqual({ horizonMs: 20_000, ttlMs: 3_600_000, notices: [] });
  vi.stubEnv("HOLDFAST_MAX_TTL_MS", "60000");
  for (const defaultTtlMs of [21_000, undefined])
    expect(planOf("1m", defaultTtlMs)).toEqual({ horizonMs: 60_000, ttlMs: 60_000, notices: [] });
});
