/** The ttl that `holdfast run` chooses for its lock. */
import { expect, test } from "vitest";

import { graceTerms } from "../../../src/cli/grace.ts";
import type { LockerOptions } from "../../../src/index.ts";

function ttlOf(options: Partial<LockerOptions>, grace = "5s"): number {
  return graceTerms({ nodes: ["redis://a"], ...options } as LockerOptions, grace, 21_000).ttlMs;
}

test.each(["single", "quorum", "cluster"] as const)(
  "%s with its default guard: the command's default",
  (mode) => {
    expect(ttlOf({ mode })).toBe(21_000);
  },
);

test.each(["single", "cluster"] as const)(
  "%s with strict: the quarantine of other clients covers the lock",
  (mode) => {
    const strict = { mode, restartGuard: "strict" } as const;
    expect(ttlOf(strict)).toBe(10_000);
    expect(ttlOf({ ...strict, ttlMs: 10_000 })).toBe(10_000);
    expect(ttlOf({ ...strict, maxTtlMs: 60_000 })).toBe(21_000);
  },
);

test("a grace that does not fit raises the ttl even with strict", () => {
  expect(ttlOf({ mode: "single", restartGuard: "strict" }, "30s")).toBeGreaterThan(30_000);
});
