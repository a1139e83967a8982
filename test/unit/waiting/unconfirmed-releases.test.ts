/** `awaitRelease: false` in simulated time: its round trips, and that it starves no waiter. */
import { describe, expect, test } from "vitest";

import { sleep } from "../../../src/clock/latch.ts";
import type { Locker } from "../../../src/index.ts";
import { Simulation } from "../../../lab/sim/index.ts";

const ROUND_TRIP_MS = 20;

async function setUp(nodes: number) {
  const simulation = new Simulation({ seed: "unconfirmed releases", nodes });
  const oneWayMs = ROUND_TRIP_MS / 2;
  simulation.network.weather = { delayMsMin: oneWayMs, delayMsMax: oneWayMs, stormChance: 0, stormMs: 0 };
  const start = async (name: string, awaitRelease: boolean): Promise<Locker> => {
    const mode = nodes === 1 ? "single" : "quorum";
    const { locker } = simulation.start(name, { mode, awaitRelease, waitMs: 60_000 });
    await simulation.run(locker.init());
    await simulation.run(locker.ready());
    return locker;
  };
  return { simulation, clock: simulation.clock, start };
}

type Use = (locker: Locker, body: () => unknown) => Promise<unknown>;

const USES: readonly (readonly [string, Use])[] = [
  ["one key", (locker, body) => locker.using("a", body)],
  ["several keys", (locker, body) => locker.using(["a", "b"], body)],
  ["a semaphore", (locker, body) => locker.semaphore("a", { permits: 1 }).using(body)],
];

describe.each([1, 3])("on %i nodes", (nodes) => {
  describe.each(USES)("with %s", (_, use) => {
    test.each([
      { awaitRelease: true, roundTrips: 2 },
      { awaitRelease: false, roundTrips: 1 },
    ])("each using in a loop takes $roundTrips round trips with awaitRelease $awaitRelease", async (each) => {
      const { simulation, clock, start } = await setUp(nodes);
      const locker = await start("looping", each.awaitRelease);
      const loop = async (): Promise<number> => {
        await use(locker, () => {});
        const began = clock.now();
        for (let turn = 0; turn < 10; turn++) await use(locker, () => {});
        return (clock.now() - began) / 10;
      };

      const tookMs = await simulation.run(loop());

      expect(Math.floor(tookMs / ROUND_TRIP_MS + 0.01)).toBe(each.roundTrips);
    });

    test.each([1, 2])("%i loops in one process do not starve another process", async (loops) => {
      const { simulation, clock, start } = await setUp(nodes);
      const [looping, waiting] = [await start("looping", false), await start("waiting", true)];
      const state = { turns: 0, isServed: false };
      const loop = async (): Promise<void> => {
        while (!state.isServed && state.turns < 50)
          await use(looping, () => (state.turns++, sleep(clock, 200)));
      };
      const wait = async (): Promise<number> => {
        await sleep(clock, 100);
        await use(waiting, () => (state.isServed = true));
        return state.turns;
      };

      const all = Promise.all([wait(), ...Array.from({ length: loops }, loop)]);
      const [turnsBefore] = await simulation.run(all);

      expect(turnsBefore).toBeLessThanOrEqual(3);
    });
  });

  test("using waits for the extension that holdAtLeastMs needs", async () => {
    const { simulation, clock, start } = await setUp(nodes);
    const { locker } = simulation.start("keeping", {
      mode: nodes === 1 ? "single" : "quorum",
      awaitRelease: false,
      maxTtlMs: 60_000,
    });
    const other = await start("other", true);
    await simulation.run(locker.init());

    const workEndedAt = await simulation.run(locker.using("a", { holdAtLeastMs: 30_000 }, () => clock.now()));

    expect(clock.now() - workEndedAt).toBeGreaterThanOrEqual(ROUND_TRIP_MS);
    expect(await simulation.run(other.tryAcquire("a"))).toBeUndefined();
  });
});
