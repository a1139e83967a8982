/** The ttl and the grace period that `holdfast run` and `holdfast lead` choose. */
import * as fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";

import { OUTAGE_MS as OF_LEAD } from "../../../../cli/commands/lead.ts";
import { OUTAGE_MS as OF_RUN } from "../../../../cli/commands/run.ts";
import { lockerOptions, splitTtl } from "../../../../cli/flags.ts";
import { type JobPlan, planJob, type WantedTimes } from "../../../../cli/job/grace.ts";
import { lastingMs, validityMs } from "../../../../src/rules.ts";
import { formatDuration } from "../../../../src/for-cli.ts";
import type { LockerOptions } from "../../../../src/index.ts";
import { checkTtl, resolveOptions, type Settings } from "../../../../src/options/settings.ts";

const MODES = ["single", "quorum", "cluster"] as const;

function optionsOf(options: object): LockerOptions {
  return { mode: "quorum", nodes: ["redis://a"], ...options };
}

function planOf(options: object, wanted: Partial<WantedTimes> = {}): JobPlan {
  return planJob(optionsOf(options), { outageMs: OF_RUN, ...wanted });
}

/** From the start of an outage to SIGTERM, at the worst moment. */
function outageMsOf({ options, ttlMs, extendEveryMs, outageGraceMs, marginMs }: JobPlan): number {
  return validityMs(ttlMs, resolveOptions(options)) - extendEveryMs - outageGraceMs - marginMs;
}

test.each<[object, Partial<WantedTimes>, string]>([
  [{}, {}, "10.0 s, 5.6 s, 2.8 s"],
  [{}, { outageMs: OF_LEAD }, "10.0 s, 5.6 s, 2.8 s"],
  [{}, { ttlMs: 3_600_000 }, "1.0 h, 5.6 s, 2.8 s"],
  [{}, { graceMs: 1_000 }, "10.0 s, 7.4 s, 1.0 s"],
  [{}, { graceMs: 0 }, "10.0 s, 8.2 s, 200 ms"],
  [{}, { graceMs: 5_000 }, "10.0 s, 3.4 s, 5.0 s"],
  [{}, { graceMs: 60_000 }, "10.0 s, 2.8 s, 5.6 s"],
  [{ quarantineTtlMs: 18_000 }, {}, "17.9 s, 10.0 s, 5.0 s"],
  [{ restartGuard: "trust" }, {}, "17.9 s, 10.0 s, 5.0 s"],
  [{ restartGuard: "trust" }, { outageMs: OF_LEAD }, "13.1 s, 6.0 s, 5.0 s"],
  [{ restartGuard: "trust", maxTtlMs: 10_000 }, {}, "10.0 s, 5.6 s, 2.8 s"],
  [{ restartGuard: "trust", quarantineTtlMs: 10_000 }, {}, "10.0 s, 5.6 s, 2.8 s"],
  [{ quarantineTtlMs: 60_000 }, { ttlMs: 60_000 }, "1.0 min, 45.4 s, 5.0 s"],
  [{ quarantineTtlMs: 84_000 }, { graceMs: 60_000 }, "1.4 min, 10.1 s, 1.0 min"],
])("in every mode, %j and %j give a TTL, an outage and its grace period of %s", (options, wanted, times) => {
  for (const mode of MODES) {
    const plan = planOf({ ...options, mode }, wanted);
    expect([plan.ttlMs, outageMsOf(plan), plan.outageGraceMs].map(formatDuration).join(", ")).toBe(times);
  }
});

test("the default grace period shrinks to fit a short TTL, but only for an outage", () => {
  expect(planOf({ mode: "single", ttlMs: 2_000 })).toMatchObject({
    ttlMs: 2_000,
    graceMs: 5_000,
    outageGraceMs: 509,
    notices: [],
  });
});

test.each(["strict", "trust"])(
  "under %s, --grace raises a --ttl that it doesn't fit into",
  (restartGuard) => {
    expect(planOf({ restartGuard }, { graceMs: 5_000, ttlMs: 5_000 })).toMatchObject({
      outageGraceMs: 5_000,
      notices: ["--grace 5.0 s does not fit into a ttl of 5.0 s, so the ttl is 9.0 s"],
    });
  },
);

