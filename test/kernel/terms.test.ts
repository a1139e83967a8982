/** The defaults, keys and clocks that a lease rests on. */
import { expect, test } from "vitest";

import { SystemClock } from "../../src/clock/system-clock.ts";
import { leadAfter, otherInstant } from "../../src/clock/other-clock.ts";
import { RateWatch } from "../../src/clock/rate-watch.ts";
import { LockKeys } from "../../src/lease/lock-keys.ts";
import { checkKey } from "../../src/locker/call.ts";
import { rendezvous } from "../../src/locker/rendezvous.ts";
import { DAY_MS, safetyValuesOf } from "../../src/options/safety-terms.ts";

test.each([
  [
    "quorum",
    {},
    {
      ttlMs: 10_000,
      horizonMs: 10_000,
      clockWindowMs: 100,
      driftFactor: 0.085,
      nodeTimeoutMs: 250,
      restartGuard: "strict",
      hasForeignClients: false,
    },
  ],
  [
    "single",
    { ttlMs: 2_000, redlockClients: true },
    { horizonMs: 10_000, clockWindowMs: 0, nodeTimeoutMs: 100, hasForeignClients: true },
  ],
  [
    "single",
    { quarantineTtlMs: 1_000, restartGuard: "trust" },
    { horizonMs: 1_000, nodeTimeoutMs: 50, isGuarded: false, restartGuard: "trust" },
  ],
  ["memory", {}, { driftFactor: 0.01, isGuarded: false }],
] as const)("in %s mode, %j gives its defaults", (mode, given, values) => {
  expect([safetyValuesOf(mode, given), DAY_MS]).toMatchObject([values, 24 * 60 * 60 * 1_000]);
});

test.each([
  ["ab", undefined, "", { keys: ["ab"], nodeKeys: ["ab"], sharedKeys: undefined }],
  [["a", "b", "a"], true, "p:", { keys: ["a", "b"], nodeKeys: ["p:a", "p:b"], sharedKeys: ["p:a", "p:b"] }],
  [["a", "b"], ["b"], "p:", { sharedKeys: ["p:b"] }],
  [["a"], [], "", { sharedKeys: undefined }],
  [["a"], false, "", { sharedKeys: undefined }],
])("the keys %j with shared %j and the prefix %j", (keys, shared, keyPrefix, expected) => {
  expect(new LockKeys(keys, { shared }, { keyPrefix })).toMatchObject(expected);
});

test("a key has at most 1,024 bytes", () => {
  checkKey("é".repeat(511), ["p:"]);
  expect(() => checkKey("€".repeat(341), ["p:"])).toThrow("1024 bytes");
});

test("a tie between shards goes to the first name", () => {
  // These names have the same hash.
  const shards = [{ name: "liquid" }, { name: "costarring" }];
  expect([shards, shards.toReversed()].map((each) => rendezvous(each)(["k"])?.name)).toEqual([
    "costarring",
    "costarring",
  ]);
});

test("a lone shard has every key", () => {
  const shard = { name: "" };
  expect(rendezvous([shard])([])).toBe(shard);
});

test("another thread's clock has the largest lead that it has shown, and follows this one's pace", () => {
  expect([leadAfter(5, 107, 100), leadAfter(9, 107, 100), otherInstant(7, 100, 50, 1.25)]).toEqual([
    7, 9, 147,
  ]);
});

test("the elapsed clock never loses time, and its steady time has no pace", () => {
  const clock = new SystemClock({
    monotonicMs: () => 100,
    wallMs: () => 0,
    bootMs: () => undefined,
    alarm: () => ({ cancel() {}, hold() {} }),
    close() {},
  });
  clock.follow(1.25, 7);
  expect([clock.now(), clock.steadyNow()]).toEqual([107, 100]);
  for (const [pace, lostMs] of [
    [0.5, 0],
    [1, -1],
  ] as const)
    expect(() => clock.follow(pace, lostMs)).toThrow("bug: ");
});

/** Each reply: the client's time, by how much the server is ahead, and the length of the round trip. */
function pacesAfter(...replies: [atMs: number, aheadMs: number, tripMs?: number][]): number[][] {
  const steps: number[][] = [];
  const clock = {
    pace: 1,
    steadyNow: () => 0,
    follow: (pace: number, lostMs: number) => void steps.push([(clock.pace = pace), lostMs]),
  };
  const watch = new RateWatch(1, 1, clock, () => {});
  for (const [at, aheadMs, tripMs = 0] of replies)
    watch.observe(0, { low: 1_000 * aheadMs, high: 1_000 * (aheadMs + tripMs), at });
  return steps;
}

test("C8: a lone server proves a rate only twice in a row, and the clock then catches up", () => {
  expect(pacesAfter([0, 0], [1_000, 125], [2_000, 125], [3_000, 250])).toEqual([]);
  expect(pacesAfter([0, 0], [1_000, 125], [2_000, 250])).toEqual([[1.125, 125]]);
});

test("a slow reply postpones a measurement until the baseline is long enough", () => {
  expect(pacesAfter([0, 0], [1_000, 125], [2_000, 250, 20], [3_000, 375], [5_000, 625])).toEqual([
    [1.125, 125],
  ]);
  expect(pacesAfter([0, 0], [1_000, 125], [2_000, 250, 20], [3_000, 375])).toEqual([]);
});

test("a clock that is fast keeps the pace 1", () => {
  expect(pacesAfter([0, 0], [1_000, -125], [2_000, -250])).toEqual([]);
});
