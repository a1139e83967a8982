/** A server that calls can do without is reported as soon as its silent connection is dropped. */
import { expect, test } from "vitest";

import { Simulation } from "../../lab/sim/index.ts";

test("nodes() and the event report one hung server of three after 1 s", async () => {
  const simulation = new Simulation({ seed: 1, nodes: 3 });
  const states: string[] = [];
  const { locker } = simulation.start("a", {
    observer: (event) => {
      if (event.type === "node") states.push(event.state);
    },
  });
  await simulation.run(locker.init());
  await simulation.pass(3_000);
  states.length = 0;
  simulation.server("n3").pause();
  await simulation.run(locker.acquire("k"));
  await simulation.pass(1_050);
  expect(states).toEqual(["unreachable"]);
  expect(locker.nodes().map(({ state }) => state)).toEqual(["admitted", "admitted", "unreachable"]);
});
