/** A call for several permits collects them one by one, then releases them and takes them again as one lease. */
import { expect, test } from "vitest";

import type { HoldfastEvent } from "../../src/index.ts";
import { client, endLock, world } from "./support/sim-world.ts";

test.each([{ permits: 2 }, { all: true }])(
  "a call with %j resolves at its grant, although the release of a collected slot waits for a paused server",
  async (wanted) => {
    const grantedAt = new Map<string, number>();
    const released: string[] = [];
    const observer = (event: HoldfastEvent) => {
      if (event.type === "released") released.push(...event.keys);
      if (event.type === "acquired") grantedAt.set(event.holder, here.now());
    };
    // No lease is extended within this script, which would copy it to every server.
    const here = await world("alice bob", { ttlMs: 60_000, observer }, 3);
    const { simulation } = here;
    const [alice, bob] = [client(here, 0), client(here, 1)];
    const [n2, n3] = [simulation.server("n2"), simulation.server("n3")];
    // `world` waits only for a quorum.
    await simulation.pass(1_000);
    const pool = bob.locker.semaphore("pool", { permits: 2 });
    const [permit, spare] = [await simulation.run(pool.acquire()), await simulation.run(pool.acquire())];
    const freeSlot = spare.key;
    await simulation.run(spare.release());
    await simulation.pass(10);
    released.length = 0;

    // Alice collects the free slot, and n3 loses it, so its release will need n2.
    const call = alice.locker.semaphore("pool", { permits: 2 }).acquire({ ...wanted, waitMs: 60_000 });
    await simulation.pass(2_000);
    endLock(n3, freeSlot);
    expect([n2.get(freeSlot), n3.get(freeSlot)]).toEqual([expect.stringMatching(/^alice/), undefined]);

    // n1 and n3 grant her the other slot, and then both.
    n2.pause();
    void permit.release();
    const lease = await simulation.run(call);
    expect(here.now()).toBe(grantedAt.get(lease.holder));
    expect(released).not.toContain(freeSlot);
    await simulation.pass(1_000);
    expect(released).toContain(freeSlot);
  },
);
