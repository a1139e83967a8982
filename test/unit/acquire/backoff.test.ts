/** When the next attempt comes, by denial and situation. */
import { describe, expect, test } from "vitest";

import {
  delayMs,
  isContested,
  type Next,
  nextAttempt,
  type Situation,
  waitsForHolder,
} from "../../../src/acquire/backoff.ts";
import { OptionRangeError } from "../../../src/errors.ts";
import type { RetryState } from "../../../src/options/retry-strategies.ts";
import type { Denial, RefusalKind } from "../../../src/protocol/contract.ts";

type Said = Partial<Pick<Denial, "freeInMs" | "roundTripMs" | "ahead">>;

function denied(why: RefusalKind, said: Said = {}): Denial {
  return {
    kind: "denied",
    why,
    heldNodeKeys: [],
    freeInMs: undefined,
    isLasting: false,
    roundTripMs: 1,
    ahead: undefined,
    reports: () => [],
    ...said,
  };
}

function situation(more: Partial<Situation> = {}): Situation {
  const call = { attempts: 1, once: false, leftMs: Infinity, paceMs: 0 };
  return { ...call, failures: 1, chance: 0.5, retry: undefined, ...more };
}

describe("the next attempt", () => {
  const claiming = { place: "asked", claims: true, settlesByAge: true, failures: 5 } as const;
  const [held, queued, split, out] = [
    denied("held"),
    denied("held", { ahead: 0 }),
    denied("split"),
    denied("unreachable"),
  ];

  test.each<[string, Denial, Partial<Situation>]>([
    ["the nodes need an operator", { ...out, isLasting: true }, {}],
    ["a single try finds the key held", held, { once: true }],
    ["a single try hits four split votes", split, { once: true, attempts: 4 }],
    ["the retry strategy gives up", held, { retry: () => undefined }],
  ])("does not retry if %s", (_, denial, more) => {
    expect(nextAttempt(denial, situation(more))).toEqual({ on: "never" });
  });

  test.each<[string, Denial, Partial<Situation>, Next["on"], number, number]>([
    ["on a timer if there are no release notices", held, {}, "timer", 37.5, 0],
    ["immediately if it can join the queue", held, { place: "can join" }, "now", 0, 0],
    [
      "no sooner than the rate limit allows",
      held,
      { place: "can join", paceMs: 40 },
      "notice or timer",
      40,
      40,
    ],
    ["on a notice or after 500 ms while queued", queued, { place: "asked" }, "notice or timer", 500, 0],
    ["on a notice or after 500 ms if the queue is full", held, { place: "asked" }, "notice or timer", 500, 0],
    [
      "on a notice or after 5 minutes while its queue position is watched",
      queued,
      { place: "watched" },
      "notice or timer",
      300_000,
      0,
    ],
    ["within a round trip if its claim is first (Q9)", split, claiming, "notice or timer", 0.5, 0],
    [
      "after the first waiter's turn if it is not (Q9)",
      { ...split, ahead: 3 },
      claiming,
      "notice or timer",
      30,
      0,
    ],
    [
      "in time to renew its reservations (Q9)",
      queued,
      { ...claiming, renewalMs: 40 },
      "notice or timer",
      40,
      0,
    ],
    ["four round trips before the deadline", held, { leftMs: 10 }, "timer", 6, 0],
    ["at the deadline if it is too close for a timer", held, { leftMs: 4 }, "deadline", 4, 0],
    [
      "only on a notice if queued and close to the deadline",
      queued,
      { place: "asked", leftMs: 4 },
      "notice",
      4,
      0,
    ],
    ["on a timer if a single try hits a split vote", split, { once: true, leftMs: 0 }, "timer", 1, 0],
    ["on recovery during an outage", out, { isOut: true }, "recovery", 7_500, 0],
    ["by the custom retry strategy during an outage", out, { isOut: true, retry: () => 7 }, "timer", 7, 0],
  ])("schedules the next attempt %s", (_, denial, more, on, afterMs, notBeforeMs) => {
    expect(nextAttempt(denial, situation(more))).toEqual({ on, afterMs, notBeforeMs });
  });
});

