/**
 * W2: clients at uneven distances take turns, in simulated time.
 *
 * @module-tag slow
 */
import { describe, expect, test } from "vitest";

import { overtakenCalls, stalledCalls, starvedCalls, type TimedCall } from "../../lab/history/overtaking.ts";
import { type Client, Simulation } from "../../lab/sim/simulation.ts";
import { runTurns } from "../../lab/sim/turns.ts";
import { testTurns } from "./support/turns.ts";

describe("no waiter starves", () => {
  testTurns({ runTurns, starvedCalls: overtakenCalls });
});

describe("W2: a waiter that can't take its turn", () => {
  /** The pauses of more than 50 ms between the turns of a near client, while another waits at this distance. */
  async function pausesBeside(roundTripMs: number, onClaimed: (far: Client) => void): Promise<number[]> {
    const simulation = new Simulation({ seed: 1, nodes: 3 });
    const start = (name: string) => simulation.start(name, { restartGuard: "trust", nodeTimeoutMs: 500 });
    simulation.network.distanceMs.set("far", roundTripMs / 2);
    const [near, far] = [start("near"), start("far")];
    await simulation.run(Promise.allSettled([near.locker.ready(), far.locker.ready()]));
    let lease = await simulation.run(near.locker.acquire("a"));
    far.locker.acquire("a").catch(() => {});
    await simulation.pass(2_000);
    // By now it has claimed its turn.
    onClaimed(far);
    await simulation.pass(roundTripMs);
    const pauses = [];
    for (const until = simulation.clock.now() + 5_000; simulation.clock.now() < until;) {
      const releasedAt = simulation.clock.now();
      lease = await simulation.run(lease.release().then(() => near.locker.acquire("a")));
      pauses.push(simulation.clock.now() - releasedAt);
      await simulation.pass(20);
    }
    return pauses.filter((ms) => ms > 50);
  }

  test("delays no client if it has given up", async () => {
    expect(await pausesBeside(80, (far) => void far.locker.close())).toEqual([]);
  });

  test("delays the others once, by about three of its round trips, if it hangs", async () => {
    const pauses = await pausesBeside(80, (far) => far.process.stop(60_000));
    expect(pauses).toHaveLength(1);
    expect(pauses[0]).toBeLessThan(280);
  });
});

describe("the judge", () => {
  const call = (client: string, began: number, ended: number, more: Partial<TimedCall> = {}): TimedCall => {
    const terms = { keys: ["a"], isReader: false, roundTripMs: 1, permits: 0, continuesTurn: false };
    return { ...terms, client, began, ended, isGranted: true, isCovered: client === "waits", ...more };
  };
  const waits = call("waits", 0, 500);
  const later = (count: number, more = {}) =>
    Array.from({ length: count }, (_, turn) => call("other", 100 + 10 * turn, 101 + 10 * turn, more));

  const bursts = (count: number) => [
    ...later(count),
    ...later(count).map((each) => ({ ...each, ended: each.ended + 0.5 })),
  ];

  test.each<[string, TimedCall[], number[]]>([
    ["four later calls in a row", later(4), [4]],
    ["three", later(3), []],
    ["two calls in each of four round trips", bursts(4), [8]],
    ["two in each of three", bursts(3), []],
    ["an earlier call in between", [...later(4), call("earlier", 0, 115)], []],
    ["five behind a call for several keys", [...later(5), call("both", -1, 400, { keys: ["a", "b"] })], []],
    ["six behind it", [...later(6), call("both", -1, 400, { keys: ["a", "b"] })], [6]],
    [
      "four within three round trips of a call ahead",
      [...later(4), call("far", -1, 400, { roundTripMs: 10 })],
      [],
    ],
    ["four that take longer", [...later(4), call("far", -1, 400, { roundTripMs: 9 })], [4]],
    ["four after that call has had its turn", [...later(4), call("far", -1, 90, { roundTripMs: 10 })], [4]],
    ["four in the key's open time", later(4, { isInOpenTime: true }), []],
    ["four around an open time", [...later(4), call("other", 115, 116, { isInOpenTime: true })], [4]],
    ["handovers", later(4, { continuesTurn: true }), []],
    ["another key", later(4, { keys: ["b"] }), []],
  ])("counts overtaking: %s", (_, others, turns) => {
    expect(starvedCalls([waits, ...others]).map((each) => each.turns)).toEqual(turns);
  });

  test("finds a call that later ones overtake for seconds", () => {
    const during = (ms: number) => [call("waits", 0, ms + 101), ...later(ms / 10)];
    expect([overtakenCalls(during(1_000)).length, overtakenCalls(during(3_000)).length]).toEqual([0, 1]);
  });

  test("finds a wanted key that no call gets", () => {
    const long = call("waits", 0, 1_000);
    expect([stalledCalls([long], 0), stalledCalls([long, call("other", 0, 500)], 0)]).toEqual([[long], []]);
  });
});
