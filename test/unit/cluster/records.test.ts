/** N11 in a cluster whose primary n1 serves two hash slots, and has room for about 40 records. */
import { expect, test } from "vitest";

import { Recorder } from "../../../lab/sim/recorder.ts";
import { planOf } from "../../../lab/sim/swarm.ts";
import { ClusterDeployment } from "../../../lab/sim/topologies/cluster.ts";
import type { Client } from "../../../lab/sim/index.ts";
import { ownKeysOf } from "../../../src/node/reserved-names.ts";
import { slotOf, tagOf } from "../../../src/cluster/slots.ts";
import { INSPECT_SCRIPT } from "../../../src/node/scripts.ts";
import { argumentsOf } from "../../../src/node/wire/commands.ts";
import { decodeSnapshot } from "../../../src/node/wire/replies.ts";
import { inspectCall } from "../../../src/node/wire/script-codec.ts";
import { Site } from "../../scripted/support/site.ts";

const ROOM = 40;
const keysOf = (tag: string, count: number) => Array.from({ length: count }, (_, each) => `{${tag}}${each}`);

function startCluster() {
  // Simulated clients keep records for three ttls, which is longer than these tests.
  const site = new Site(6, { mode: "cluster", knows: ["n1:6379"], ttlMs: 600_000, restartGuard: "trust" });
  const { simulation } = site;
  const plan = planOf("any seed", ["cluster"]);
  const topology = { ...plan.topology!, isRoutine: true, downAfterMs: 60_000, serverDrift: 0 };
  new ClusterDeployment(
    topology,
    { plan, simulation, recorder: new Recorder(simulation) },
    simulation.prng,
  ).begin();
  const [n1] = site.servers;
  n1.maxMemory = 100_000;

  const use = async ({ locker }: Client, keys: readonly string[], pauseMs: number) => {
    for (const key of keys) {
      await simulation.run(locker.using(key, () => {}));
      await simulation.pass(pauseMs);
    }
  };
  const kept = (keys: readonly string[]): number => {
    const { marker } = ownKeysOf(tagOf(slotOf(keys[0]!)));
    const reply = n1.execute("EVAL", [INSPECT_SCRIPT, ...argumentsOf(inspectCall(keys, marker))]);
    const snapshot = "value" in reply ? decodeSnapshot(reply.value) : undefined;
    if (snapshot === undefined || "kind" in snapshot) throw new Error("n1 doesn't serve these keys");
    return snapshot.keys.filter(({ fence }) => fence > 0).length;
  };
  return { site, use, kept };
}

// In both directions, since the list of crowded slots is in one of the two.
test.each([
  ["red", "amber"],
  ["amber", "red"],
])("the records that a dead process left in the slot of %s give way to those of %s", async (left, used) => {
  const { site, use, kept } = startCluster();
  const [gone, later] = [await site.open("gone"), keysOf(used, 100)];
  await use(gone, keysOf(left, ROOM), 0);
  gone.crash();
  await site.simulation.pass(30_000);
  expect(kept(keysOf(left, ROOM))).toBe(ROOM);
  await use(site.start("later"), later, 200);
  expect(kept(keysOf(left, ROOM))).toBeLessThanOrEqual(ROOM / 4);
  expect(kept(keysOf(left, ROOM))).toBeGreaterThan(0);
});

test("a slot keeps its records while the server has room, however crowded it is", async () => {
  const { site, use, kept } = startCluster();
  const alice = await site.open("alice");
  await use(alice, keysOf("red", 25), 0);
  await site.simulation.pass(30_000);
  await use(alice, keysOf("amber", 5), 5_000);
  expect(kept(keysOf("red", 25))).toBe(25);
});

test("the records of a burst are swept, although the last reading before it showed room", async () => {
  const { site, use, kept } = startCluster();
  const burst = [keysOf("red", 44), keysOf("amber", 44)];
  await use(await site.open("alice"), burst.flat(), 0);
  expect(burst.map(kept)).toEqual([44, 44]);
  await site.simulation.pass(30_000);
  expect(Math.max(...burst.map(kept))).toBeLessThanOrEqual(ROOM / 2);
});
