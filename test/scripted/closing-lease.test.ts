/**
 * Close() ends the locker's timers, so no call of a lease may depend on one.
 *
 * @module-tag slow
 */
import { expect, test } from "vitest";

import { extent } from "../harness/extent.ts";
import { fleets, leaseOn, NODE_TIMEOUT_MS, WINDOW_MS } from "./support/fleet-states.ts";

const CALLS = ["extend", "refresh", "verify", "downgrade"] as const;
/** Before a late request arrives, after it has, and after the first timeout. */
const MOMENTS_MS = [WINDOW_MS / 2, 2.5 * WINDOW_MS, NODE_TIMEOUT_MS + WINDOW_MS / 2];

const ALL_FLEETS = fleets(3).map((fleet) => fleet.join(" "));

test.each(extent(["g m f", "g f f", "g* m~ M"], ALL_FLEETS))(
  "every call of a lease on the servers %s has settled after close()",
  async (servers) => {
    for (const call of CALLS)
      for (const afterMs of MOMENTS_MS)
        for (const isReleased of [true, false]) {
          const { sim, locker, lease } = await leaseOn(servers.split(" "));
          let isSettled = false;
          void Promise.allSettled([lease[call]()]).then(() => (isSettled = true));
          await sim.pass(afterMs);
          if (isReleased) void lease.release();
          await sim.run(locker.close(isReleased ? {} : { withinMs: 0 }));
          await sim.pass(1);
          expect.soft(isSettled, JSON.stringify({ call, afterMs, isReleased })).toBe(true);
        }
  },
);
