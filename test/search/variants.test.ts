/** Every promise holds in every variant of the swarm. */
import { beforeEach, describe, expect, test, vi } from "vitest";

import { withVariants, VARIANTS, type Variant } from "../../lab/sim/variants.ts";
import { drawPlan } from "../../lab/sim/plan.ts";
import { Prng } from "../../lab/sim/prng.ts";
import { runSeed } from "../../lab/sim/swarm.ts";
import { extent, isWhole } from "../harness/extent.ts";

// Some observers throw on purpose.
beforeEach(() => {
  const warning = vi.spyOn(process, "emitWarning").mockReturnValue();
  return () => warning.mockRestore();
});

const SEEDS = extent(1, 6);

/** The history event that proves a variant took effect. */
const TRACES: Partial<Record<Variant, string>> = {
  strangers: "a stranger comes",
  backups: "renew a replication id",
  "swapped databases": "swap databases",
  evictions: "evict",
  twins: "lead to a twin",
  "there and back": "lead elsewhere",
  "stepping clocks": "step all clocks",
  "all kinds of work": "detached",
  readers: "shared",
  "long locks": "roll back",
  pace: "pace",
  "worst clocks": "give a client a bad link",
};

/** `npm test` runs every third variant. The full suite runs all in pairs, which halves the cost and covers interactions. A variant that replaces all faults must be the first of its pair. */
const PAIRED = VARIANTS.filter((name) => name !== "long locks");
const HALF = Math.ceil(PAIRED.length / 2);
const tried: Variant[][] = isWhole
  ? PAIRED.slice(0, HALF).map((name, index) => [name, ...PAIRED.slice(HALF).slice(index, index + 1)])
  : // L2 holds only for single-key calls.
    PAIRED.filter((_, index) => index % 3 === 0).map((name) =>
      name === "pace" ? [name, "one key"] : [name],
    );
// The default guard rests on these, so every run has them.
tried.push(["long locks"], ["long locks", "one node"]);

test.each(tried.map((variants) => ({ name: variants.join(" and "), variants })))(
  "the simulation variant $name violates no property",
  async ({ variants }) => {
    const seen = new Set<string>();
    let [leases, permits] = [0, 0];
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { history, violations } = await runSeed(String(seed), variants);
      expect(violations, `replay: npm run sim -- --seed ${seed} --with "${variants.join(",")}"`).toEqual([]);
      leases += history.filter(({ type }) => type === "acquired").length;
      permits += history.filter((event) => event.type === "acquired" && event.semaphore !== undefined).length;
      for (const event of history) seen.add(event.type === "fault" ? event.fault : event.type);
    }
    expect(leases).toBeGreaterThan(5 * SEEDS);
    for (const name of variants) {
      const trace = TRACES[name];
      if (trace !== undefined) expect([...seen]).toContain(trace);
    }
    if (variants.includes("semaphores")) expect(permits).toBeGreaterThan(3 * SEEDS);
  },
);

describe("a simulation plan", () => {
  const drawn = (seed: number) => drawPlan(String(seed), new Prng(`plan ${seed}`));

  test("applying no variants leaves a simulation plan unchanged", () => {
    expect(withVariants(drawn(1), [], new Prng("any"))).toEqual(drawn(1));
  });

  test("a simulation variant adds the same faults whatever other variants apply", () => {
    const alone = withVariants(drawn(1), ["backups"], new Prng("same"));
    const behind = withVariants(drawn(1), ["one key", "backups"], new Prng("same"));
    expect(behind.faults).toEqual(alone.faults);
  });

  test("a simulation plan has wrong clocks on only a minority, even if a variant shrinks the fleet", () => {
    for (let seed = 1; seed < 200; seed++) {
      const { wrongClocksAtOnce, nodes, broken } = withVariants(
        drawn(seed),
        ["shards", "pace"],
        new Prng(`${seed}`),
      );
      if (broken.length === 0) expect(2 * wrongClocksAtOnce).toBeLessThan(nodes);
    }
  });
});
