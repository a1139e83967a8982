/** When the next attempt comes, by denial and situation. */
import { describe, expect, test } from "vitest";

import {
  delayMs,
  ignoresNoticesMs,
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
  const call = { attempts: 1, futileNotices: 0, once: false, leftMs: Infinity, paceMs: 0 };
  return { ...call, failures: 1, chance: 0.5, retry: undefined, ...more };
}

describe("the next attempt", () => {
  const [held, queued, split, out] = [
    denied("held"),
    denied("held", { ahead: 0 }),
    denied("split"),
    denied("unreachable"),
  ];

  test.each<[string, Denial, Partial<Situation>]>([
    ["the nodes need an operator", { ...out, isLasting: true }, {}],
    ["a single try met a holder", held, { once: true }],
    ["a single try met four split votes", split, { once: true, attempts: 4 }],
    ["the strategy gives up", held, { retry: () => undefined }],
  ])("never comes if %s", (_, denial, more) => {
    expect(nextAttempt(denial, situation(more))).toEqual({ on: "never" });
  });

  test.each<[string, Denial, Partial<Situation>, Next["on"], number, number]>([
    ["without notices", held, {}, "timer", 37.5, 0],
    ["to join the queue", held, { place: "can join" }, "now", 0, 0],
    ["rate-limited", held, { place: "can join", paceMs: 40 }, "notice or timer", 40, 40],
    ["queued", queued, { place: "asked" }, "notice or timer", 500, 0],
    ["behind a full queue", held, { place: "asked" }, "notice or timer", 500, 0],
    ["watched", queued, { place: "watched" }, "notice or timer", 300_000, 0],
    ["after futile notices", queued, { place: "asked", futileNotices: 5 }, "notice or timer", 500, 1.5],
    ["four round trips before the deadline", held, { leftMs: 10 }, "timer", 6, 0],
    ["too late for a timer", held, { leftMs: 4 }, "deadline", 4, 0],
    ["too late for a timer, but queued", queued, { place: "asked", leftMs: 4 }, "notice", 4, 0],
    ["a single try after a split vote", split, { once: true, leftMs: 0 }, "timer", 1, 0],
    ["in an outage", out, { isOut: true }, "recovery", 7_500, 0],
    ["in an outage, with a strategy", out, { isOut: true, retry: () => 7 }, "timer", 7, 0],
  ])("%s", (_, denial, more, on, afterMs, notBeforeMs) => {
    expect(nextAttempt(denial, situation(more))).toEqual({ on, afterMs, notBeforeMs });
  });
});

describe("an attempt that was denied waits for a holder", () => {
  test.each<[RefusalKind, number, boolean, string]>([
    ["held", 1, true, "another client has the key"],
    ["split", 1, false, "contenders were in each other's way"],
    ["split", 12, false, "twelve in a row are still a herd"],
    ["split", 13, true, "thirteen in a row are votes that another client left behind"],
    ["stale", 12, false, "the next proposal is larger"],
    ["stale", 13, true, "larger proposals do not help"],
    ["slow", 13, true, "whatever the reason"],
    ["unreachable", 1, false, "no holder is known"],
    ["unreachable", 100, false, "however often"],
  ])("%s %d in a row: %s, %s", (why, failures, waits) => {
    expect(waitsForHolder(denied(why), failures)).toBe(waits);
  });

  test.each<[RefusalKind, boolean]>([
    ["held", false],
    ["unreachable", false],
    ["split", true],
    ["stale", true],
    ["slow", true],
  ])("%s is contested: %s", (why, expected) => {
    expect(isContested(why)).toBe(expected);
  });
});

describe("while the key is held and no notice will come", () => {
  test.each<[string, number | undefined, number, number]>([
    ["one ms after it expires, whatever chance says", 5, 0.9, 6],
    ["one ms after it expires, if that is now", 0, 0.9, 1],
    ["at most 25 ms, with the least chance", 1_000, 0, 25],
    ["at most 50 ms, with the largest", 1_000, 1, 50],
    ["the same if the expiry is unknown", undefined, 0.5, 37.5],
  ])("%s", (_, freeInMs, chance, expected) => {
    expect(delayMs(denied("held", { freeInMs }), situation({ chance }))).toBe(expected);
  });
});

