/** The `attempts` of the `acquired` event. */
import { expect, test } from "vitest";

import { Simulation } from "../../../lab/sim/index.ts";

test("a first grant and a handover count as one attempt, and each denial adds one", async () => {
  const simulation = new Simulation({ seed: 1, nodes: 1 });
  const counts: number[] = [];
  const { locker } = simulation.start("a", {
    mode: "single",
    notify: false,
    observer: (event) => {
      if (event.type === "acquired") counts.push(event.attempts);
    },
  });
  await simulation.run(locker.init());
  await simulation.run(Promise.all([1, 2].map(() => locker.using("k", () => {}))));
  await simulation.run(simulation.start("b", { mode: "single" }).locker.acquire("k", { ttlMs: 1_000 }));
  await simulation.run(locker.acquire("k", { retry: () => 600 }));
  expect(counts).toEqual([1, 1, 3]);
});
