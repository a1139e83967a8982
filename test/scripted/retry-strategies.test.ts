/** Where no notification can come, the user's `retry` sets the delay between attempts (docs/usage.md). */
import { expect, test } from "vitest";

import { reasonOf, timed, world } from "./support/sim-world.ts";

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
