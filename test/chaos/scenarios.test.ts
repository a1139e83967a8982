/** The standard suite on real servers. Repeat a failure with `npm run chaos -- --seed S --only NAME`. */
import { execFileSync } from "node:child_process";

import { describe, expect, test } from "vitest";

import { REPAIRS } from "../../lab/chaos/definition/faults.ts";
import { obstacleTo } from "../../lab/chaos/real/abilities.ts";
import { RealWorld } from "../../lab/chaos/real/real-world.ts";
import { runIn } from "../../lab/chaos/run/runner.ts";
import type { Scenario } from "../../lab/chaos/definition/scenario.ts";
import { SCENARIOS } from "../../lab/chaos/scenarios/index.ts";
import { SEED as TEST_SEED } from "../harness/seed.ts";
import { play } from "./play.ts";
import { MISSING_MS, Verdicts } from "./verdicts.ts";

const SEED = process.env["HOLDFAST_CHAOS_SEED"] ?? String(TEST_SEED);

const verdicts = new Verdicts();

describe(`scenarios (seed ${SEED})`, () => {
  for (const scenario of SCENARIOS) {
    const obstacle = obstacleTo(scenario);
    const name = obstacle === undefined ? scenario.name : `${scenario.name} (not run: ${obstacle})`;
    const kinds = scenario.steps.map(({ fault }) => fault.do).filter((kind) => !REPAIRS.has(kind));
    test.skipIf(obstacle !== undefined).concurrent(name, async ({ skip }) => {
      const seed = `${SEED}/${scenario.name}`;
      const reason = await verdicts.play(kinds.length > 0 ? kinds : [name], () =>
        play(new RealWorld(scenario, seed), scenario, seed),
      );
      skip(reason !== undefined, reason);
    });
  }
});

test(`each kind of fault in ${SCENARIOS.length} scenarios was judged`, { timeout: MISSING_MS }, async () => {
  expect(await verdicts.missing()).toEqual({});
});

test("a scenario passes if a client is killed again while it restarts", async () => {
  const killed = { fault: { do: "kill a client", clients: [1] }, forMs: 1 } as const;
  const scenario: Scenario = {
    name: "killed-twice",
    title: "A client is killed while it starts anew.",
    work: { kind: "mutex" },
    steps: [killed, { ...killed, afterMs: 50 }],
    expect: {},
  };
  const { failures, violations } = await runIn(new RealWorld(scenario, SEED), scenario, SEED);
  expect({ failures, violations }).toEqual({ failures: [], violations: [] });
});

test("closing a scenario during startup leaves no process behind", async () => {
  const name = `given-up-${SEED}`;
  const world = new RealWorld({ name, title: "", work: { kind: "mutex" }, steps: [], expect: {} }, SEED);
  const begun = world.begin().catch((error: unknown) => error);
  await world.close();
  expect(await begun).toBeInstanceOf(Error);
  expect(execFileSync("ps", ["-eo", "args"], { encoding: "utf8" })).not.toContain(name);
});
