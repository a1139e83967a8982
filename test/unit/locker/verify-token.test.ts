/** `locker.verify` needs a quorum for both `held` and `gone`. */
import { expect, test } from "vitest";

import { client, TTL_MS, world } from "../../scripted/support/sim-world.ts";

test("verify() reports 'held' or 'gone' only with a quorum, and 'unknown' otherwise", async () => {
  const here = await world("a", {}, 3);
  const { simulation } = here;
  const resource = simulation.start("resource", { ttlMs: TTL_MS, readOnly: true });
  const lease = await simulation.run(client(here, 0).locker.acquire("k", { autoExtend: true }));
  const ask = () => simulation.run(resource.locker.verify(lease));
  expect(await ask()).toBe("held");

  for (const { name } of simulation.servers.slice(1)) simulation.network.cut("resource", name);
  expect(await ask()).toBe("unknown");
  simulation.network.healAll();
  await simulation.run(resource.locker.ready());

  client(here, 0).crash();
  for (const server of simulation.servers.slice(1)) {
    server.kill();
    server.start("nothing");
  }
  await simulation.pass(100);
  // One node still has the lock, too few to extend it.
  expect(simulation.servers[0]?.get("k")).toBe(lease.holder);
  expect(await ask()).toBe("gone");
});
