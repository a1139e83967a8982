/** The slots of a primary share its readings, and each has its own quarantine. n1 serves two slots. */
import slotOf from "cluster-key-slot";
import { expect, test } from "vitest";

import { Recorder } from "../../lab/sim/recorder.ts";
import { planOf } from "../../lab/sim/swarm.ts";
import { ClusterDeployment } from "../../lab/sim/topologies/cluster.ts";
import { Site } from "./support/site.ts";
import { Traffic } from "./support/traffic.ts";
import { ROUND_TRIP_MS } from "./support/sim-world.ts";

/** The higher slot is the home of n1. */
const [KEY = ""] = ["red", "amber"].sort((a, b) => slotOf(a) - slotOf(b));
const [TTL_MS, QUARANTINE_MS] = [2_000, 4_000];

async function startCluster() {
  const site = new Site(6, { mode: "cluster", knows: ["n1:6379"], ttlMs: TTL_MS, quarantineTtlMs: TTL_MS });
  const { simulation } = site;
  const plan = planOf("any seed", ["cluster"]);
  const topology = { ...plan.topology!, isRoutine: true, downAfterMs: 60_000, serverDrift: 0 };
  new ClusterDeployment(
    topology,
    { plan, simulation, recorder: new Recorder(simulation) },
    simulation.prng,
  ).begin();
  const [n1] = site.servers;
  (await site.open("operator")).crash();
  await simulation.pass(60_000);
  const { locker } = site.start("alice");
  await simulation.run(locker.ready());
  const msUntilLocked = async (meanwhile?: () => Promise<void>) => {
    const began = simulation.clock.now();
    const locked = locker.using(KEY, () => simulation.clock.now() - began);
    await meanwhile?.();
    return simulation.run(locked, 200_000);
  };
  return { site, simulation, n1, locker, msUntilLocked };
}

test("the first lock in a slot takes one call, and so does its release", async () => {
  const { simulation, n1, msUntilLocked } = await startCluster();
  await simulation.pass(3_000);
  const traffic = new Traffic([n1]);
  expect(await msUntilLocked()).toBeCloseTo(ROUND_TRIP_MS);
  expect(traffic.about(KEY)).toHaveLength(2);
});

test("a slot that has lost its keys has its own quarantine, which a default wait outlasts", async () => {
  const { simulation, n1, locker, msUntilLocked } = await startCluster();
  simulation.server("n2").importSlot(slotOf(KEY), n1);
  const ms = await msUntilLocked();
  expect([ms >= QUARANTINE_MS, ms < QUARANTINE_MS + 1_000]).toEqual([true, true]);
  expect(locker.nodes().map(({ state }) => state)).toEqual(["admitted", "admitted", "admitted"]);
});

test("a jump of the clock doesn't shorten the quarantine of a slot", async () => {
  const { simulation, n1, msUntilLocked } = await startCluster();
  simulation.server("n2").importSlot(slotOf(KEY), n1);
  const jump = () => simulation.pass(500).then(() => n1.stepClock(60_000));
  expect(await msUntilLocked(jump)).toBeGreaterThan(QUARANTINE_MS - 50);
});

test("nor that of a slot which the client hasn't used since its primary was flushed", async () => {
  const { simulation, n1, locker, msUntilLocked } = await startCluster();
  n1.flush();
  while (locker.nodes().every(({ state }) => state !== "quarantined")) await simulation.pass(100);
  await simulation.pass(500);
  n1.stepClock(60_000);
  expect(await msUntilLocked()).toBeGreaterThan(QUARANTINE_MS - 1_000);
});

test("a slot grants no lock that its primary has evicted", async () => {
  const { site, simulation, n1, locker, msUntilLocked } = await startCluster();
  n1.mayEvict = true;
  await simulation.run(locker.using(`{${KEY}}:wakes`, () => {}));
  await simulation.pass(6_000);
  await simulation.run(site.start("bob").locker.acquire(KEY, { autoExtend: false }));
  n1.evict(KEY);
  expect(await msUntilLocked()).toBeGreaterThan(TTL_MS - 10);
});
