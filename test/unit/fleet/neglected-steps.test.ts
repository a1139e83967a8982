/** In random runs, a server that has no vote and needs no operator must have a next step. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";

import type { SimProcess } from "../../../lab/sim/process.ts";
import { Simulation } from "../../../lab/sim/simulation.ts";
import { runSeed } from "../../../lab/sim/swarm.ts";
import type { Variant } from "../../../lab/sim/variants.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { RedisNode } from "../../../src/fleet/redis-node.ts";
import { Schedule } from "../../../src/fleet/schedule/schedule.ts";
import { SimulatedMachine } from "../../../src/for-lab.ts";
import type { Environment } from "../../../src/locker/environment.ts";
import { extent } from "../../harness/extent.ts";

/** The shortest pause between two steps for a server without a vote. */
const WATCH_MS = 250;

beforeEach(() => void vi.spyOn(process, "emitWarning").mockReturnValue());
afterEach(() => vi.restoreAllMocks());

/** Looks at the schedules of all live processes between the events of a run. */
async function neglectedIn(seed: number, variants: readonly Variant[]): Promise<string[]> {
  const schedules: [SimProcess, () => readonly string[]][] = [];
  const [found, hosts] = [new Set<string>(), new WeakMap<SimulatedMachine, SimProcess>()];
  const [startHost, createLocker, step] = [
    Reflect.get(Simulation.prototype, "startHost"),
    Reflect.get(SimulatedMachine.prototype, "createLocker"),
    Reflect.get(VirtualClock.prototype, "step"),
  ];
  let [creator, lookedAt]: [SimProcess | undefined, number] = [undefined, 0];
  Simulation.prototype.startHost = function (...terms) {
    const host = startHost.apply(this, terms);
    return {
      ...host,
      createLocker: (...options) => ((creator = host.process), host.createLocker(...options)),
    };
  };
  SimulatedMachine.prototype.createLocker = function (...options) {
    hosts.set(this, creator!);
    const watchSchedule: Environment["watchSchedule"] = (neglected) =>
      schedules.push([hosts.get(this)!, neglected]);
    Object.assign(Reflect.get(this, "environment") as Environment, { watchSchedule });
    return createLocker.apply(this, options);
  };
  VirtualClock.prototype.step = function (end) {
    if (this.now() >= lookedAt + WATCH_MS) {
      lookedAt = this.now();
      for (const [process, neglected] of schedules)
        if (process.isAlive) for (const text of process.undisturbed(neglected)) found.add(text);
    }
    return step.call(this, end);
  };
  await runSeed(String(seed), variants).finally(() => {
    Simulation.prototype.startHost = startHost;
    SimulatedMachine.prototype.createLocker = createLocker;
    VirtualClock.prototype.step = step;
  });
  return [...found];
}

test("no server is neglected on any topology", { tags: "slow" }, async () => {
  for (let seed = 1; seed <= extent(5, 20); seed++)
    expect(await neglectedIn(seed, ["any"]), `seed ${seed}`).toEqual([]);
});

test("a random run shows it if a refused mandate is never asked for again", { tags: "slow" }, async () => {
  const [plan, stepFacts] = [
    Reflect.get(Schedule.prototype, "plan"),
    Reflect.get(RedisNode.prototype, "stepFacts"),
  ];
  let isPlanning = false;
  vi.spyOn(Schedule.prototype, "plan").mockImplementation(function (this: Schedule) {
    isPlanning = true;
    plan.call(this);
    isPlanning = false;
  });
  vi.spyOn(RedisNode.prototype, "stepFacts").mockImplementation(function (this: RedisNode) {
    return { ...stepFacts.call(this), ...(isPlanning && { mandate: "none" }) };
  });
  let details: string[] = [];
  for (let seed = 1; seed <= 10 && details.length === 0; seed++)
    details = await neglectedIn(seed, ["sentinel", "worst failovers"]);
  expect(details).toContainEqual(expect.stringContaining("has no next mandate"));
});
