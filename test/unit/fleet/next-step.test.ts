/** The one answer to "when will this server next be asked, and why?". */
import { expect, test, vi } from "vitest";

import {
  type FleetFacts,
  nextSteps,
  type StepFacts,
  type Steps,
} from "../../../src/fleet/schedule/next-step.ts";
import { RedisNode } from "../../../src/fleet/redis-node.ts";
import { Schedule } from "../../../src/fleet/schedule/schedule.ts";
import { Simulation } from "../../../lab/sim/index.ts";
import { SimReplicaSet } from "../../../lab/sim/replica-set.ts";
import type { FleetNodeState } from "../../../src/node/fleet.ts";

const NOW = 10_100;
const IDLE: StepFacts = {
  quarantineLeftMs: undefined,
  mandate: "none",
  replicaChecks: undefined,
  owesReleases: false,
  isAdmissionDenied: false,
};
const having = (state: FleetNodeState["state"]) => ({ states: [{ node: "n1", state, detail: "" }] });
const FLEET: FleetFacts = {
  ...having("admitted"),
  admits: true,
  isQuiet: false,
  staleAfterMs: 0,
  clockChecks: 0,
  fastestReadingMs: 1,
  nextBeat: (periodMs) => periodMs * Math.ceil(NOW / periodMs),
};

test.each<[Partial<StepFacts>, Partial<FleetFacts>, Partial<Steps>]>([
  [{}, {}, {}],
  [{}, having("unreachable"), {}],
  [{}, { isQuiet: true }, { "check-up": NOW + 285_000 }],
  [{}, { staleAfterMs: 3_000 }, { "check-up": 11_000 }],
  [{}, having("unadmitted"), { clocks: NOW + 250 }],
  [{}, { ...having("unadmitted"), clockChecks: 2 }, { clocks: NOW + 1_000 }],
  [{}, { ...having("unadmitted"), clockChecks: 5 }, {}],
  [{ isAdmissionDenied: true }, { ...having("unadmitted"), clockChecks: 5 }, { clocks: NOW + 2_000 }],
  [{}, { ...having("unadmitted"), fastestReadingMs: 200 }, { clocks: NOW + 600 }],
  [{ quarantineLeftMs: 9_000 }, having("quarantined"), { clocks: NOW + 250, quarantine: NOW + 1_000 }],
  [{ quarantineLeftMs: 30 }, having("quarantined"), { clocks: NOW + 250, quarantine: NOW + 30 }],
  [{ quarantineLeftMs: 30 }, { ...having("quarantined"), admits: false }, {}],
  [{ mandate: "renewal" }, {}, { mandate: 11_000 }],
  [{ mandate: "retry" }, {}, { mandate: 10_250 }],
  [{ replicaChecks: { count: 0, lastAt: 10_090 } }, {}, { replicas: 10_140 }],
  [{ replicaChecks: { count: 2, lastAt: 10_090 } }, {}, { replicas: 10_290 }],
  [{ replicaChecks: { count: 5_000, lastAt: 10_090 } }, {}, { replicas: 11_090 }],
  [{ owesReleases: true }, {}, { releases: NOW + 250 }],
])("a node with %j in a fleet with %j has, besides its check-up, the steps %j", (node, fleet, steps) => {
  expect(nextSteps({ ...IDLE, ...node }, { ...FLEET, ...fleet }, NOW)).toEqual({
    "check-up": 15_000,
    ...steps,
  });
});

test("a release that the server refuses is repeated every 250 ms, and no longer than necessary", async () => {
  const simulation = new Simulation({ seed: "releases", nodes: 1 });
  const server = simulation.server("n1");
  const { locker } = simulation.start("a", { mode: "single", ttlMs: 60_000 });
  const lease = await simulation.run(locker.acquire("k"));
  const repeats = vi.spyOn(RedisNode.prototype, "repeatReleases");
  server.refuses = "everything";
  await simulation.run(lease.release());
  await simulation.pass(1_100);
  expect([repeats.mock.calls.length, server.get("k")]).toEqual([4, lease.holder]);
  server.refuses = undefined;
  await simulation.pass(3_000);
  expect([repeats.mock.calls.length, server.get("k")]).toEqual([5, undefined]);
  repeats.mockRestore();
});

test("a node whose mandate is refused has a next step, and is reported as neglected if planning stops", async () => {
  const plan = vi.spyOn(Schedule.prototype, "plan");
  const simulation = new Simulation({ seed: "mandate", nodes: 2 });
  const { sentinels } = new SimReplicaSet(simulation);
  const { locker } = simulation.start("a", { mode: "single", restartGuard: "strict", knows: ["sentinel"] });
  await simulation.run(locker.init());
  await simulation.run(locker.using("k", () => {}));
  const schedule = plan.mock.contexts[0] as Schedule;
  for (const { name } of sentinels) simulation.network.cut("a", name);
  for (let ms = 0; ms < 20_000; ms += 100) {
    await simulation.pass(100);
    expect(schedule.neglected()).toEqual([]);
  }
  plan.mockImplementation(() => {});
  await simulation.pass(5_000);
  plan.mockRestore();
  expect(schedule.neglected()).toEqual([expect.stringContaining("has no next mandate")]);
});
