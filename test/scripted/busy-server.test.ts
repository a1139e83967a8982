/** An overloaded server replies late, but must not be treated as dead. */
import { expect, test } from "vitest";

import { CALM } from "../../lab/sim/network.ts";

import { client, NODE_TIMEOUT_MS, TTL_MS, world } from "./support/sim-world.ts";
import { slowDown } from "./support/traffic.ts";

test(
  "a lease survives an overloaded server whose replies exceed the node timeout",
  { tags: ["slow"] },
  async () => {
    const here = await world("a b", { clockWindowMs: 0 }, 1);
    const [a, b] = [client(here, 0).locker, client(here, 1).locker];
    const lease = await here.simulation.run(a.acquire("k", { autoExtend: true }));
    // Answers take several node timeouts.
    slowDown(here.simulation.servers, 5, /^(k|other\d+)$/);
    const end = here.now() + 5 * TTL_MS;
    const others = Array.from({ length: 30 }, async (_, index) => {
      while (here.now() < end)
        await b.acquire(`other${index}`, { waitMs: 0 }).then(
          (each) => each.release(),
          () => {},
        );
    });
    await here.simulation.pass(5 * TTL_MS);
    expect(lease.signal.aborted).toBe(false);
    await here.simulation.run(Promise.all(others));
    await here.simulation.run(lease.release());
  },
);

test.each([1, 3])(
  "acquire succeeds on its second attempt if all %i servers reply later than the node timeout",
  async (nodes) => {
    const here = await world("a", {}, nodes);
    const { locker } = client(here, 0);
    // A reply to a request from the admission would show the servers as busy, and the first attempt would wait for them.
    await here.simulation.pass(NODE_TIMEOUT_MS);
    here.simulation.network.weather = {
      ...CALM,
      delayMsMin: 0.8 * NODE_TIMEOUT_MS,
      delayMsMax: NODE_TIMEOUT_MS,
    };
    const lease = await here.simulation.run(locker.acquire("k", { waitMs: 5 * TTL_MS }));
    expect(here.traffic.grants("k").length).toBe(2 * nodes);
    await here.simulation.run(lease.release());
  },
);
