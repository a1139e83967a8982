/** A run checks progress only once its deployment has settled, so every failover must come to an end. */
import { expect, test } from "vitest";

import { Simulation } from "../../../../lab/sim/index.ts";
import { Recorder } from "../../../../lab/sim/recorder.ts";
import { planOf } from "../../../../lab/sim/swarm.ts";
import { AddressDeployment } from "../../../../lab/sim/topologies/address.ts";

test("a provider demotes a replaced primary again if it restarts as a primary while the address still moves", async () => {
  const simulation = new Simulation({ seed: 1, nodes: 3 });
  const plan = { ...planOf("deployment", ["address"]), ttlMs: 2_000 };
  const topology = { ...plan.topology!, movesReplicasLate: false, options: {} };
  const run = { plan, simulation, recorder: new Recorder(simulation) };
  const provider = new AddressDeployment(topology, run, simulation.prng);
  provider.begin();
  provider.moveSlowly([]);
  await simulation.pass(500);

  // The provider restarts a primary that it has only just promoted as a replica, before the move away from it has ended.
  const replaced = provider.primaries[0]!;
  provider.moveSlowly([]);
  provider.kill(replaced, true);
  provider.restart(replaced, "everything");
  expect(replaced.isReplica).toBe(true);

  // The nemesis restarts it without that role.
  replaced.kill();
  replaced.start("everything");
  expect([replaced.isReplica, provider.isSettled]).toEqual([false, false]);

  await simulation.pass(60_000);
  expect([replaced.isReplica, provider.isSettled]).toEqual([true, true]);
});
