/** A slow client clock follows the rate that a quorum proves, up to a bound (C8). */
import { describe, expect, test } from "vitest";

import type { Paced } from "../../../src/clock/clock.ts";
import { RateWatch } from "../../../src/clock/rate-watch.ts";

/** A client and nodes, each with its own clock rate. */
class World implements Paced {
  pace = 1;
  trueMs = 0;
  rate = 1;
  readonly rates: number[];
  readonly notified: number[] = [];
  readonly #watch: RateWatch;
  readonly #nodesMs: number[];
  #monotonicMs = 1_000;
  #ahead = 0;

  constructor(nodes: number) {
    this.rates = Array.from({ length: nodes }, () => 1);
    this.#nodesMs = Array.from({ length: nodes }, (_, index) => 1.8e12 + 3 * index);
    const quorum = Math.floor(nodes / 2) + 1;
    this.#watch = new RateWatch(nodes, quorum, this, (rate) => this.notified.push(rate));
  }

  get now(): number {
    return this.#monotonicMs * this.pace + this.#ahead;
  }

  steadyNow(): number {
    return this.#monotonicMs;
  }

  follow(pace: number, lostMs: number): void {
    this.#ahead += this.#monotonicMs * (this.pace - pace) + lostMs;
    this.pace = pace;
  }

