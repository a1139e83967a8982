/** G4: `init` in a cluster repeats refused slots, and declares no later incarnation. */
import { expect, test } from "vitest";

import { slotOf, tagOf } from "../../../src/cluster/slots.ts";
import { Recorder } from "../../../lab/sim/recorder.ts";
import type { SimServer } from "../../../lab/sim/server.ts";
import { Simulation } from "../../../lab/sim/simulation.ts";
import { planOf } from "../../../lab/sim/swarm.ts";
import { ClusterDeployment } from "../../../lab/sim/topologies/cluster.ts";
import { parseMarker } from "../../../src/node/marker-text.ts";
import { ownKeysOf } from "../../../src/node/reserved-names.ts";

/** The two slots of n1. The higher one reports for the master. */
const SLOTS = ["red", "amber"].map(slotOf).sort((a, b) => b - a);

/** The declarations of both slots, after an `init` that `disturb` has prepared for. */
async function declaredAfter(disturb: (server: SimServer, simulation: Simulation) => void) {
  const simulation = new Simulation({ seed: "init", nodes: 6 });
  const plan = planOf("init", ["cluster"]);
  const run = { plan, simulation, recorder: new Recorder(simulation) };
  new ClusterDeployment(plan.topology!, run, simulation.prng).begin();
  const { createLocker } = simulation.startHost("operator");
  const locker = createLocker({ mode: "cluster", restartGuard: "strict", knows: ["n1:6379"] });
  await simulation.pass(2_000);
  const server = simulation.server("n1");
  disturb(server, simulation);
  await simulation.run(locker.init(), 30_000);
  return SLOTS.map((slot) => {
    const reply = server.execute("MGET", [ownKeysOf(tagOf(slot)).marker]) as { value: unknown[] };
    return parseMarker(reply.value[0])?.declared;
  });
}

/** n1 refuses its second slot for 100 ms. `meanwhile` runs at the end of that time. */
function declaredAfterRefusal(meanwhile: (flush: () => void) => void) {
  return declaredAfter((server, simulation) => {
    const role = server.cluster!;
    const refusalOf = (key: string) => (slotOf(key) === SLOTS[1] ? "TRYAGAIN" : role.refusalOf(key));
    server.cluster = { ...role, refusalOf };
    simulation.clock.at(simulation.clock.now() + 100, () => {
      server.cluster = role;
      meanwhile(() => server.flush());
    });
  });
}

test("a slot that was refused is declared in the next turn", async () => {
  expect(await declaredAfterRefusal(() => {})).toEqual(["init", "init"]);
});

test("a master that was flushed between two turns is not declared", async () => {
  expect(await declaredAfterRefusal((flush) => flush())).toEqual([undefined, undefined]);
});

test.each([
  ["a lost reply", undefined, 1],
  ["an error that a proxy may have sent", "ERR upstream failure", 1],
  ["a slot that moves", "TRYAGAIN", 2],
  ["a refused write", "NOREPLICAS Not enough good replicas to write.", 2],
])("a slot is declared again only if the first request can't have run: %s", async (_, error, expected) => {
  let declarations = 0;
  const declared = await declaredAfter((server) => {
    const execute = server.execute.bind(server);
    server.execute = (command, args) => {
      const isDeclaration = args.includes("init") && args.includes(ownKeysOf(tagOf(SLOTS[1]!)).marker);
      if (!isDeclaration || ++declarations > 1) return execute(command, args);
      if (error?.startsWith("ERR") === false) return { error };
      if (error === undefined) server.resetConnections();
      const reply = execute(command, args);
      return error === undefined ? reply : { error };
    };
  });
  expect({ declared, declarations }).toEqual({ declared: ["init", "init"], declarations: expected });
});

test("every slot is declared once, also the one that reports for its master", async () => {
  const markers = SLOTS.map((slot) => ownKeysOf(tagOf(slot)).marker);
  const written: string[] = [];
  await declaredAfter((server) => {
    const execute = server.execute.bind(server);
    server.execute = (command, args) => {
      const reply = execute(command, args);
      if (args.includes("init") && "value" in reply)
        written.push(...markers.filter((key) => args.includes(key)));
      return reply;
    };
  });
  expect(written).toEqual(markers);
});
