/** A pause of the caller's own process says nothing about the servers. */
import { expect, test } from "vitest";

import { Simulation } from "../../lab/sim/index.ts";

test.each([6_000, 60_000])("a pause of %d ms during a reconnect only delays a single try", async (ms) => {
  const simulation = new Simulation({ seed: 1, nodes: 3 });
  const client = simulation.start("a", { ttlMs: 60_000 });
  await simulation.run(client.locker.init());
  await simulation.run(client.locker.acquire("own"));
  await simulation.pass(500);
  for (const { name } of simulation.servers) client.disconnect(name);
  const attempt = client.locker.attempt("k");
  await simulation.pass(5);
  client.process.stop(ms);
  expect((await simulation.run(attempt)).outcome).toBe("acquired");
});
