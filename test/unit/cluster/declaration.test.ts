/** G4: `init` in a cluster repeats refused slots, and declares no later incarnation. */
import { expect, test } from "vitest";

import { slotOf, tagOf } from "../../../src/cluster/slots.ts";
import { Recorder } from "../../../src/lab/sim/recorder.ts";
import { Simulation } from "../../../src/lab/sim/simulation.ts";
import { planOf } from "../../../src/lab/sim/swarm.ts";
import { ClusterDeployment } from "../../../src/lab/sim/topologies/cluster.ts";
import { parseMarker } from "../../../src/node/marker-text.ts";
import { ownKeysOf } from "../../../src/node/reserved-names.ts";

/** The two slots of n1. The lower one reports for the master. */
const SLOTS = ["red", "amber"].map(slotOf).sort((a, b) => a - b);

/** n1 refuses its second slot for 100 ms. `meanwhile` runs at the end of that time. Resolves to the declarations of both slots. */
async function declaredAfterRefusal(meanwhile: (flush: () => void) => void) {
  const simulation = new Simulation({ seed: "init", nodes: 6 });
  const plan = planOf("init", ["cluster"]);
  const run = { plan, simulation, recorder: new Recorder(simulation) };
  new ClusterDeployment(plan.topology!, run, simulation.prng).begin();
  const { createLocker } = simulation.startHost("operator");
  const locker = createLocker({ mode: "cluster", restartGuard: "strict", knows: ["n1:6379"] });
  await simulation.pass(2_000);
  const server = simulation.server("n1");
  const role = server.cluster!;
  const refusalOf = (key: string) => (slotOf(key) === SLOTS[1] ? "TRYAGAIN" : role.refusalOf(key));
  server.cluster = { ...role, refusalOf };
  simulation.clock.at(simulation.clock.now() + 100, () => {
    server.cluster = role;
    meanwhile(() => server.flush());
  });
  await simulation.run(locker.init(), 30_000);
  return SLOTS.map((slot) => {
    const reply = server.execute("MGET", [ownKeysOf(tagOf(slot)).marker]) as { value: unknown[] };
    return parseMarker(reply.value[0])?.declared;
  });
}

test("a slot that was refused is declared in the next turn", async () => {
  expect(await declaredAfterRefusal(() => {})).toEqual(["init", "init"]);
});

test("a master that was flushed between two turns is not declared", async () => {
  expect(await declaredAfterRefusal((flush) => flush())).toEqual([undefined, undefined]);
});
