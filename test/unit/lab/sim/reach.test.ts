/** The random runs find the seeded bugs that reopen known ways to two holders. */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { compileFunction } from "node:vm";

import { rolldown } from "rolldown";
import { beforeEach, expect, test, vi } from "vitest";

import type { Plan } from "../../../../src/lab/sim/plan.ts";
import { planOf, runSeed } from "../../../../src/lab/sim/swarm.ts";
import type { TopologyFault } from "../../../../src/lab/sim/topologies/topology.ts";
import type { Variant } from "../../../../src/lab/sim/variants.ts";
import { MUTANTS } from "../../../mutants/mutants.ts";

interface Search {
  readonly bug: string;
  readonly variants: readonly Variant[];
  /** The seed that last showed the bug. A change of the library's timing can spoil it, so the search goes on from there. */
  readonly from: number;
  /** Skips the plans that lack a fault which the bug needs. */
  readonly isWorthRunning: (plan: Plan) => boolean;
}

const RUNS_MAX = 400;

const has = ({ topology }: Plan, fault: TopologyFault) => topology?.series.includes(fault) === true;

const SEARCHES: readonly Search[] = [
  {
    bug: "the winner of an election vouches for itself",
    variants: ["cluster", "worst failovers"],
    from: 24,
    isWorthRunning: (plan) => has(plan, "cut off the winner of an election"),
  },
  {
    bug: "the replica that stays vouches for the one that left",
    variants: ["address", "worst failovers"],
    from: 2,
    isWorthRunning: (plan) => has(plan, "move the address while logins are refused"),
  },
  {
    bug: "another program's failed login passes for a knock",
    variants: ["any"],
    // Rare: the address must also move to a replica that never attached.
    from: 9137029681302,
    isWorthRunning: ({ topology }) => topology?.kind === "address",
  },
  {
    bug: "a node's clock counts the move of an address without drift",
    variants: ["address", "worst failovers"],
    from: 124,
    isWorthRunning: ({ topology }) => (topology?.options.addressMoveMs ?? 0) > 60_000,
  },
  {
    bug: "a renewed quarantine counts from a reading that may be days old",
    variants: ["sentinel", "worst failovers"],
    from: 88,
    isWorthRunning: (plan) =>
      has(plan, "let the Sentinels fail over there and back") && plan.idleMs > 0 && plan.ttlMs <= 1_000,
  },
  {
    bug: "a node records its first mandate with an unchecked clock",
    variants: ["quorum", "sentinel", "worst failovers"],
    from: 9344,
    isWorthRunning: (plan) => has(plan, "let one Sentinel fail over alone"),
  },
  {
    bug: "clocks are compared by the middles of their readings",
    variants: ["worst clocks"],
    // Rare: one of about 1,000 runs showed it, so a new seed may take a longer search than this test makes.
    from: 5484,
    isWorthRunning: ({ faults }) => faults.has("restart with a wrong clock"),
  },
];

// Some observers throw on purpose.
beforeEach(() => {
  const warning = vi.spyOn(process, "emitWarning").mockReturnValue();
  return () => warning.mockRestore();
});

test.each(SEARCHES)(
  "a random run breaks exclusion if $bug",
  async ({ bug, variants, from, isWorthRunning }) => {
    const runWithBug = await simulationWith(bug);
    let found: string | undefined;
    for (let [seed, runs] = [from, 0]; found === undefined && runs < RUNS_MAX; seed++) {
      if (!isWorthRunning(planOf(String(seed), variants))) continue;
      runs++;
      const { violations } = await runWithBug(String(seed), variants);
      if (violations.some(({ property }) => property === "S1" || property === "S5")) found = String(seed);
    }
    expect(found, `no violation in ${RUNS_MAX} runs`).toBeDefined();
    const replay = `without the bug: npm run sim -- --seed ${found} --with "${variants.join(",")}"`;
    expect((await runSeed(found ?? "", variants)).violations, replay).toEqual([]);
  },
  600_000,
);

async function simulationWith(bug: string): Promise<typeof runSeed> {
  const mutant = MUTANTS.find(({ name }) => name === bug);
  if (mutant === undefined) throw new Error(`there is no seeded bug "${bug}"`);
  const { file, find, replace } = mutant;
  const load = (id: string) =>
    id === resolve(file) ? readFileSync(id, "utf8").replace(find, () => replace) : null;
  const bundle = await rolldown({
    input: resolve("src/lab/sim/swarm.ts"),
    platform: "node",
    external: /^(?![./]|@oxc-project)/,
    logLevel: "silent",
    plugins: [{ name: "seeded bug", load }],
  });
  const { output } = await bundle.generate({ format: "cjs", strict: true });
  await bundle.close();
  const exports = {} as { runSeed: typeof runSeed };
  compileFunction(output[0].code, ["exports", "require"])(exports, createRequire(import.meta.url));
  return exports.runSeed;
}
