/** L12: a process that works in synchronous steps reads every reply late. That delays its locks, and blames no server. */
import { expect, test } from "vitest";

import type { HoldfastEvent } from "../../src/index.ts";
import { Simulation } from "../../lab/sim/index.ts";

/** Less than a round trip. */
const YIELD_MS = 3;

async function start(isDeclared = true) {
  const simulation = new Simulation({ seed: "busy", nodes: 3 });
  if (isDeclared) {
    const { locker } = simulation.start("operator");
    await simulation.run(locker.init().then(() => locker.close()));
  }
  simulation.network.distanceMs.set("busy", 5);
  const blames: HoldfastEvent[] = [];
  const observer = (event: HoldfastEvent) => {
    if (event.type === "node-clock" && Math.abs(event.skewMs) > 20) blames.push(event);
    if (event.type === "node" && /too far|clock is|from their median/.test(event.detail)) blames.push(event);
  };
  const { locker, process } = simulation.start("busy", { observer });
  const work = ([ms = 0, ...later]: readonly number[]): void => {
    process.stop(ms);
    simulation.clock.at(simulation.clock.now() + ms + YIELD_MS, () => work([...later, ms]));
  };
  const hold = (ms: number) => locker.using("k", () => process.sleep(ms).then(() => "held"));
  return { simulation, locker, work, hold, blames };
}

test.each([[[150]], [[300]], [[1_000]], [[2_000]], [[40, 700, 260, 1_900]]])(
  "a process with steps of %j ms locks, and keeps its lease",
  async (steps) => {
    const { simulation, work, hold, blames } = await start();
    work(steps);
    expect([await simulation.run(hold(60_000)), blames]).toEqual(["held", []]);
  },
);

test("a process that becomes busy keeps its lease after its prompt readings have aged", async () => {
  const { simulation, work, hold, blames } = await start();
  const holding = hold(900_000).catch(String);
  await simulation.pass(1_000);
  work([300]);
  await simulation.pass(900_000);
  expect([await simulation.run(holding), blames]).toEqual(["held", []]);
});

test.each([true, false])("a busy process admits new servers by itself (with init: %s)", async (declares) => {
  const { simulation, locker, work, hold, blames } = await start(false);
  work([300]);
  if (declares) await simulation.run(locker.init());
  const expected = declares ? "admitted" : "quarantined";
  await simulation.pass(3_000);
  expect(locker.nodes().map(({ state }) => state)).toEqual([expected, expected, expected]);
  expect([await simulation.run(hold(20_000)), blames]).toEqual(["held", []]);
});

test("a busy process that is the only client keeps its lease through paced restarts", async () => {
  const { simulation, work, hold, blames } = await start();
  work([300]);
  const holding = hold(60_000).catch(String);
  for (const server of simulation.servers) {
    await simulation.pass(15_000);
    server.resetConnections();
    server.kill();
    server.start("nothing");
  }
  expect([await simulation.run(holding), blames]).toEqual(["held", []]);
});