describe("when a denied attempt waits for a holder", () => {
  test.each<[RefusalKind, number, boolean, string]>([
    ["held", 1, true, "another client has the key"],
    ["split", 1, false, "contenders blocked each other"],
    ["split", 12, false, "twelve still count as contention"],
    ["split", 13, true, "thirteen suggest that another client left votes behind"],
    ["stale", 12, false, "the next proposal is larger"],
    ["stale", 13, true, "larger proposals do not help"],
    ["slow", 13, true, "thirteen slow grants count too"],
    ["unreachable", 1, false, "no holder is known"],
    ["unreachable", 100, false, "the count doesn't matter in an outage"],
  ])("treats a '%s' denial, %d in a row, as a held key: %s (%s)", (why, failures, waits) => {
    expect(waitsForHolder(denied(why), failures)).toBe(waits);
  });

  test.each<[RefusalKind, boolean]>([
    ["held", false],
    ["unreachable", false],
    ["split", true],
    ["stale", true],
    ["slow", true],
  ])("a '%s' denial counts as contention: %s", (why, expected) => {
    expect(isContested(why)).toBe(expected);
  });
});

describe("retry delay for a held key without release notices", () => {
  test.each<[string, number | undefined, number, number]>([
    ["1 ms after it expires, regardless of jitter", 5, 0.9, 6],
    ["after 1 ms if it expires now", 0, 0.9, 1],
    ["after 25 ms with the least jitter", 1_000, 0, 25],
    ["after 50 ms with the most jitter", 1_000, 1, 50],
    ["after 25 to 50 ms if its expiry is unknown", undefined, 0.5, 37.5],
  ])("without release notices, retries a held key %s", (_, freeInMs, chance, expected) => {
    expect(delayMs(denied("held", { freeInMs }), situation({ chance }))).toBe(expected);
  });
});

describe("retry delay for a queued waiter", () => {
  test.each<[string, Said, number, number]>([
    [
      "the first waiter retries 1 ms after the lock expires",
      { freeInMs: 5, ahead: 0, roundTripMs: 2 },
      0.5,
      6,
    ],
    [
      "the second waiter retries four round trips after the first",
      { freeInMs: 5, ahead: 1, roundTripMs: 2 },
      0.5,
      5 + 1 + 1 * 4 * 2,
    ],
    [
      "the fourth waiter retries twelve round trips after the first",
      { freeInMs: 5, ahead: 3, roundTripMs: 2 },
      0.5,
      5 + 1 + 3 * 4 * 2,
    ],
    [
      "waiters are staggered by round trips of at least 0.2 ms",
      { freeInMs: 5, ahead: 5, roundTripMs: 0.001 },
      0.5,
      5 + 1 + 5 * 4 * 0.2,
    ],
    [
      "a waiter polls after 500 ms even if the lock expires much later",
      { freeInMs: 60_000, ahead: 0 },
      0.5,
      500,
    ],
    ["a waiter polls a long lock after 250 ms with the least jitter", { freeInMs: 60_000, ahead: 0 }, 0, 250],
    ["a waiter still polls if the expiry is unknown", { freeInMs: undefined, ahead: 0 }, 0.5, 500],
  ])("%s", (_, said, chance, expected) => {
    expect(delayMs(denied("held", said), situation({ chance }))).toBeCloseTo(expected, 9);
  });

  test("the loser of a probe retries after 16 round trips, since a failing winner sends no notice", () => {
    const at = (roundTripMs: number) =>
      delayMs(denied("held", { ahead: 0, roundTripMs }), situation({ chance: 0.5, wasProbe: true }));
    expect(at(1)).toBe(20);
    expect(at(2)).toBe(32);
    expect(at(100)).toBe(500);
  });

  test("a waiter further back in the queue polls later, up to 2 s", () => {
    const at = (ahead: number) =>
      delayMs(
        denied("held", { ahead, freeInMs: undefined, roundTripMs: 1 }),
        situation({ chance: 0.5, wasProbe: true }),
      );
    expect(at(2)).toBe(20);
    expect(at(10)).toBe(100);
    expect(at(500)).toBe(2_000);
  });

  test("a queued waiter ignores the custom retry strategy", () => {
    const retry = () => 7;
    expect(delayMs(denied("held", { freeInMs: 5, ahead: 0 }), situation({ retry }))).toBe(6);
  });
});

