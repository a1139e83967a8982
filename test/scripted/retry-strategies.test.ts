/** Where no notification can come, the user's `retry` sets the delay between attempts (docs/usage.md). */
import { expect, test } from "vitest";

import { client, reasonOf, timed, world } from "./support/sim-world.ts";

/** The holder is another library, which sends no notifications. */
async function waitWith(notify: boolean) {
  const simWorld = await world("other", {}, 3);
  const { simulation } = simWorld;
  for (const server of simulation.servers) server.setIfAbsent("k", "a stranger", 60_000);
  const { locker } = simulation.start("waiter", { ttlMs: 2_000, notify });
  await simulation.run(locker.ready());
  return timed(simWorld, reasonOf(locker.acquire("k", { waitMs: 10_000, retry: [10, 20, 50] })));
}

test.each([false, true])(
  "with notify: %s, a call gives up after the last delay of its strategy",
  async (notify) => {
    const { value, tookMs } = await waitWith(notify);
    expect(value).toMatchObject({ code: "ACQUIRE_TIMEOUT" });
    expect(tookMs).toBeLessThan(200);
  },
);

async function behindStranger(heldMs: number, options: Parameters<typeof world>[1]) {
  const here = await world("a", options, 3);
  for (const server of here.simulation.servers) server.setIfAbsent("k", "a stranger", heldMs);
  return { here, locker: client(here, 0).locker };
}

test("calls with a strategy that counts its own retries keep their order, and only the first asks", async () => {
  const { here, locker } = await behindStranger(1_000, { notify: false, retry: { retryCount: -1 } });
  const served: number[] = [];
  const calls = Promise.all([0, 1, 2, 3, 4, 5].map((index) => locker.using("k", () => served.push(index))));
  await here.simulation.pass(900);
  // Each delay is at least 100 ms.
  expect(here.traffic.asks("k").length).toBeLessThanOrEqual(3 * 10);
  await here.simulation.run(calls);
  expect(served).toEqual([0, 1, 2, 3, 4, 5]);
});

test.each([false, true])(
  "with notify: %s, a call rechecks for one that comes during its long delay",
  async (notify) => {
    const { here, locker } = await behindStranger(4_000, { notify });
    const first = locker.using("k", { retry: [30_000], waitMs: 60_000 }, () => here.now());
    await here.simulation.pass(100);
    here.traffic.clear();
    await here.simulation.pass(2_000);
    expect(here.traffic.asks("k")).toEqual([]);
    const { value, tookMs } = await timed(
      here,
      locker.using("k", () => here.now()),
    );
    expect(tookMs).toBeLessThan(1_900 + 550);
    expect(await here.simulation.run(first)).toBeLessThan(value);
  },
);
