/**
 * Q5, counted in decoded requests.
 *
 * @module-tag slow
 */
import { expect, test } from "vitest";

import { client, TTL_MS, world } from "../../scripted/support/sim-world.ts";

const KEYS = Array.from({ length: 1_600 }, (_, index) => `k${index}`);
/** C8: attempts run 256 at a time, so the second batch brings the waiters above 500. */
const ASKING = 2 * 256;

test.each([1, 3])(
  "with hundreds already waiting on %i nodes, new calls queue without an attempt",
  async (nodes) => {
    const here = await world("a b", {}, nodes);
    const { simulation, votes } = here;
    const [holder, waiter] = [client(here, 0).locker, client(here, 1).locker];
    const held = await simulation.run(
      Promise.all(KEYS.map((key) => holder.acquire(key, { autoExtend: true }))),
    );
    const served = Promise.all(KEYS.map((key) => waiter.acquire(key, { waitMs: 60 * TTL_MS })));
    await simulation.pass(2_000);
    // The first calls retry once, and again to join the queue when the client has subscribed.
    const refusals = votes.get("acquire held");
    expect(refusals).toBeLessThanOrEqual(3 * ASKING * nodes);
    await simulation.run(Promise.all([...held.map((lease) => lease.release()), served]));
    expect(votes.get("acquire held")).toBe(refusals);
  },
);
