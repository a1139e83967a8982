/**
 * The standard suite on simulated servers, where a seed determines the result.
 *
 * @module-tag slow
 */
import { getEventListeners } from "node:events";

import { describe, expect, test } from "vitest";

import { drawScenario } from "../../../../lab/chaos/definition/random.ts";
import type { PlayedScenario } from "../../../../lab/chaos/results/result.ts";
import { runEach } from "../../../../lab/chaos/run/run-scenarios.ts";
import { runIn } from "../../../../lab/chaos/run/runner.ts";
import type { Scenario } from "../../../../lab/chaos/definition/scenario.ts";
import { SCENARIOS } from "../../../../lab/chaos/scenarios/index.ts";
import { SimulatedWorld, simulationObstacleTo } from "../../../../lab/chaos/simulated/simulated-world.ts";
import { eventsOf } from "../../../../lab/history/history.ts";
import { isWhole } from "../../../harness/extent.ts";

function simulated(scenario: Scenario, seed: string): Promise<PlayedScenario> {
  const world = new SimulatedWorld(scenario, seed);
  return world.run(runIn(world, scenario, seed));
}

const able = SCENARIOS.filter((scenario) => simulationObstacleTo(scenario) === undefined);

test("most scenarios on a quorum without replicas can be simulated", () => {
  const onQuorum = SCENARIOS.filter(
    ({ cluster, locker }) => !cluster?.failover && (locker?.mode ?? "quorum") === "quorum",
  );
  expect(able.length).toBeGreaterThan(onQuorum.length / 2);
});

/** One of each part of the catalogue is enough for `npm test`, which runs others on real servers. */
const tried = able.filter((_, index) => isWhole || index % 10 === 0);

describe("simulated scenarios", () => {
  test.each(tried.map((scenario) => [scenario.name, scenario] as const))(
    "the simulated scenario %s passes, and the same seed gives the same history",
    async (_, scenario) => {
      const result = await simulated(scenario, "1");
      expect({ failures: result.failures, violations: result.violations }).toEqual({
        failures: [],
        violations: [],
      });
      const again = await simulated(scenario, "1");
      expect(told(again)).toBe(told(result));
    },
  );
});

function told({ history }: PlayedScenario): string {
  return JSON.stringify(history);
}

test.for([
  ["an empty restart", ["restart empty"], [[1, 2]], ["kill n1+n2", "restart empty n1+n2"]],
  ["a restart of each", ["restart", "restart"], [[1], [2]], ["kill n1+n2", "restart n1", "restart n2"]],
  ["a restart of one", ["restart empty"], [[1]], ["kill n1+n2", "restart empty n1", "restart n2"]],
] as const)("killed nodes are restarted only once after %s", async ([, actions, targets, expected]) => {
  const restarts = actions.map((action, index) => ({
    afterMs: 200,
    fault: { do: action, nodes: targets[index] ?? [] },
  }));
  const steps = [{ afterMs: 200, fault: { do: "kill", nodes: [1, 2] } } as const, ...restarts];
  const work = { kind: "mutex" } as const;
  const { history } = await simulated(
    { name: "back", title: "", work, steps, afterMs: 3_000, expect: {} },
    "1",
  );
  const faults = eventsOf(history, "fault");
  expect(faults.map(({ fault, target }) => `${fault} ${target}`)).toEqual(expected);
  expect(eventsOf(history, "healed")[0]?.at).toBe(faults.at(-1)?.at);
});

test("a scenario fails with an explanation if an expected outcome doesn't occur", async () => {
  const scenario: Scenario = {
    name: "wrong",
    title: "Two of three nodes die, and the holder is expected to keep its lease.",
    work: { kind: "long-hold" },
    steps: [{ once: { client: 1, has: "acquired" }, fault: { do: "kill", nodes: [1, 2] } }],
    afterMs: 1_500,
    expect: { outcomes: [{ is: "kept", client: 1 }] },
  };
  const { verdict, failures } = await simulated(scenario, "1");
  expect(verdict).toBe("failed");
  expect(failures.join()).toContain("c1 should have kept its lease");
});

test("a scenario times out and fails if a step's trigger never occurs", async () => {
  const scenario: Scenario = {
    name: "in-vain",
    title: "A step waits for a loss that never comes.",
    work: { kind: "mutex" },
    steps: [{ once: { client: 1, has: "lost" }, fault: { do: "kill", nodes: [1] } }],
    expect: {},
  };
  const { failures } = await simulated(scenario, "1");
  expect(failures.join()).toContain("timed out after 10000 ms waiting until client 1 has lost");
});

test("random scenarios are reproducible from the seed, and stay within the safety assumptions", () => {
  const rounds = Array.from({ length: 200 }, (_, index) => drawScenario("s", index + 1));
  expect(drawScenario("s", 7)).toEqual(rounds[6]);
  for (const { steps, cluster, expect: expected } of rounds) {
    const nodes = cluster?.nodes ?? 3;
    const wrong = new Set(
      steps.flatMap(({ fault }) => (/clock/.test(fault.do) && "nodes" in fault ? fault.nodes : [])),
    );
    expect(wrong.size).toBeLessThan(nodes / 2);
    expect(steps.some(({ fault }) => fault.do === "swing the clock")).toBe(false);
    expect(expected.breaks).toBeUndefined();
  }
  const uses = rounds.map(({ locker, work }) =>
    [locker?.mode, work.permits && "permits", work.readers && "readers"].filter(Boolean).join(" "),
  );
  const modes = ["quorum", "single", "cluster"];
  expect([...new Set(uses)].sort()).toEqual(
    modes.flatMap((mode) => [mode, `${mode} permits`, `${mode} readers`]).sort(),
  );
});

test("running scenarios leaves no abort listeners that would retain their histories", async () => {
  const { signal } = new AbortController();
  await runEach(able.slice(0, 2), { simulated: true, seed: "1", over: signal });
  expect(getEventListeners(signal, "abort")).toEqual([]);
});
