/** The tests that no waiter starves, for any judge: clients at uneven distances take turns. */
import { expect, test } from "vitest";

import { stalledCalls, type TimedCall } from "../../../lab/history/overtaking.ts";
import { CONTESTS, HOLD_MS_MAX, type Rival, type TurnsPlan, turnsPlanOf } from "../../../lab/sim/turns.ts";
import { extent } from "../../harness/extent.ts";
import { SEED } from "../../harness/seed.ts";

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

function planOf(rivals: readonly Rival[], permits = 0, durationMs = 4_000): TurnsPlan {
  return { seed: "1", servers: rivals[0]?.roundTripsMs.length ?? 1, permits, rivals, durationMs };
}

const turnsOf = (calls: readonly TimedCall[], name: string) =>
  calls.filter(({ client, isGranted }) => isGranted && client === name).length;

export interface Judge {
  readonly runTurns: (plan: TurnsPlan) => Promise<TimedCall[]>;
  /** The calls that waited for too long while others had turns. */
  readonly starvedCalls: (calls: readonly TimedCall[]) => readonly unknown[];
}

export function testTurns({ runTurns, starvedCalls }: Judge): void {
  const run = (...terms: Parameters<typeof planOf>) => runTurns(planOf(...terms));
  const broken = (calls: readonly TimedCall[]) => [
    ...starvedCalls(calls),
    ...stalledCalls(calls, HOLD_MS_MAX),
  ];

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

  const regions = [rival([0, 60, 90]), rival([60, 0, 120]), rival([90, 120, 0])];

  test("a region whose votes keep splitting takes the key when it is told", async () => {
    for (let seed = 1; seed <= 5; seed++) {
      const calls = await runTurns({ ...planOf(regions), seed: String(seed) });
      // A turn takes about 150 ms. A waiter that sleeps through its reservations waits for seconds.
      expect(Math.max(...calls.map(({ began, ended }) => ended - began))).toBeLessThan(1_000);
    }
  });

  test("three regions, each near a server of its own, get equal shares", async () => {
    const calls = await run(regions);
    const turns = ["p1", "p2", "p3"].map((name) => turnsOf(calls, name));
    expect(Math.min(...turns)).toBeGreaterThanOrEqual(Math.max(5, Math.max(...turns) - 2));
  });

  test("a waiter for a permit doesn't idle all slots", async () => {
    const rivals = Array.from({ length: 8 }, () => rival([10], { holdMs: 10 }));
    // A turn takes 30 ms, so three slots allow 200.
    expect((await run(rivals, 3, 2_000)).length).toBeGreaterThan(160);
  });
}
