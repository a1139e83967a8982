/** D4: the slots of a primary share its readings, and each is judged by the marker in its replies. n1 serves two slots. */
import { expect, test } from "vitest";

import { Recorder } from "../../../lab/sim/recorder.ts";
import { planOf } from "../../../lab/sim/swarm.ts";
import { ClusterDeployment } from "../../../lab/sim/topologies/cluster.ts";
import { slotOf, tagOf } from "../../../src/cluster/slots.ts";
import type { Marker } from "../../../src/node/lock-node.ts";
import { markerText, parseMarker } from "../../../src/node/marker-text.ts";
import { ownKeysOf } from "../../../src/node/reserved-names.ts";
import { Site } from "../../scripted/support/site.ts";

/** The higher slot is the home of n1. */
const [KEY = ""] = ["red", "amber"].sort((a, b) => slotOf(a) - slotOf(b));
const MARKER_KEY = ownKeysOf(tagOf(slotOf(KEY))).marker;
const [TTL_MS, QUARANTINE_MS] = [2_000, 4_020];

async function startCluster() {
  const site = new Site(6, { mode: "cluster", knows: ["n1:6379"], ttlMs: TTL_MS });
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
  const editMarker = (changes: Partial<Marker>) => {
    const { value } = n1.execute("MGET", [MARKER_KEY]) as { value: unknown[] };
    n1.execute("SET", [MARKER_KEY, markerText({ ...parseMarker(value[0])!, ...changes })]);
  };
  const msUntilLocked = async (meanwhile?: () => Promise<void>) => {
    const began = simulation.clock.now();
    const locked = locker.using(KEY, () => simulation.clock.now() - began);
    await meanwhile?.();
    return simulation.run(locked, 200_000);
  };
  return { simulation, n1, locker, editMarker, msUntilLocked };
}

test("the first lock in a slot takes one call, and the slot is not read before or afterwards", async () => {
  const { simulation, n1, msUntilLocked } = await startCluster();
  await simulation.pass(3_000);
  const execute = n1.execute.bind(n1);
  const commands: string[] = [];
  n1.execute = (command, args) => {
    if (args.includes(MARKER_KEY)) commands.push(command);
    return execute(command, args);
  };
  await msUntilLocked();
  expect(commands).toEqual(["EVALSHA"]);
  await simulation.pass(60_000);
  expect(commands).not.toContain("MGET");
});

test.each<[string, Partial<Marker>]>([
  ["came from another server", { incarnation: `${"f".repeat(40)}:${"f".repeat(40)}:1` }],
  ["is of an earlier term of this server", { replicationId: "f".repeat(40), history: "other" }],
])("a slot whose marker %s has its own quarantine, which a default wait outlasts", async (_, changes) => {
  const { editMarker, msUntilLocked, locker } = await startCluster();
  editMarker(changes);
  const ms = await msUntilLocked();
  expect([ms >= QUARANTINE_MS, ms < QUARANTINE_MS + 1_000]).toEqual([true, true]);
  expect(locker.nodes().map(({ state }) => state)).toEqual(["admitted", "admitted", "admitted"]);
});

test("a grant doesn't count in the longer quarantine that the marker's client has recorded (G15)", async () => {
  const { n1, editMarker, msUntilLocked } = await startCluster();
  const options = "restartGuard=strict clockWindowMs=0 quarantineTtlMs=30000 nodes=1";
  editMarker({ declared: undefined, sinceUs: n1.nowUs() - 10_000_000, options });
  expect(await msUntilLocked()).toBeGreaterThan(22_000);
});

test("a jump of the clock doesn't shorten the quarantine of a slot (G8)", async () => {
  const { simulation, n1, editMarker, msUntilLocked } = await startCluster();
  editMarker({ declared: undefined, sinceUs: n1.nowUs() });
  const jump = () => simulation.pass(500).then(() => n1.stepClock(60_000));
  expect(await msUntilLocked(jump)).toBeGreaterThan(QUARANTINE_MS - 50);
});

test("a grant doesn't count under a marker from before an eviction (G2)", async () => {
  const { simulation, n1, locker, editMarker, msUntilLocked } = await startCluster();
  await simulation.run(locker.acquire(`{${KEY}}:victim`));
  n1.evict(`{${KEY}}:victim`);
  await simulation.pass(30_000);
  await simulation.run(locker.ready());
  editMarker({ evictedKeys: 0 });
  expect(await msUntilLocked()).toBeGreaterThan(QUARANTINE_MS);
});
