/** A quiet locker whose primary is replaced (G14): the production code on a virtual clock. */
import { describe, expect, test } from "vitest";

import { Simulation, type SimLockerOptions } from "../../../src/lab/sim/index.ts";
import { SimReplicaSet } from "../../../src/lab/sim/replica-set.ts";

const UNTIL_QUIET_MS = 15_000;

function threeServers(): Simulation {
  const simulation = new Simulation({ seed: "quiet", nodes: 3 });
  simulation.network.weather = { delayMsMin: 5, delayMsMax: 5, stormChance: 0, stormMs: 0 };
  return simulation;
}

async function quietLocker(simulation: Simulation, options: SimLockerOptions) {
  const { locker } = simulation.start("idle", { nodeTimeoutMs: 100, ...options });
  await simulation.run(locker.init());
  await simulation.run(locker.using("k", () => {}));
  await simulation.pass(UNTIL_QUIET_MS);
  return locker;
}

describe("G14: after the primary behind an address was demoted during a quiet time", () => {
  async function demoted() {
    const simulation = threeServers();
    const set = new SimReplicaSet(simulation);
    const locker = await quietLocker(simulation, { mode: "single", knows: [SimReplicaSet.BY_ADDRESS] });
    const promoted = simulation.server("n2");
    promoted.promote();
    simulation.server("n1").demote(promoted);
    return { simulation, set, locker, promoted };
  }

  test("a single attempt gets its lock from the new primary", async () => {
    const { simulation, set, locker, promoted } = await demoted();
    set.addressed = promoted;
    const { holder } = await simulation.run(locker.acquire("k", { waitMs: 0 }));
    expect(promoted.holderOf("k")).toBe(holder);
  });

  test("a read gets its reply from the new primary", async () => {
    const { simulation, set, locker, promoted } = await demoted();
    set.addressed = promoted;
    const { nodes } = await simulation.run(locker.inspect("k"));
    expect(nodes.map(({ state }) => state)).toEqual(["admitted"]);
  });

  test.each(["the demoted server", "a dead server"])(
    "a single attempt fails after one new connection if the address leads to %s",
    async (target) => {
      const { simulation, set, locker, promoted } = await demoted();
      if (target === "a dead server") {
        promoted.kill();
        set.addressed = promoted;
      }
      const began = simulation.clock.now();
      expect((await simulation.run(locker.attempt("k"))).outcome).toBe("unknown");
      expect(simulation.clock.now() - began).toBeLessThan(250);
    },
  );
});
