/** `init` repeats what was only late, and never declares a later incarnation (C13): the production code on a virtual clock. */
import { expect, test } from "vitest";

import { Simulation } from "../../../lab/sim/index.ts";

/** Three new servers in quarantine, and an operator who has just read them. */
async function newFleet(runningMs = 100) {
  const simulation = new Simulation({ seed: "init", nodes: 3 });
  simulation.network.weather = { delayMsMin: 1, delayMsMax: 1, stormChance: 0, stormMs: 0 };
  const { locker, process } = simulation.start("operator", { ttlMs: 60_000 });
  await simulation.pass(runningMs);
  /** Without `force`, a fault would meet the search for signs of use (C13), and not the declarations. */
  const init = async (force = true) => {
    const began = simulation.clock.now();
    const states = (await simulation.run(locker.init({ force }), 30_000)).map(({ state }) => state);
    return { states, tookMs: simulation.clock.now() - began };
  };
  /** Holds the next requests to a server up, and then calls `afterwards` once they have arrived. */
  const delay = (server: string, ms: number, afterwards = () => {}) => {
    const { clock, network } = simulation;
    network.path("operator", server).cut();
    clock.at(clock.now() + ms, () => network.path("operator", server).heal());
    clock.at(clock.now() + ms + 0.5, afterwards);
  };
  return { simulation, locker, process, init, delay };
}

const ALL = ["admitted", "admitted", "admitted"];

test("a prompt init takes two round trips, and a repeated one only one", async () => {
  const { init } = await newFleet();
  expect(await init()).toEqual({ states: ALL, tookMs: 4 });
  expect(await init(false)).toEqual({ states: ALL, tookMs: 2 });
});

test.each([200, 900, 3_000])("declarations that arrive %d ms late are repeated", async (ms) => {
  const { init, delay } = await newFleet();
  for (const server of ["n2", "n3"]) delay(server, ms);
  expect((await init()).states).toEqual(ALL);
});

test.each([200, 900, 3_000])("init waits for servers that are silent for %d ms (C13)", async (ms) => {
  const { init, delay } = await newFleet();
  for (const server of ["n2", "n3"]) delay(server, ms);
  expect((await init(false)).states).toEqual(ALL);
});

test("init goes on without a server that stays silent (C13)", async () => {
  const { simulation, init } = await newFleet();
  simulation.server("n3").pause();
  expect((await init(false)).states).toEqual(["admitted", "admitted", "unreachable"]);
});

test("declarations are repeated after a pause of the process that outlasts their time limit", async () => {
  const { process, init } = await newFleet();
  process.stop(12_000);
  expect((await init()).states).toEqual(ALL);
});

test.each(["flushed", "restarted"])(
  "a server that is %s after a late declaration stays in quarantine",
  async (loss) => {
    const { simulation, locker, init, delay } = await newFleet();
    const server = simulation.server("n3");
    delay("n3", 200, () => {
      if (loss === "flushed") return server.flush();
      server.kill();
      server.start("nothing");
    });
    await init();
    await simulation.pass(5_000);
    expect(locker.nodes().map(({ state }) => state)).toEqual(["admitted", "admitted", "quarantined"]);
  },
);

test("a server that was flushed just before the call is declared only with force (C13)", async () => {
  const { simulation, init } = await newFleet();
  simulation.server("n3").flush();
  expect((await init(false)).states).not.toContain("admitted");
  simulation.server("n3").flush();
  expect((await init()).states).toEqual(ALL);
});

test(
  "a server is declared whenever its first replica attached before the call",
  { tags: "slow" },
  async () => {
    // The locker connects, reads the server and admits it within these milliseconds.
    for (let attachedMs = 0; attachedMs <= 12; attachedMs += 0.5)
      for (const laterMs of [0, 1, 2, 100]) {
        const { simulation, init } = await newFleet(attachedMs);
        simulation.server("n3").renewReplicationId();
        await simulation.pass(laterMs);
        expect((await init(false)).states, `attached at ${attachedMs} ms, init ${laterMs} ms later`).toEqual(
          ALL,
        );
      }
  },
);

test("a wrong clock doesn't hold init up", async () => {
  const { simulation, init } = await newFleet();
  simulation.server("n3").stepClock(-5_000);
  const { states, tookMs } = await init();
  expect(states.slice(0, 2)).toEqual(["admitted", "admitted"]);
  expect(tookMs).toBeLessThan(400);
});

test("init ends although every declaration is late", async () => {
  const { simulation, init } = await newFleet();
  simulation.network.distanceMs.set("n3", 200);
  const { states, tookMs } = await init();
  expect(states.slice(0, 2)).toEqual(["admitted", "admitted"]);
  expect(tookMs).toBeLessThan(7_000);
});

test("close() ends the repeats", async () => {
  const { simulation, locker, init } = await newFleet();
  simulation.network.distanceMs.set("n3", 200);
  simulation.clock.at(simulation.clock.now() + 450, () => void locker.close());
  expect((await init()).tookMs).toBeLessThan(1_000);
});
