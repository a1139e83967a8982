/** The wait for a slow node (C3, C7): three round trips plus 1 ms. */
import { describe, expect, test } from "vitest";

import { Stragglers } from "../../../src/quorum/silence.ts";

function stragglersWith(...usualMs: (number | undefined)[]): Stragglers {
  return new Stragglers({ roundTripMs: (index) => usualMs[index] });
}

describe("how long to wait for a slow node", () => {
  test.each<[number | undefined, number, number, string]>([
    [2, 4, 13, "the round was slower than the node usually is"],
    [10, 4, 31, "a node that is always slow gets more time"],
    [undefined, 4, 13, "the node has no history"],
    [undefined, 0, 1, "the minimum is 1 ms"],
    [2, Infinity, Infinity, "no round was contested yet"],
  ])(
    "if a node usually takes %s ms and the quorum took %d ms, waits %d ms for it: %s",
    (usualMs, tookMs, expected) => {
      const asked = stragglersWith(usualMs);
      expect(asked.graceMs(0, tookMs)).toBe(expected);
      const remembered = stragglersWith(usualMs);
      remembered.quorumTookMs = tookMs;
      expect(remembered.graceMs(0)).toBe(expected);
    },
  );

  test("never gives up early on a slow node before the first contested round", () => {
    expect(stragglersWith(2).graceMs(0)).toBe(Infinity);
  });

  test("the wait for a slow node defaults to the last round's timing", () => {
    const stragglers = stragglersWith(1);
    stragglers.quorumTookMs = 100;
    stragglers.quorumTookMs = 4;
    expect([stragglers.graceMs(0), stragglers.graceMs(0, 6)]).toEqual([13, 19]);
  });

  test("the wait for a slow node uses its current round-trip time", () => {
    let usualMs = 10;
    const stragglers = new Stragglers({ roundTripMs: () => usualMs });
    const before = stragglers.graceMs(0, 1);
    usualMs = 20;
    expect([before, stragglers.graceMs(0, 1)]).toEqual([31, 61]);
  });
});

/** `h` heard, `m` missed: what happened to the first of two nodes, in this order. */
test.each<[string, boolean, string]>([
  ["", false, "before anything happened"],
  ["m", true, "it missed a round"],
  ["mm", true, "it missed two rounds"],
  ["mh", false, "it has answered since"],
  ["hm", true, "it hangs after an answer"],
  ["mhm", true, "it hangs again"],
  ["h", false, "it answers"],
])("after the replies and misses %j, a node counts as late: %s (%s)", (story, isLate) => {
  const stragglers = stragglersWith(2, 2);
  for (const event of story) {
    if (event === "m") stragglers.late.add(0);
    else stragglers.late.delete(0);
  }
  expect([stragglers.late.has(0), stragglers.late.has(1)]).toEqual([isLate, false]);
  // A hung node is not waited for twice; the wait for the others is unchanged.
  expect([stragglers.graceMs(0, 4), stragglers.graceMs(1, 4)]).toEqual([isLate ? 0 : 13, 13]);
});

test("waits three round trips plus 1 ms for a node, using the slower of its own and the quorum's", () => {
  expect(stragglersWith(0).graceMs(0, 0.4)).toBeCloseTo(2.2);
  expect(stragglersWith(40).graceMs(0, 3)).toBe(121);
  expect(stragglersWith(2).graceMs(0, 50)).toBe(151);
});