test(
  "a validity covers the grace period, and a notice's quarantine makes all of --grace fit",
  { tags: ["slow"] },
  async () => {
    const ms = fc.oneof(fc.integer({ min: 500, max: 30_000 }), fc.integer({ min: 500, max: 86_400_000 }));
    const limits = { ttlMs: ms, maxTtlMs: ms, quarantineTtlMs: ms };
    const clocks = { clockWindowMs: fc.nat(2_000), driftFactor: fc.nat(25).map((percent) => percent / 100) };
    const configurations = fc.record(
      {
        mode: fc.constantFrom(...MODES),
        restartGuard: fc.constantFrom("strict", "trust"),
        ...limits,
        ...clocks,
      },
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
    const flags = fc.record({ graceMs: flag, ttlMs: flag, outageMs: fc.constantFrom(OF_RUN, OF_LEAD) });
    const property = fc.property(configurations, flags, (options, wanted) => {
      const [settings, { ttlMs }] = [settingsOf(options), wanted];
      fc.pre(settings !== undefined && (ttlMs === undefined || lastingMs(ttlMs, settings) >= ttlMs / 2));
      const plan = planOf(options, wanted);
      const own = resolveOptions(plan.options);
      checkTtl(own, plan.ttlMs);
      expect(own.horizonMs).toBe(settings.horizonMs);
      expect(plan.graceMs).toBe(wanted.graceMs ?? 5_000);
      expect(plan.outageGraceMs).toBeGreaterThan(0);
      expect(outageMsOf(plan)).toBeGreaterThanOrEqual(Math.min(wanted.outageMs, plan.outageGraceMs / 2) - 1);
      if (wanted.graceMs === undefined || plan.outageGraceMs === wanted.graceMs) return;

      const notice = plan.notices.at(-1) ?? "";
      expect(notice).toContain(`so the grace in an outage is ${formatDuration(plan.outageGraceMs)}`);
      const longMs = Number(/to (\d+) in all clients/.exec(notice)?.[1]);
      expect(notice.includes("no quarantine is long enough")).toBe(Number.isNaN(longMs));
      if (Number.isNaN(longMs)) return;
      const graceWith = (quarantineTtlMs: number) =>
        planOf(
          { ...options, maxTtlMs: options.maxTtlMs && Math.max(options.maxTtlMs, longMs), quarantineTtlMs },
          wanted,
        ).outageGraceMs;
      expect(graceWith(longMs)).toBe(wanted.graceMs);
      expect(graceWith(Math.max(settings.horizonMs, longMs - 1_500))).toBeLessThan(wanted.graceMs);
    });
    await fc.assert(property, { seed: 1, numRuns: 1_000 });
  },
);

test("for a command that holds no lock, --ttl raises a maxTtlMs that it exceeds, and no quarantine", () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("HOLDFAST_MAX_TTL_MS", "20000");
  vi.stubEnv("HOLDFAST_QUARANTINE_TTL_MS", "10000");
  const limitsWith = (ttl: string) => lockerOptions({ nodes: "redis://a", ttl });
  expect(limitsWith("1m")).toMatchObject({ maxTtlMs: 60_000, quarantineTtlMs: 10_000 });
  expect(limitsWith("5s")).toMatchObject({ ttlMs: 5_000, maxTtlMs: 20_000, quarantineTtlMs: 10_000 });
});

test.each(MODES)("in %s mode, --ttl changes no quarantine, and only a maxTtlMs that it exceeds", (mode) => {
  const optionsWith = (ttl: string) => splitTtl({ nodes: "redis://a", mode, ttl }).options;
  expect(optionsWith("1h")).toEqual(optionsWith("1s"));
  expect(() => optionsWith("0")).toThrow("ttlMs");
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("HOLDFAST_MAX_TTL_MS", "20000");
  expect(resolveOptions(optionsWith("1h"))).toMatchObject({ horizonMs: 10_000, maxTtlMs: 3_600_000 });
});
