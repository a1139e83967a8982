/** What a locker says, and what a single try gets, while a node is about to vote. */
import { describe, expect, test } from "vitest";

import type { HoldfastEvent } from "../../../src/events.ts";
import { Simulation } from "../../../lab/sim/index.ts";
import { SimReplicaSet } from "../../../lab/sim/replica-set.ts";
import type { SimServer } from "../../../lab/sim/server.ts";
import { client, ROUND_TRIP_MS, world } from "../../scripted/support/sim-world.ts";

const STRICT = { restartGuard: "strict", ttlMs: 2_000, nodeTimeoutMs: 200 } as const;
const EXPIRES = { autoExtend: false };

describe("beside a quarantined node, a quorum depends on one that is reconnecting", () => {
  async function reconnecting() {
    const here = await world("a", STRICT, 3);
    const [{ simulation }, a] = [here, client(here, 0)];
    simulation.server("n1").flush();
    await simulation.run(a.locker.using("k", () => {}));
    await simulation.pass(500);
    a.disconnect("n3");
    await simulation.pass(1);
    expect(a.locker.nodes().map(({ state }) => state)).toEqual(["quarantined", "admitted", "unreachable"]);
    return { simulation, locker: a.locker };
  }

  test("ready() gives it the time of a vote", async () => {
    const { simulation, locker } = await reconnecting();
    await expect(simulation.run(locker.ready({ timeoutMs: 0 }))).resolves.toBeUndefined();
  });

  test("a single try waits for it", async () => {
    const { simulation, locker } = await reconnecting();
    expect((await simulation.run(locker.attempt("k"))).outcome).toBe("acquired");
  });
});

describe("M2: the Sentinels have named the same primary again while a locker was quiet", () => {
  async function namedAgain(isAnnounced: boolean) {
    const simulation = new Simulation({ seed: "named again", nodes: 2 });
    simulation.network.weather = { delayMsMin: 5, delayMsMax: 5, stormChance: 0, stormMs: 0 };
    const { sentinels } = new SimReplicaSet(simulation);
    const states: string[] = [];
    const observer = (event: HoldfastEvent) => {
      if (event.type === "node") states.push(event.state);
    };
    const options = { ...STRICT, mode: "single", knows: [SimReplicaSet.BY_SENTINEL] } as const;
    const { locker } = simulation.start("quiet", { ...options, observer });
    await simulation.run(locker.init());
    await simulation.pass(20_000);
    for (const sentinel of sentinels) {
      if (isAnnounced) sentinel.switchTo(simulation.server("n1"), 2);
      else sentinel.epoch = 2;
    }
    await simulation.run(simulation.start("other", options).locker.using("k", () => {}));
    await simulation.pass(1_000);
    states.length = 0;
    return { simulation, locker, states };
  }

  test.each([true, false])("its single try gets a lock (announced: %s)", async (isAnnounced) => {
    const { simulation, locker } = await namedAgain(isAnnounced);
    expect((await simulation.run(locker.attempt("k"))).outcome).toBe("acquired");
  });

  test("it reports no outage while it reads the new epoch", async () => {
    const { simulation, locker, states } = await namedAgain(true);
    await simulation.run(locker.using("k", () => {}));
    expect(states).toEqual([]);
  });
});

test("after a quiet time, a single try outlasts the fence that its own outdated time has raised", async () => {
  const here = await world("a", STRICT, 3);
  const [{ simulation }, { locker }] = [here, client(here, 0)];
  await simulation.pass(20_000);
  simulation.server("n1").stepClock(-520);
  simulation.server("n3").stepClock(-500);
  simulation.server("n2").resetConnections();
  simulation.server("n2").kill();
  // Its reply comes after the attempt is lost, so it gets a release.
  simulation.network.distanceMs.set("n3", 1);
  await simulation.pass(100);
  expect((await simulation.run(locker.attempt("k"))).outcome).toBe("acquired");
});

describe.each([1, 3])("under trust, with %i servers", (nodes) => {
  test.each<[string, (server: SimServer) => void]>([
    ["a flush", (server) => server.flush()],
    ["a reset of all connections", (server) => server.resetConnections()],
    ["both", (server) => (server.flush(), server.resetConnections())],
  ])(
    "after %s, a single try gets its lock at whichever step of the recovery it begins",
    { tags: "slow" },
    async (_, hit) => {
      const here = await world("a", { restartGuard: "trust", nodeTimeoutMs: 200 }, nodes);
      const [{ simulation }, { locker }] = [here, client(here, 0)];
      const failedAfterMs: number[] = [];
      for (let afterMs = 0; afterMs <= 5 * ROUND_TRIP_MS; afterMs += ROUND_TRIP_MS / 8) {
        await simulation.pass(3_000);
        await simulation.run(locker.using("k", () => {}));
        for (const server of simulation.servers) hit(server);
        const first = locker.attempt("first", EXPIRES);
        await simulation.pass(afterMs);
        const tries = await simulation.run(Promise.all([first, locker.attempt("second", EXPIRES)]));
        if (tries.some(({ outcome }) => outcome !== "acquired")) failedAfterMs.push(afterMs);
      }
      expect(failedAfterMs).toEqual([]);
    },
  );
});
