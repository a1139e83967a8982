/**
 * Many lockers ask for one key at the same moment.
 *
 * @module-tag slow
 */
import { expect, test } from "vitest";

import { TTL_MS, world, type World } from "./support/sim-world.ts";
import { slowDown } from "./support/traffic.ts";

/** Lockers connected to three servers on which each request takes time. */
async function crowd(lockers: number): Promise<World> {
  const names = Array.from({ length: lockers }, (_, index) => `c${index}`);
  const here = await world(names.join(" "), {}, 3);
  await here.simulation.pass(3_000);
  here.simulation.network.weather = { delayMsMin: 0.1, delayMsMax: 0.4, stormChance: 0, stormMs: 0 };
  slowDown(here.simulation.servers, 0.1, /^k$/);
  return here;
}

/** How long it takes until each has had the key. */
async function turns(here: World): Promise<number> {
  const began = here.now();
  const all = here.clients.map(async ({ locker }) => {
    const lease = await locker.acquire("k", { waitMs: 10_000 });
    await lease.release();
  });
  await here.simulation.run(Promise.all(all), 20_000);
  return here.now() - began;
}

test("400 contenders for one key all get it quickly, with a bounded number of refusals", async () => {
  const here = await crowd(400);
  // Takes 0.5 s and 4,000 refusals. If the losers at the probed node did not back off: 3 s and 40,000.
  expect(await turns(here)).toBeLessThan(1_500);
  expect(here.traffic.asks("k").length - here.traffic.grants("k").length).toBeLessThan(10_000);
});

test.each([0, 1, 2])(
  "a dead client's leftover lock on server %i alone doesn't delay contenders",
  async (index) => {
    const here = await crowd(30);
    const dead = here.simulation.start("dead", { ttlMs: TTL_MS });
    const { holder } = await here.simulation.run(dead.locker.acquire("its own"));
    dead.crash();
    expect(here.simulation.servers[index]?.setIfAbsent("k", holder, 60_000)).toBe(true);
    expect(await turns(here)).toBeLessThan(400);
  },
);
