/** What happens to the plain locks of holdfast/redlock, on simulated servers. */
import { expect, test } from "vitest";

import { controlOf } from "../../../src/lease/lease-control.ts";
import { Site } from "../../scripted/support/site.ts";

test.each([
  { mode: "single", size: 1 },
  { mode: "quorum", size: 3 },
] as const)(
  "in $mode mode, a long lock is confirmed until its end for a holder that can't be told",
  { tags: ["slow"] },
  async ({ mode, size }) => {
    const site = new Site(size, { mode });
    const lease = await site.take(await site.open("alice"), { ttlMs: 600_000 });
    // As holdfast/redlock does for a plain lock. The next confirmations set the signal's timer by it.
    Object.assign(controlOf(lease).terms.call, { cannotBeTold: true });
    await site.simulation.pass(520_000);
    for (const server of site.servers) server.kill();
    await site.watch(200);
    for (const server of site.servers) server.start("nothing");
    void site.ask(site.start("bob"));
    await site.simulation.pass(28_000);
    expect([lease.isHeld(), site.leases.length]).toEqual([true, 1]);
  },
);
