/** A lock lasts for `holdAtLeastMs` even if most of its nodes lose their data one after another. */
import { expect, test } from "vitest";

import { Simulation } from "../../lab/sim/index.ts";

const LONGEST_MS = 10_000;

test("holdAtLeastMs is honoured even if three of five nodes lose their data within 2.5 s", async () => {
  const simulation = new Simulation({ seed: "kept", nodes: 5 });
  const [holder, other] = ["holder", "other"].map((name) =>
    simulation.start(name, { ttlMs: 2_000, maxTtlMs: LONGEST_MS }),
  ) as [ReturnType<typeof simulation.start>, ReturnType<typeof simulation.start>];
  await simulation.run(holder.locker.init());
  await simulation.run(Promise.all([holder, other].map(({ locker }) => locker.ready())));
  const loseData = (name: string) => {
    simulation.server(name).kill();
    simulation.server(name).start("nothing");
  };
  loseData("n1");
  loseData("n2");
  await simulation.pass(2_000);
  const lease = await simulation.run(holder.locker.acquire("job", { holdAtLeastMs: LONGEST_MS }));
  const began = simulation.clock.now();
  loseData("n3");
  await simulation.run(lease.release());
  await simulation.run(other.locker.acquire("job", { waitMs: 60_000 }));
  expect(simulation.clock.now() - began).toBeGreaterThanOrEqual(LONGEST_MS - 1);
});