describe("in the queue, where a notice should come first", () => {
  test.each<[string, Said, number, number]>([
    ["the first one tries one ms after the expiry", { freeInMs: 5, ahead: 0, roundTripMs: 2 }, 0.5, 6],
    [
      "the next one four round trips later",
      { freeInMs: 5, ahead: 1, roundTripMs: 2 },
      0.5,
      5 + 1 + 1 * 4 * 2,
    ],
    ["the fourth one twelve", { freeInMs: 5, ahead: 3, roundTripMs: 2 }, 0.5, 5 + 1 + 3 * 4 * 2],
    [
      "round trips of at least 0.2 ms",
      { freeInMs: 5, ahead: 5, roundTripMs: 0.001 },
      0.5,
      5 + 1 + 5 * 4 * 0.2,
    ],
    ["looks after half a second whatever is known", { freeInMs: 60_000, ahead: 0 }, 0.5, 500],
    ["looks after a quarter of a second at least", { freeInMs: 60_000, ahead: 0 }, 0, 250],
    ["still polls if the expiry is unknown", { freeInMs: undefined, ahead: 0 }, 0.5, 500],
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

  test("the further behind, the later it looks, up to 2 s", () => {
    const at = (ahead: number) =>
      delayMs(
        denied("held", { ahead, freeInMs: undefined, roundTripMs: 1 }),
        situation({ chance: 0.5, wasProbe: true }),
      );
    expect(at(2)).toBe(20);
    expect(at(10)).toBe(100);
    expect(at(500)).toBe(2_000);
  });

  test("the user's strategy is not asked", () => {
    const retry = () => 7;
    expect(delayMs(denied("held", { freeInMs: 5, ahead: 0 }), situation({ retry }))).toBe(6);
  });
});

describe("after a split vote a random part of", () => {
  test.each<[string, RefusalKind, number, number, number]>([
    ["two round trips the first time", "split", 1, 1, 2],
    ["four the second time", "split", 2, 1, 4],
    ["64 the sixth time", "split", 6, 1, 64],
    ["64 from then on", "split", 12, 1, 64],
    ["the same after a larger fence was needed", "stale", 2, 1, 4],
    ["the same after a grant that came too late", "slow", 2, 1, 4],
    ["round trips of 0.2 ms where they are quicker", "split", 1, 0.001, 2 * 0.2],
  ])("%s", (_, why, failures, roundTripMs, mostMs) => {
    const denial = denied(why, { roundTripMs });
    const at = (chance: number) => delayMs(denial, situation({ failures, chance }));
    expect(at(0)).toBe(0);
    expect(at(0.5)).toBeCloseTo(mostMs / 2, 9);
    expect(at(1)).toBeCloseTo(mostMs, 9);
  });

  test("but thirteen in a row are waited for as if another client held the key", () => {
    expect(delayMs(denied("split", { freeInMs: 5 }), situation({ failures: 13 }))).toBe(6);
  });

  test("and the user's strategy is not asked", () => {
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
])("a fleet that cannot vote, for the %d. time: a random part of %d ms", (failures, mostMs) => {
  const at = (chance: number) => delayMs(denied("unreachable"), situation({ failures, chance }));
  expect([at(0), at(0.5), at(1)]).toEqual([0, mostMs / 2, mostMs]);
});

describe("the user's own delays", () => {
  test.each<[string, Denial, Situation["failures"], RetryState]>([
    ["where another client holds it", denied("held"), 3, { failures: 3, why: "held", chance: 0.25 }],
    ["where the vote was split too often", denied("split"), 13, { failures: 13, why: "held", chance: 0.25 }],
    ["where no quorum can vote", denied("unreachable"), 2, { failures: 2, why: "unreachable", chance: 0.25 }],
  ])("%s", (_, denial, failures, expected) => {
    const heard: RetryState[] = [];
    const retry = (state: RetryState) => (heard.push(state), 7);
    expect(delayMs(denial, situation({ failures, chance: 0.25, retry }))).toBe(7);
    expect(heard).toEqual([expected]);
  });

  test.each<[string, number | undefined]>([
    ["undefined gives up", undefined],
    ["0 tries again at once", 0],
    ["Infinity waits for the end", Infinity],
  ])("%s", (_, delay) => {
    expect(delayMs(denied("held"), situation({ retry: () => delay }))).toBe(delay);
  });

  test.each([-1, -0.001, Number.NaN, -Infinity, "7 ms" as unknown as number])("%s is refused", (delay) => {
    expect(() => delayMs(denied("held"), situation({ retry: () => delay }))).toThrow(OptionRangeError);
  });
});

/** After repeated futile notices, a call ignores notices for a growing random time. */
test.each<[number, number, number]>([
  [0, 1, 0],
  [3, 1, 0],
  [4, 1, 1],
  [5, 1, 3],
  [5, 10, 30],
  [6, 1, 7],
  [9, 1, 63],
  [1_000, 1, 63],
  [4, 0.001, 0.2],
])("after %d futile notices with round trips of %d ms: up to %d ms", (futile, roundTripMs, mostMs) => {
  const denial = denied("held", { roundTripMs });
  expect(ignoresNoticesMs(denial, futile, 1)).toBeCloseTo(mostMs, 9);
  expect(ignoresNoticesMs(denial, futile, 0.5)).toBeCloseTo(mostMs / 2, 9);
  expect(ignoresNoticesMs(denial, futile, 0)).toBe(0);
});

describe("a call that waits for a holder and cannot be notified yet", () => {
  test.each([
    ["asks every 25 to 50 ms", 1, 0, 25],
    ["asks every 25 to 50 ms", 1, 0.99, 50],
    ["asks less where an answer takes long", 100, 0, 800],
    ["asks less where an answer takes long", 100, 0.99, 1_592],
  ])("%s: a round trip of %d ms, chance %d", (_, roundTripMs, chance, expected) => {
    expect(delayMs(denied("held", { roundTripMs }), situation({ chance }))).toBeCloseTo(expected, -1);
  });

  test("never later than the lock ends", () => {
    expect(delayMs(denied("held", { roundTripMs: 100, freeInMs: 20 }), situation())).toBe(21);
  });
});
