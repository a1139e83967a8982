/**
 * L8, Q9: clients at uneven distances take turns, in simulated time.
 *
 * @module-tag slow
 */
import { describe, expect, test } from "vitest";

import { stalledCalls, starvedCalls, type TimedCall } from "../../lab/history/overtaking.ts";
import { type Client, Simulation } from "../../lab/sim/simulation.ts";
import { CONTESTS, HOLD_MS_MAX, type Rival, runTurns, turnsPlanOf } from "../../lab/sim/turns.ts";
import { extent } from "../harness/extent.ts";
import { SEED } from "../harness/seed.ts";

function rival(roundTripsMs: readonly number[], more: Partial<Rival> = {}): Rival {
  return {
    roundTripsMs,
    holdMs: 20,
    pauseMs: 0,
    loops: 1,
    keys: ["a"],
    isReader: false,
    polls: false,
    ...more,
  };
}

function run(rivals: readonly Rival[], permits = 0, durationMs = 4_000): Promise<TimedCall[]> {
  return runTurns({ seed: "1", servers: rivals[0]?.roundTripsMs.length ?? 1, permits, rivals, durationMs });
}

const broken = (calls: readonly TimedCall[]) => [...starvedCalls(calls), ...stalledCalls(calls, HOLD_MS_MAX)];
const turnsOf = (calls: readonly TimedCall[], name: string) =>
  calls.filter(({ client, isGranted }) => isGranted && client === name).length;

describe("L8: no waiter starves", () => {
  test.each(CONTESTS)("at random distances: %s", async (contest) => {
    for (let index = 0; index < extent(1, 4); index++) {
      const plan = turnsPlanOf(`${SEED}-${index}`, contest);
      expect(broken(await runTurns(plan)), JSON.stringify(plan)).toEqual([]);
    }
  });

  test("a near client that loses two races against a nearer one stays within the bound", async () => {
    expect(broken(await runTurns(turnsPlanOf("777-17", "several keys")))).toEqual([]);
  });

  test("a distant client that loses races for two permits stays within the bound", async () => {
    expect(broken(await runTurns(turnsPlanOf("433767102-3", "semaphore")))).toEqual([]);
  });

  test("a near client whose probe meets a distant one's reservation stays within the bound", async () => {
    expect(broken(await runTurns(turnsPlanOf("91-462", "exclusive")))).toEqual([]);
  });

  test("a near client stays within the bound if three short holds fit into one race that it loses", async () => {
    expect(broken(await runTurns(turnsPlanOf("92-366", "exclusive")))).toEqual([]);
  });

  test("a client behind two calls for several keys stays within the bound", async () => {
    expect(broken(await runTurns(turnsPlanOf("6304-0", "several keys")))).toEqual([]);
  });

  test("a client stays within the bound if each of its races needs a second proposal", async () => {
    expect(broken(await runTurns(turnsPlanOf("n7", "exclusive")))).toEqual([]);
  });

  const [near, far] = [
    [0, 0, 80],
    [80, 80, 0],
  ];
  test.each<[string, Rival[], number?]>([
    ["beside two busy clients", [rival(far), rival(near), rival(near)]],
    ["on one server", [rival([80]), rival([0]), rival([0])]],
    ["beside a client that hands the lock over", [rival(far), rival(near, { loops: 3 })]],
    [
      "if the key is mostly free, and its proposal always too old",
      [rival([80]), rival([0], { holdMs: 0, pauseMs: 20 })],
    ],
    [
      "beside single tries that are near every server",
      [rival([200, 30, 200]), rival([1, 1, 1], { polls: true, loops: 3 })],
    ],
    ["as a reader", [rival(far, { isReader: true }), rival(near), rival(near, { isReader: true })]],
    ["for a permit", [rival(far), rival(near), rival(near), rival(near)], 2],
    [
      "for two busy keys",
      [rival(far, { keys: ["a", "b"] }), rival(near), rival(near, { keys: ["b"], holdMs: 33 })],
    ],
  ])("a distant client gets its turns %s", async (_, rivals, permits) => {
    const calls = await run(rivals, permits);
    expect(broken(calls)).toEqual([]);
    expect(turnsOf(calls, "p1")).toBeGreaterThanOrEqual(3);
  });

  test.each([
    [[30, 30, 0], 5],
    [[30, 30, 30], 0],
  ])("a client at %j ms gets a busy permit while the one that it claims stays held", async (ms, pauseMs) => {
    const others = [rival([0, 0, 0], { holdMs: 1, pauseMs }), rival([0, 0, 0], { holdMs: 3_000 })];
    expect(starvedCalls(await run([rival(ms, { holdMs: 5, pauseMs: 5 }), ...others], 2))).toEqual([]);
  });

  test("three regions, each near a server of its own, get equal shares", async () => {
    const calls = await run([rival([0, 60, 90]), rival([60, 0, 120]), rival([90, 120, 0])]);
    const turns = ["p1", "p2", "p3"].map((name) => turnsOf(calls, name));
    expect(Math.min(...turns)).toBeGreaterThanOrEqual(Math.max(5, Math.max(...turns) - 2));
  });

  test("a waiter for a permit doesn't idle all slots", async () => {
    const rivals = Array.from({ length: 8 }, () => rival([10], { holdMs: 10 }));
    // A turn takes 30 ms, so three slots allow 200.
    expect((await run(rivals, 3, 2_000)).length).toBeGreaterThan(160);
  });
});

describe("Q9: a waiter that can't take its turn", () => {
  /** The pauses of more than 50 ms between the turns of a near client, while another waits at this distance. */
  async function pausesBeside(roundTripMs: number, onClaimed?: (far: Client) => void): Promise<number[]> {
    const simulation = new Simulation({ seed: 1, nodes: 3 });
    const start = (name: string) => simulation.start(name, { restartGuard: "trust", nodeTimeoutMs: 500 });
    // From the start: a client that has been near makes up for a new delay at first (C2).
    simulation.network.distanceMs.set("far", roundTripMs / 2);
    const [near, far] = [start("near"), start("far")];
    await simulation.run(Promise.allSettled([near.locker.ready(), far.locker.ready()]));
    let lease = await simulation.run(near.locker.acquire("a"));
    far.locker.acquire("a").catch(() => {});
    await simulation.pass(2_000);
    if (onClaimed !== undefined) {
      // It loses two races, and so claims its turn.
      for (let race = 0; race < 2; race++) {
        lease = await simulation.run(lease.release().then(() => near.locker.acquire("a")));
        await simulation.pass(1_000);
      }
      onClaimed(far);
    }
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

  test("idles the key for a small part of the time if it is too far for any grant (N8)", async () => {
    const pauses = await pausesBeside(300);
    expect(pauses.reduce((sum, ms) => sum + ms, 0)).toBeLessThan(1_800);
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

  test("finds a wanted key that no call gets", () => {
    const long = call("waits", 0, 1_000);
    expect([stalledCalls([long], 0), stalledCalls([long, call("other", 0, 500)], 0)]).toEqual([[long], []]);
  });
});
