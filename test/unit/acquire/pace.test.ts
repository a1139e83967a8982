/** C9: a burst of attempts per key, then one every 20 ms. */
import { describe, expect, test } from "vitest";

import { AttemptPace } from "../../../src/acquire/pace.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import type { Denial } from "../../../src/quorum/contract.ts";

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

describe("rate limit after failed attempts", () => {
  test.each<[number, number, number, string]>([
    [0, 0, 0, "nothing failed"],
    [1, 0, 0, "a single failure is free"],
    [16, 0, 0, "a burst of sixteen is allowed"],
    [17, 0, 20, "the seventeenth costs one interval"],
    [17, 15, 5, "the rest of the interval"],
    [17, 20, 0, "the interval has passed"],
    [17, 1_000, 0, "long afterwards"],
    [1_000, 0, 20, "never more than one interval"],
  ])("after %d failures %d ms ago, delays the next attempt by %d ms: %s", (failures, agoMs, delayMs) => {
    const { clock, pace, fail } = setUp();
    fail(failures);
    clock.skip(agoMs);
    expect(pace.delayMs(["k"])).toBe(delayMs);
  });

  test.each<[number, number, string]>([
    [20, 0, "exactly the allowed rate"],
    [21, 0, "below the allowed rate"],
    [19, 1, "1 ms too early"],
    [10, 10, "twice the allowed rate"],
  ])("a failure %d ms after a burst of sixteen delays the next attempt by %d ms: %s", (everyMs, delayMs) => {
    const { clock, pace, fail } = setUp();
    fail(16);
    clock.skip(everyMs);
    fail(1);
    expect(pace.delayMs(["k"])).toBe(delayMs);
  });
});

test("failures expire one by one, so a new burst is allowed later", () => {
  const { clock, pace, fail } = setUp();
  fail(16);
  clock.skip(16 * 20);
  fail(16);
  expect(pace.delayMs(["k"])).toBe(0);
  fail(1);
  expect(pace.delayMs(["k"])).toBe(20);
});

test("idle time doesn't raise the burst limit, even while another key has recent failures", () => {
  const { clock, pace, fail } = setUp();
  fail(17, ["other"]);
  fail(1);
  clock.skip(100);
  fail(17);
  expect(pace.delayMs(["k"])).toBe(20);
});

describe("attempts for several keys", () => {
  test.each<[string, readonly string[], readonly string[], readonly string[]]>([
    ["only the held key", ["a", "b", "c"], ["b"], ["b"]],
    ["every held key", ["a", "b", "c"], ["b", "c"], ["b", "c"]],
    ["all its keys if no key is held", ["a", "b"], [], ["a", "b"]],
  ])("a failed multi-key attempt rate-limits %s", (_, keys, held, slow) => {
    const { pace, fail } = setUp();
    fail(17, keys, denied(held));
    expect(["a", "b", "c", "d"].filter((key) => pace.delayMs([key]) > 0)).toEqual(slow);
  });

  test("a multi-key attempt waits for the longest delay among its keys", () => {
    const { clock, pace, fail } = setUp();
    fail(17, ["a"]);
    clock.skip(5);
    fail(17, ["b"]);
    expect([pace.delayMs(["a", "b"]), pace.delayMs(["b", "a"]), pace.delayMs(["a"])]).toEqual([20, 20, 15]);
  });
});

describe("a granted lock", () => {
  test("a grant lifts the rate limit for its own keys only", () => {
    const { pace, fail } = setUp();
    fail(17, ["a", "b", "c"]);
    pace.noteGrant(["a", "b"]);
    expect([pace.delayMs(["a", "b"]), pace.delayMs(["c"])]).toEqual([0, 20]);
  });

  test("a grant allows a new burst of sixteen failures", () => {
    const { pace, fail } = setUp();
    fail(17);
    pace.noteGrant(["k"]);
    fail(16);
    expect(pace.delayMs(["k"])).toBe(0);
  });
});

describe("the last denial", () => {
  test("shares the last denial with the next call only while that call is rate-limited", () => {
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

test("keys with expired failures don't count toward the limit of 10,000 tracked keys", () => {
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

test("tracks failures for at most 10,000 keys", () => {
  const { pace, fail } = setUp();
  fail(17, ["slow"]);
  for (let other = 0; other < 9_999; other++) fail(1, [`other ${other}`]);
  expect(pace.delayMs(["slow"])).toBe(20);
  fail(1, ["one too many"]);
  expect(pace.delayMs(["slow"])).toBe(0);
});
