/** The random runs behind Sentinels, behind a moving address and in a cluster. */
import { beforeEach, expect, test, vi } from "vitest";

import { eventsOf } from "../../lab/history/history.ts";
import { survivorsOf } from "../../lab/sim/summary.ts";
import { planOf, runSeed } from "../../lab/sim/swarm.ts";
import { isVariant } from "../../lab/sim/variants.ts";
import { extent } from "../harness/extent.ts";

// Some observers throw on purpose.
beforeEach(() => {
  const warning = vi.spyOn(process, "emitWarning").mockReturnValue();
  return () => warning.mockRestore();
});

const TOPOLOGIES = ["sentinel", "address", "cluster"] as const;

test.each(TOPOLOGIES)("random failovers on the topology %s violate no property", async (variant) => {
  const granting = new Set<string>();
  for (let seed = 1; seed <= (granting.size === 0 ? 4 : extent(1, 4)); seed++) {
    const { history, violations } = await runSeed(String(seed), [variant]);
    expect(violations, `replay: npm run sim -- --seed ${seed} --with ${variant}`).toEqual([]);
    const promoted = eventsOf(history, "fault").filter(({ fault }) => fault === "promote");
    for (const { node, vote, request } of eventsOf(history, "vote"))
      if (vote === "granted" && request === "acquire" && promoted.some(({ target }) => target === node))
        granting.add(node);
    expect(eventsOf(history, "probed").filter(({ isGranted }) => isGranted).length).toBeGreaterThan(3);
  }
  // Runs in which no new primary grants a lock would pass trivially.
  expect(granting.size).toBeGreaterThan(0);
});

/** Checks one run, and counts the leases that outlived a failover. */
async function checkWorstFailovers(variant: (typeof TOPOLOGIES)[number], seed: number): Promise<number> {
  const { history, violations } = await runSeed(String(seed), [variant, "worst failovers"]);
  expect(violations, `replay: npm run sim -- --seed ${seed} --with "${variant},worst failovers"`).toEqual([]);
  return survivorsOf(history);
}

test.each(TOPOLOGIES)("the worst failovers on the topology %s violate no property", async (variant) => {
  // The runs go on until a lease has outlived a failover.
  let survivors = 0;
  for (let seed = 1; seed <= (survivors === 0 ? 60 : 3); seed++)
    survivors += await checkWorstFailovers(variant, seed);
  expect(survivors).toBeGreaterThan(0);
});

// `test:all` adds a test for each further seed, because together they outlast a test's timeout on a busy machine.
for (let seed = 4; seed <= extent(3, 20); seed++)
  test.each(TOPOLOGIES)(
    `the worst failovers of seed ${seed} on the topology %s violate no property`,
    async (variant) => {
      await checkWorstFailovers(variant, seed);
    },
  );

test.each(TOPOLOGIES)("routine operations on the topology %s violate no property", async (variant) => {
  let requiredCalls = 0;
  for (let seed = 3; seed < 3 + extent(1, 3); seed++) {
    const { history, violations } = await runSeed(String(seed), [variant, "operations"]);
    const replay = `replay: npm run sim -- --seed ${seed} --with ${variant},operations`;
    expect(violations, replay).toEqual([]);
    requiredCalls += eventsOf(history, "probed").filter(({ mustSucceed }) => mustSucceed).length;
  }
  // A single run may draw nothing but an outage of the Sentinels, in which any call may fail.
  expect(requiredCalls).toBeGreaterThan(0);
});

test.each(["quorum", "quorum,operations", "quorum,worst failovers"])(
  "runs with %s violate no property",
  async (variants) => {
    for (let seed = 1; seed <= extent(1, 3); seed++) {
      const { plan, history, violations } = await runSeed(
        String(seed),
        variants.split(",").filter(isVariant),
      );
      expect(violations, `replay: npm run sim -- --seed ${seed} --with "${variants}"`).toEqual([]);
      expect(plan.mode).toBe("quorum");
      expect(eventsOf(history, "acquired").length).toBeGreaterThan(3);
    }
  },
);

test('with "any", a quorum gets the checks of progress and truth as often as any other topology', () => {
  const probed = Array.from({ length: 1_000 }, (_, seed) => planOf(String(seed), ["any"])).flatMap(
    ({ mode, topology }) => (topology?.hasProbes === true ? [mode === "quorum" ? mode : topology.kind] : []),
  );
  for (const kind of ["quorum", "sentinel", "address", "cluster"])
    expect(probed.filter((each) => each === kind).length, kind).toBeGreaterThan(100);
});
