/** An idle client takes the repairs of two servers' clocks for a rate, and advances its own clock in the middle of a single try. */
import { expect, test } from "vitest";

import type { HoldfastEvent } from "../../src/index.ts";
import { client, TTL_MS, world } from "./support/sim-world.ts";

const STEP_MS = 1.5 * TTL_MS;
/** An idle locker makes its last two check-ups after about 5 s and 9 s. */
const BETWEEN_CHECKUPS_MS = 7_000;

// The first attempt is granted, but the advance has used up its validity. A fast clock also leaves a fence ahead of the servers' time.
test.each([1, 1.001])(
  "with a clock rate of %d, it gets a free key by repeating its attempt",
  async (clockRate) => {
    const events: HoldfastEvent[] = [];
    const here = await world("alice", { clockRate, observer: (event) => void events.push(event) }, 3);
    const { simulation } = here;
    const [n1, n2] = [simulation.server("n1"), simulation.server("n2")];

    // One clock at a time is behind. Alice sees the repair of n1 at her last check-up, and misses that of n2.
    n1.stepClock(-STEP_MS);
    await simulation.pass(BETWEEN_CHECKUPS_MS);
    n1.setClockRight();
    n2.stepClock(-STEP_MS);
    await simulation.pass(20_000);
    n2.setClockRight();

    // n2 replies first, while the last measurement of n1 still shows its step.
    for (const name of ["n1", "n3"]) simulation.network.distanceMs.set(name, 0.1);
    events.length = 0;
    const lease = await simulation.run(client(here, 0).locker.acquire("k", { waitMs: 0 }));

    expect(lease.isHeld()).toBe(true);
    expect(events.filter(({ type }) => type === "clock-rate" || type === "acquired")).toMatchObject([
      { type: "clock-rate" },
      { type: "acquired", attempts: 2 },
    ]);
  },
);