describe("random backoff after a split vote", () => {
  test.each<[string, RefusalKind, number, number, number]>([
    ["two round trips after the first split vote", "split", 1, 1, 2],
    ["four round trips after the second split vote", "split", 2, 1, 4],
    ["64 round trips after the sixth split vote", "split", 6, 1, 64],
    ["64 round trips after further split votes", "split", 12, 1, 64],
    ["four round trips after the second stale fence", "stale", 2, 1, 4],
    ["four round trips after the second late grant", "slow", 2, 1, 4],
    ["0.4 ms if round trips take less than 0.2 ms", "split", 1, 0.001, 2 * 0.2],
  ])("backs off for up to %s", (_, why, failures, roundTripMs, mostMs) => {
    const denial = denied(why, { roundTripMs });
    const at = (chance: number) => delayMs(denial, situation({ failures, chance }));
    expect(at(0)).toBe(0);
    expect(at(0.5)).toBeCloseTo(mostMs / 2, 9);
    expect(at(1)).toBeCloseTo(mostMs, 9);
  });

  test("treats thirteen split votes in a row as a held key", () => {
    expect(delayMs(denied("split", { freeInMs: 5 }), situation({ failures: 13 }))).toBe(6);
  });

  test("ignores the custom retry strategy after a split vote", () => {
    const retry = () => 7;
    expect(delayMs(denied("split"), situation({ chance: 1, retry }))).toBe(2);
  });
});

test.each<[number, number]>([
  [1, 20],
  [2, 40],
  [3, 80],
  [4, 160],
  [5, 200],
  [50, 200],
])("after failure %d to reach a quorum, backs off for up to %d ms", (failures, mostMs) => {
  const at = (chance: number) => delayMs(denied("unreachable"), situation({ failures, chance }));
  expect([at(0), at(0.5), at(1)]).toEqual([0, mostMs / 2, mostMs]);
});

describe("custom retry strategy", () => {
  test.each<[string, Denial, Situation["failures"], RetryState]>([
    ["when another client holds the key", denied("held"), 3, { failures: 3, why: "held", chance: 0.25 }],
    ["after too many split votes", denied("split"), 13, { failures: 13, why: "held", chance: 0.25 }],
    ["when no quorum can vote", denied("unreachable"), 2, { failures: 2, why: "unreachable", chance: 0.25 }],
  ])("asks the custom retry strategy %s", (_, denial, failures, expected) => {
    const heard: RetryState[] = [];
    const retry = (state: RetryState) => (heard.push(state), 7);
    expect(delayMs(denial, situation({ failures, chance: 0.25, retry }))).toBe(7);
    expect(heard).toEqual([expected]);
  });

  test.each<[string, number | undefined]>([
    ["undefined gives up", undefined],
    ["0 retries immediately", 0],
    ["Infinity waits until the deadline", Infinity],
  ])("a retry strategy that returns %s", (_, delay) => {
    expect(delayMs(denied("held"), situation({ retry: () => delay }))).toBe(delay);
  });

  test.each([-1, -0.001, Number.NaN, -Infinity, "7 ms" as unknown as number])(
    "rejects %s as a retry delay",
    (delay) => {
      expect(() => delayMs(denied("held"), situation({ retry: () => delay }))).toThrow(OptionRangeError);
    },
  );
});

describe("polling before release notices are available", () => {
  test.each([
    ["polls every 25 to 50 ms", 1, 0, 25],
    ["polls every 25 to 50 ms", 1, 0.99, 50],
    ["polls less often if replies are slow", 100, 0, 800],
    ["polls less often if replies are slow", 100, 0.99, 1_592],
  ])("a waiter without notices %s (round trip %d ms, jitter %d)", (_, roundTripMs, chance, expected) => {
    expect(delayMs(denied("held", { roundTripMs }), situation({ chance }))).toBeCloseTo(expected, -1);
  });

  test("a polling waiter retries as soon as the lock expires, even if replies are slow", () => {
    expect(delayMs(denied("held", { roundTripMs: 100, freeInMs: 20 }), situation())).toBe(21);
  });
});
