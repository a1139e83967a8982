/** The wait for a slow node (C3, C7): three round trips plus 1 ms. */
import { describe, expect, test } from "vitest";

import { NodePatience } from "../../../src/protocol/silence.ts";

function patienceWith(...usualMs: (number | undefined)[]): NodePatience {
  return new NodePatience({ roundTripMs: (index) => usualMs[index] });
}

describe("patience with a node", () => {
  test.each<[number | undefined, number, number, string]>([
    [2, 4, 13, "the round was slower than the node usually is"],
    [10, 4, 31, "a slow node that is regular is waited for"],
    [undefined, 4, 13, "nothing is known of the node"],
    [undefined, 0, 1, "nothing is known at all: a ms for timers"],
    [2, Infinity, Infinity, "no round was contested yet"],
  ])("that usually takes %s ms, when a quorum took %d ms: %d ms, %s", (usualMs, tookMs, expected) => {
    const asked = patienceWith(usualMs);
    expect(asked.patienceMs(0, tookMs)).toBe(expected);
    const remembered = patienceWith(usualMs);
    remembered.quorumTookMs = tookMs;
    expect(remembered.patienceMs(0)).toBe(expected);
  });

  test("has no end before the first contested round", () => {
    expect(patienceWith(2).patienceMs(0)).toBe(Infinity);
  });

  test("defaults to the last round", () => {
    const patience = patienceWith(1);
    patience.quorumTookMs = 100;
    patience.quorumTookMs = 4;
    expect([patience.patienceMs(0), patience.patienceMs(0, 6)]).toEqual([13, 19]);
  });

  test("asks anew every time how long its node usually takes", () => {
    let usualMs = 10;
    const patience = new NodePatience({ roundTripMs: () => usualMs });
    const before = patience.patienceMs(0, 1);
    usualMs = 20;
    expect([before, patience.patienceMs(0, 1)]).toEqual([31, 61]);
  });
});

/** `h` heard, `m` missed: what happened to the first of two nodes, in this order. */
test.each<[string, boolean, string]>([
  ["", false, "before anything happened"],
  ["m", true, "it was waited for in vain"],
  ["mm", true, "twice"],
  ["mh", false, "it has answered since"],
  ["hm", true, "it hangs after an answer"],
  ["mhm", true, "it hangs again"],
  ["h", false, "it answers"],
])("after %j a node is late: %s, %s", (story, isLate) => {
  const patience = patienceWith(2, 2);
  for (const event of story) {
    if (event === "m") patience.late.add(0);
    else patience.late.delete(0);
  }
  expect([patience.late.has(0), patience.late.has(1)]).toEqual([isLate, false]);
  // A hung node is not waited for twice; the wait for the others is unchanged.
  expect([patience.patienceMs(0, 4), patience.patienceMs(1, 4)]).toEqual([isLate ? 0 : 13, 13]);
});

test("a node has three round trips, its own or those of the others, and a ms", () => {
  expect(patienceWith(0).patienceMs(0, 0.4)).toBeCloseTo(2.2);
  expect(patienceWith(40).patienceMs(0, 3)).toBe(121);
  expect(patienceWith(2).patienceMs(0, 50)).toBe(151);
});
