/** The swarm with what it may be put through besides: every promise holds under each hardship, and a run without them is as it was. */
import { beforeEach, describe, expect, test, vi } from "vitest";

import { hardened, HARDSHIPS, type Hardship } from "../../../../src/lab/sim/hardships.ts";
import { drawPlan } from "../../../../src/lab/sim/plan.ts";
import { Prng } from "../../../../src/lab/sim/prng.ts";
import { runSeed } from "../../../../src/lab/sim/swarm.ts";
import { extent, isWhole } from "../../../harness/extent.ts";

// Some observers throw on purpose.
beforeEach(() => {
  const warning = vi.spyOn(process, "emitWarning").mockReturnValue();
  return () => warning.mockRestore();
});

const SEEDS = extent(1, 6);

/** What shows that the hardship was there at all. */
const TRACES: Partial<Record<Hardship, string>> = {
  strangers: "a stranger comes",
  backups: "renew a replication id",
  "swapped databases": "swap databases",
  evictions: "evict",
  twins: "lead to a twin",
  "there and back": "lead elsewhere",
  "short fences": "step all clocks",
  "all kinds of work": "detached",
  readers: "shared",
  pace: "pace",
};

/**
 * `npm test` has the usual runs in swarm.test.ts, and every third hardship beside them. All of them come two at a time: that costs half as much, and
 * meets what only both do together.
 */
const HALF = Math.ceil(HARDSHIPS.length / 2);
const tried: Hardship[][] = isWhole
  ? HARDSHIPS.slice(0, HALF).map((name, index) => [name, ...HARDSHIPS.slice(HALF).slice(index, index + 1)])
  : // A free key is had soon by those who want it alone.
    HARDSHIPS.filter((_, index) => index % 3 === 0).map((name) =>
      name === "pace" ? [name, "one key"] : [name],
    );

test.each(tried.map((hardships) => ({ name: hardships.join(" and "), hardships })))(
  "$name: every property holds",
  async ({ hardships }) => {
    const seen = new Set<string>();
    let [leases, permits] = [0, 0];
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { history, violations } = await runSeed(String(seed), hardships);
      expect(violations, `replay: npm run sim -- --seed ${seed} --with "${hardships.join(",")}"`).toEqual([]);
      leases += history.filter(({ type }) => type === "acquired").length;
      permits += history.filter((event) => event.type === "acquired" && event.semaphore !== undefined).length;
      for (const event of history) seen.add(event.type === "fault" ? event.fault : event.type);
    }
    expect(leases).toBeGreaterThan(5 * SEEDS);
    for (const name of hardships) {
      const trace = TRACES[name];
      if (trace !== undefined) expect([...seen]).toContain(trace);
    }
    if (hardships.includes("semaphores")) expect(permits).toBeGreaterThan(3 * SEEDS);
  },
);

describe("a plan", () => {
  const drawn = (seed: number) => drawPlan(String(seed), new Prng(`plan ${seed}`));

  test("without hardships is the one that was drawn", () => {
    expect(hardened(drawn(1), [], new Prng("any"))).toEqual(drawn(1));
  });

  test("does not depend on what else it is put through", () => {
    const alone = hardened(drawn(1), ["backups"], new Prng("same"));
    const behind = hardened(drawn(1), ["one key", "backups"], new Prng("same"));
    expect(behind.faults).toEqual(alone.faults);
  });

  test("has wrong clocks on a minority of the servers that are there, whatever shrank", () => {
    for (let seed = 1; seed < 200; seed++) {
      const { wrongClocksAtOnce, nodes, broken } = hardened(
        drawn(seed),
        ["shards", "pace"],
        new Prng(`${seed}`),
      );
      if (broken.length === 0) expect(2 * wrongClocksAtOnce).toBeLessThan(nodes);
    }
  });
});
