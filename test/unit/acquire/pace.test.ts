/** C9: a burst of attempts per key, then one every 20 ms. */
import { describe, expect, test } from "vitest";

import { AttemptPace } from "../../../src/acquire/pace.ts";
import { VirtualClock } from "../../../src/clock/virtual-clock.ts";
import type { Denial } from "../../../src/protocol/contract.ts";

function denied(heldNodeKeys: readonly string[] = [], why: Denial["why"] = "held"): Denial {
  return {
    kind: "denied",
    why,
    heldNodeKeys,
    freeInMs: undefined,
    isLasting: false,
    roundTripMs: 1,
    ahead: undefined,
    reports: () => [],
  };
}

function setUp() {
  const clock = new VirtualClock(1_000);
  const pace = new AttemptPace(clock);
  const fail = (times: number, keys: readonly string[] = ["k"], denial: Denial = denied()) => {
    for (let time = 0; time < times; time++) pace.noteFailure(keys, denial);
  };
  return { clock, pace, fail };
}

describe("how long the next attempt is held back", () => {
  test.each<[number, number, number, string]>([
    [0, 0, 0, "nothing failed"],
    [1, 0, 0, "one failure is nothing"],
    [16, 0, 0, "sixteen in quick succession are allowed"],
    [17, 0, 20, "one gap after the seventeenth"],
    [17, 15, 5, "the rest of the gap"],
    [17, 20, 0, "not at all when the gap is over"],
    [17, 1_000, 0, "long after"],
    [1_000, 0, 20, "one gap however many failed at once: single attempts do not hold back others for longer"],
  ])("%d failures, %d ms ago: %d ms, %s", (failures, agoMs, delayMs) => {
    const { clock, pace, fail } = setUp();
    fail(failures);
    clock.skip(agoMs);
    expect(pace.delayMs(["k"])).toBe(delayMs);
  });

  test.each<[number, number, string]>([
    [20, 0, "as slow as they are allowed to come"],
    [21, 0, "slower"],
    [19, 1, "a ms faster: a ms of each adds up"],
    [10, 10, "twice as fast"],
  ])("an attempt every %d ms after the first sixteen is held back for %d ms: %s", (everyMs, delayMs) => {
    const { clock, pace, fail } = setUp();
    fail(16);
    clock.skip(everyMs);
    fail(1);
    expect(pace.delayMs(["k"])).toBe(delayMs);
  });
});

test("failures are forgotten one by one, so that a quick succession is allowed again", () => {
  const { clock, pace, fail } = setUp();
  fail(16);
  clock.skip(16 * 20);
  fail(16);
  expect(pace.delayMs(["k"])).toBe(0);
  fail(1);
  expect(pace.delayMs(["k"])).toBe(20);
});

test("a quiet time gives nothing on top, also where the failures of another key are remembered for longer", () => {
  const { clock, pace, fail } = setUp();
  fail(17, ["other"]);
  fail(1);
  clock.skip(100);
  fail(17);
  expect(pace.delayMs(["k"])).toBe(20);
});

describe("of several keys", () => {
  test.each<[string, readonly string[], readonly string[], readonly string[]]>([
    ["those that others hold are slow", ["a", "b", "c"], ["b"], ["b"]],
    ["all of those that others hold are slow", ["a", "b", "c"], ["b", "c"], ["b", "c"]],
    ["all are limited if none is held", ["a", "b"], [], ["a", "b"]],
  ])("%s", (_, keys, held, slow) => {
    const { pace, fail } = setUp();
    fail(17, keys, denied(held));
    expect(["a", "b", "c", "d"].filter((key) => pace.delayMs([key]) > 0)).toEqual(slow);
  });

  test("the slowest one decides", () => {
    const { clock, pace, fail } = setUp();
    fail(17, ["a"]);
    clock.skip(5);
    fail(17, ["b"]);
    expect([pace.delayMs(["a", "b"]), pace.delayMs(["b", "a"]), pace.delayMs(["a"])]).toEqual([20, 20, 15]);
  });
});

describe("a lock that was granted", () => {
  test("ends it for its keys", () => {
    const { pace, fail } = setUp();
    fail(17, ["a", "b", "c"]);
    pace.noteGrant(["a", "b"]);
    expect([pace.delayMs(["a", "b"]), pace.delayMs(["c"])]).toEqual([0, 20]);
  });

  test("begins anew: sixteen more in quick succession", () => {
    const { pace, fail } = setUp();
    fail(17);
    pace.noteGrant(["k"]);
    fail(16);
    expect(pace.delayMs(["k"])).toBe(0);
  });
});

describe("what the last attempt came to", () => {
  test("is passed on only while the next call is rate-limited", () => {
    const { clock, pace, fail } = setUp();
    const [first, last] = [denied(["b"]), denied(["b"], "split")];
    fail(16, ["a", "b"], first);
    expect(pace.last(["a", "b"])).toBeUndefined();
    fail(1, ["a", "b"], last);
    expect(pace.last(["a", "b"])).toBe(last);
    expect(pace.last(["a"])).toBeUndefined();
    clock.skip(20);
    expect(pace.last(["a", "b"])).toBeUndefined();
  });
});

test("keys whose failures are forgotten take no room", () => {
  const { clock, pace, fail } = setUp();
  const others = (count: number) => {
    for (let other = 0; other < count; other++) fail(1, [`other ${clock.now()} ${other}`]);
  };
  others(6_000);
  clock.skip(20);
  fail(17, ["slow"]);
  others(6_000);
  expect(pace.delayMs(["slow"])).toBe(20);
});

test("more keys than are waited for are forgotten, so that memory is bounded", () => {
  const { pace, fail } = setUp();
  fail(17, ["slow"]);
  for (let other = 0; other < 9_999; other++) fail(1, [`other ${other}`]);
  expect(pace.delayMs(["slow"])).toBe(20);
  fail(1, ["one too many"]);
  expect(pace.delayMs(["slow"])).toBe(0);
});
