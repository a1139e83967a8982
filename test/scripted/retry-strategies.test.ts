/** Where no notification can come, the user's `retry` sets the delay between attempts (docs/usage.md). */
import { expect, test } from "vitest";

import { client, reasonOf, timed, world } from "../unit/support/sim-world.ts";

/** The holder sends no notifications, like another library. */
async function waitWith(notify: boolean) {
  const simWorld = await world("holder", { notify: false }, 3);
  const { simulation } = simWorld;
  await simulation.run(client(simWorld, 0).locker.acquire("k", { autoExtend: true }));
  const { locker } = simulation.start("waiter", { ttlMs: 2_000, notify });
  await simulation.run(locker.ready());
  return timed(simWorld, reasonOf(locker.acquire("k", { waitMs: 10_000, retry: [10, 20, 50] })));
}

test("a call without notifications gives up after the last delay of its strategy", async () => {
  const { value, tookMs } = await waitWith(false);
  expect(value).toMatchObject({ code: "ACQUIRE_TIMEOUT" });
  expect(tookMs).toBeLessThan(200);
});

// The waiter takes the missing place in the queue for a full queue, and polls until `waitMs`.
test.fails("known fault: so should a call whose holder sends none", async () => {
  expect((await waitWith(true)).tookMs).toBeLessThan(200);
});
