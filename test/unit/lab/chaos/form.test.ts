/** Validation of hand-written scenarios. */
import { expect, test } from "vitest";

import { scenarioErrors } from "../../../../lab/chaos/definition/scenario-form.ts";
import { drawScenario } from "../../../../lab/chaos/definition/random.ts";
import { runScenarios } from "../../../../lab/chaos/run/run-scenarios.ts";
import type { Scenario } from "../../../../lab/chaos/definition/scenario.ts";
import { SCENARIOS } from "../../../../lab/chaos/scenarios/index.ts";

const GOOD: Scenario = {
  name: "mine",
  title: "One of three nodes dies.",
  work: { kind: "mutex" },
  steps: [{ afterMs: 200, fault: { do: "kill", nodes: [1] } }],
  expect: { outcomes: [{ is: "leases", atLeast: 1 }] },
};

test("all built-in and randomly generated scenarios pass validation", () => {
  const drawn = Array.from({ length: 300 }, (_, index) => drawScenario("form", index + 1));
  for (const scenario of [GOOD, ...SCENARIOS, ...drawn])
    expect(scenarioErrors(scenario), scenario.name).toEqual([]);
});

const once = (cue: object) => ({ steps: [{ once: cue, fault: { do: "kill", nodes: [1] } }] });
const fault = (wrong: object) => ({ steps: [{ fault: wrong }] });
const outcome = (wrong: object) => ({ expect: { outcomes: [wrong] } });

test.each<[change: object, words: string]>([
  [{ clutser: { nodes: 5 } }, "clutser is not known here; did you mean cluster?"],
  [{ step: [] }, "step is not known here; did you mean steps?"],
  [{ steps: undefined }, "steps is missing"],
  [{ locker: { ttl: 500 } }, "locker.ttl is not known here; did you mean ttlMs?"],
  [{ locker: { mode: "quorom" } }, "did you mean quorum?"],
  [{ work: { kind: "mutx" } }, "did you mean mutex?"],
  [{ work: { kind: "mutex", client: 2 } }, "work.client is not known here; did you mean clients?"],
  [{ work: { kind: "mutex", sectionMs: [9, 3] } }, "work.sectionMs must be a pair of numbers"],
  [outcome({ is: "told on time", client: 1 }), "did you mean told in time?"],
  [outcome({ is: "kept", client: 4 }), "client must be a whole number from 1 to 3, got 4"],
  [outcome({ is: "leases", atleast: 4 }), "atleast is not known here; did you mean atLeast?"],
  [
    outcome({ is: "nothing granted", afterStep: 2, forMs: 9 }),
    "afterStep must be a whole number from 1 to 1",
  ],
  [fault({ do: "restart-empty", nodes: [1] }), "did you mean restart empty?"],
  [fault({ do: "kill", nodes: [4] }), "nodes[0] must be a whole number from 1 to 3, got 4"],
  [fault({ do: "kill", nodes: [] }), "nodes must be a list of at least 1"],
  [fault({ do: "kill", node: 1 }), "fault.node is not known here; did you mean nodes?"],
  [fault({ do: "kill", nodes: [1], ms: 5 }), "fault.ms is not known here"],
  [fault({ do: "constructor", nodes: [1] }), "must be one of"],
  [fault({ do: "kil", nodes: [1] }), 'fault.do cannot be "kil"; did you mean kill?'],
  [{ expect: { leases: 3 } }, "expect.leases is not known here, only breaks, outcomes"],
  [{ work: { module: "./nothing.mjs" } }, "work.module: there is no file /"],
  [
    { steps: [{ faults: { do: "kill", nodes: [1] } }] },
    "steps[0].faults is not known here; did you mean fault?",
  ],
  [once({ client: 1, has: "acquire" }), "did you mean acquired?"],
  [once({ client: 1, node: 2, request: "extend" }), "moment is missing"],
  [{ steps: [{ fault: { do: "flush", nodes: [1] }, forMs: 9 }] }, 'no effect with "flush"'],
  [{ work: { kind: "mutex", contenders: 4 } }, 'has no effect with the kind "mutex"'],
  [{ work: { kind: "mutex", readers: 1, permits: 2 } }, "a semaphore has no readers"],
  [{ locker: { mode: "single" }, cluster: { nodes: 3 } }, 'the mode "single" has one node'],
  [outcome({ is: "no lost update" }), "checks nothing"],
])("scenario validation rejects %j with: %s", (change, words) => {
  expect(scenarioErrors({ ...GOOD, ...change }).join("; ")).toContain(words);
});

test("scenario validation returns errors instead of throwing for arbitrary values", () => {
  for (const wrong of [undefined, null, 7, "kill", [], {}, { work: 3, steps: 4, cluster: 5, locker: 6 }])
    expect(scenarioErrors(wrong).length).toBeGreaterThan(0);
});

test("runScenarios rejects an invalid scenario or option before running anything", async () => {
  const seen: string[] = [];
  const finished = () => seen.push("ran");
  const wrong = { ...GOOD, clutser: {} } as Scenario;
  await expect(runScenarios([GOOD, wrong], { simulated: true, finished })).rejects.toThrow(
    'the scenario "mine" is wrong: clutser is not known here; did you mean cluster?',
  );
  await expect(runScenarios([wrong].values(), { simulated: true, finished })).rejects.toThrow("clutser");
  await expect(runScenarios([GOOD], { simulate: true } as object)).rejects.toThrow("did you mean simulated?");
  await expect(runScenarios([GOOD], { simulated: true, nodes: ["redis://a"] })).rejects.toThrow("no effect");
  await expect(runScenarios([GOOD], { simulated: true, concurrency: 0 })).rejects.toThrow(RangeError);
  expect(seen).toEqual([]);
});
