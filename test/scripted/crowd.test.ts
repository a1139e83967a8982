/**
 * Many lockers ask for one key at the same moment.
 *
 * @module-tag slow
 */
import { expect, test } from "vitest";

import { world, type World } from "../unit/support/sim-world.ts";

/** Lockers connected to three servers on which each request takes time. */
async function crowd(lockers: number): Promise<World> {
  const names = Array.from({ length: lockers }, (_, index) => `c${index}`);
  const here = await world(names.join(" "), {}, 3);
  await here.simulation.pass(3_000);
  here.simulation.network.weather = { delayMsMin: 0.1, delayMsMax: 0.4, stormChance: 0, stormMs: 0 };
  for (const server of here.simulation.servers) server.requestMs = 0.1;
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

test("400 contenders for one key all get it quickly, with a bounded number of refusals (C7)", async () => {
  const here = await crowd(400);
  // Takes 0.5 s and 4,000 refusals. If the losers at the probed node did not back off: 3 s and 40,000.
  expect(await turns(here)).toBeLessThan(1_500);
  expect(here.votes.get("acquire held")).toBeLessThan(10_000);
});

test.each([0, 1, 2])(
  "a dead client's leftover lock on server %i alone doesn't delay contenders",
  async (index) => {
    const here = await crowd(30);
    expect(here.simulation.servers[index]?.setIfAbsent("k", "dead#1.unique", 60_000)).toBe(true);
    expect(await turns(here)).toBeLessThan(400);
  },
);