  pass(ms: number): void {
    this.trueMs += ms;
    this.#monotonicMs += ms * this.rate;
    this.rates.forEach((rate, index) => (this.#nodesMs[index] = (this.#nodesMs[index] ?? 0) + ms * rate));
  }

  step(index: number, ms: number): void {
    this.#nodesMs[index] = (this.#nodesMs[index] ?? 0) + ms;
  }

  ask(index: number, roundTripMs = 1): void {
    const askedAt = this.now;
    this.pass(roundTripMs / 2);
    const nodeUs = Math.floor((this.#nodesMs[index] ?? 0) * 1_000);
    this.pass(roundTripMs / 2);
    const [low, high] = [nodeUs - 1_000 * this.now, nodeUs - 1_000 * askedAt];
    this.#watch.observe(index, { low, high, at: this.now });
  }

  /** For `ms`, all nodes are asked every `everyMs`. */
  live(ms: number, everyMs: number, roundTripMs = 1): void {
    for (const end = this.trueMs + ms; this.trueMs < end;) {
      this.rates.forEach((_, index) => this.ask(index, roundTripMs));
      this.pass(everyMs);
    }
  }

  /** How far the client's clock has fallen behind true time. */
  missedMs(since: { readonly trueMs: number; readonly now: number }): number {
    return this.trueMs - since.trueMs - (this.now - since.now);
  }
}

/** chrony at its default limit. */
const SLEWED = 1 - 0.083333;

test.each([
  ["often", 200],
  ["only to periodic checks", 5_000],
])("a slewed client clock follows three nodes that reply %s", (_, everyMs) => {
  const world = new World(3);
  world.rate = SLEWED;
  const start = { trueMs: world.trueMs, now: world.now };
  world.live(6_000, everyMs);
  expect(world.pace).toBeCloseTo(1 / SLEWED, 2);
  expect(world.notified).toEqual([world.pace]);
  world.live(20_000, everyMs);
  expect(world.missedMs(start)).toBeLessThan(0.011 * 26_000);
  expect(world.missedMs(start)).toBeGreaterThan(-0.011 * 26_000);
});

test("the client clock follows the rate of a single node", () => {
  const world = new World(1);
  world.rates[0] = 1.1;
  world.live(3_000, 100);
  expect(world.pace).toBeCloseTo(1.1, 2);
});

test("detects a slewed clock over a high-latency network, using a longer baseline", () => {
  const world = new World(3);
  world.rate = SLEWED;
  world.live(15_000, 200, 40);
  expect(world.pace).toBeGreaterThan(1.08);
  expect(world.pace).toBeLessThanOrEqual(1 / SLEWED + 0.001);
});

test("resets the clock rate and reports it when a slew ends", () => {
  const world = new World(3);
  world.rate = SLEWED;
  world.live(10_000, 500);
  world.rate = 1;
  world.live(10_000, 500);
  expect(world.pace).toBe(1);
  expect(world.notified.at(-1)).toBe(1);
  const start = { trueMs: world.trueMs, now: world.now };
  world.live(10_000, 500);
  expect(world.missedMs(start)).toBeCloseTo(0, 3);
});

test.each([0.99, 0.995, 1.005, 1.05])(
  "doesn't adjust a client clock that runs at %d times the nodes' rate",
  (rate) => {
    const world = new World(3);
    world.rate = rate + (rate === 0.99 ? 0.0002 : 0);
    world.live(30_000, 300);
    expect([world.pace, world.notified]).toEqual([1, []]);
  },
);

test("network jitter isn't mistaken for clock drift", () => {
  const world = new World(3);
  for (let turn = 0; turn < 400; turn++) world.live(100, 60, [0.2, 45, 3, 240][turn % 4]);
  expect([world.pace, world.notified]).toEqual([1, []]);
});

test("a minority of fast node clocks doesn't change the client's rate", () => {
  const world = new World(5);
  world.rates[0] = 3;
  world.rates[1] = 1.2;
  world.live(30_000, 300);
  expect([world.pace, world.notified]).toEqual([1, []]);
});

test("a clock step on most nodes speeds the client up only briefly and by a bounded amount", () => {
  const world = new World(3);
  world.live(5_000, 500);
  const start = { trueMs: world.trueMs, now: world.now };
  for (const index of [0, 1, 2]) world.step(index, 3_600_000);
  world.live(1_100, 500);
  expect(world.pace).toBe(1.25);
  world.live(4_000, 500);
  expect(world.pace).toBe(1);
  expect(world.missedMs(start)).toBeGreaterThan(-0.25 * 3_500);
});

test("never speeds the client clock up by more than 25%", () => {
  const world = new World(3);
  world.rates.fill(2);
  const start = { trueMs: world.trueMs, now: world.now };
  world.live(60_000, 500);
  expect(world.pace).toBe(1.25);
  expect(world.missedMs(start)).toBeGreaterThanOrEqual(-0.25 * 61_000);
});

describe("measurements that change the rate (C8)", () => {
  function watchOf(nodes: number, pace = 1) {
    const followed: number[][] = [];
    const clock = {
      pace,
      steadyNow: () => 0,
      follow(next: number, lostMs: number) {
        clock.pace = next;
        followed.push([next, lostMs].map((value) => Number(value.toFixed(4))));
      },
    };
    const watch = new RateWatch(nodes, Math.floor(nodes / 2) + 1, clock, () => {});
    const see = (index: number, at: number, offsetUs: number) =>
      watch.observe(index, { low: offsetUs, high: offsetUs, at });
    /** The node's clock gains this fraction in the second before `at`. */
    const gain = (index: number, fraction: number, at = 1_000) => {
      see(index, at - 1_000, 0);
      see(index, at, fraction * 1_000_000);
    };
    return { watch, followed, see, gain };
  }

  /** What a lone server's clock changes by gaining 12.5% in each of so many seconds. */
  function followedAfter(seconds: number, pace = 1) {
    const { see, followed } = watchOf(1, pace);
    for (let second = 0; second <= seconds; second++) see(0, 1_000 * second, 125_000 * second);
    return followed;
  }

  test("one measurement of a lone server proves no rate, since a jump looks the same", () => {
    expect(followedAfter(1)).toEqual([]);
  });

  test("a slow clock catches up on lost time, however little", () => {
    expect(followedAfter(2)).toEqual([[1.125, 125]]);
    expect(followedAfter(2, 1.249)).toEqual([[1.25, 0.8006]]);
  });

  test("a clock at the maximum rate isn't adjusted further", () => {
    expect(followedAfter(2, 1.25)).toEqual([]);
  });

  test.each([
    [-0.004, []],
    [-0.006, [[1.1928, 0]]],
  ])(
    "if the nodes gain %d on a sped-up clock, its rate changes are %j and it never steps back",
    (fraction, paces) => {
      const { gain, followed } = watchOf(3, 1.2);
      gain(0, -0.1);
      gain(1, fraction);
      expect(followed).toEqual(paces);
    },
  );

  test.each([
    [30_000, 1],
    [30_001, 0],
  ])("a rate measurement that is %d ms old causes %d rate changes", (ageMs, changes) => {
    const { gain, followed } = watchOf(3);
    gain(0, 0.125);
    gain(1, 0.125, 1_000 + ageMs);
    expect(followed).toHaveLength(changes);
  });

  test("after a slow reply, ignores a node's rate until the baseline is long enough", () => {
    const { watch, followed, see, gain } = watchOf(3);
    gain(1, 0.2);
    see(0, 0, 0);
    watch.observe(0, { low: 0, high: 20_000, at: 1_000 });
    see(0, 3_999, 500_000);
    expect(followed).toEqual([]);
    see(0, 4_000, 500_000);
    expect(followed).toEqual([[1.125, 500]]);
  });

  test.each([0, 1, 2])(
    "adopts the clock rate that a quorum confirms, even if node %d runs faster",
    (fastest) => {
      const { gain, followed } = watchOf(3);
      gain((fastest + 1) % 3, 0);
      gain(fastest, 0.2);
      gain((fastest + 2) % 3, 0.125);
      expect(followed).toEqual([[1.125, 125]]);
    },
  );
});
