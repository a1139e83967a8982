/** A ttl above the locker's own is granted unless the user limits it. */
import { expect, test } from "vitest";

import { Site } from "./support/site.ts";

const HOUR_MS = 3_600_000;
const UNGUARDED = { mode: "single", restartGuard: "trust", ttlMs: 10_000 } as const;

test("a locker without a guard grants any ttl", async () => {
  const site = new Site(1, UNGUARDED);
  const lease = await site.take(await site.open("alice"), {
    ttlMs: HOUR_MS,
    holdAtLeastMs: HOUR_MS,
    lockDelayMs: HOUR_MS,
  });
  await site.simulation.run(lease.extend(1_000 * HOUR_MS));
  expect(lease.remainingMs()).toBeGreaterThan(900 * HOUR_MS);
});

test.each(["strict", "trust"] as const)(
  "under %s, a maxTtlMs that the user sets is a cap",
  async (restartGuard) => {
    const site = new Site(1, { ...UNGUARDED, restartGuard, maxTtlMs: 10_000 });
    const call = site.ask(site.start("alice"), { ttlMs: 30_000 });
    await expect(call).rejects.toThrow("ttlMs must be at most maxTtlMs (10000), got 30000");
  },
);
