/** The wait for a slow node (C3, C7): three round trips plus 1 ms. */
import { describe, expect, test } from "vitest";

import { NodePatience } from "../../../src/quorum/silence.ts";

function patienceWith(...usualMs: (number | undefined)[]): NodePatience {
  return new NodePatience({ roundTripMs: (index) => usualMs[index] });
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
      const asked = patienceWith(usualMs);
      expect(asked.patienceMs(0, tookMs)).toBe(expected);
      const remembered = patienceWith(usualMs);
      remembered.quorumTookMs = tookMs;
      expect(remembered.patienceMs(0)).toBe(expected);
    },
  );

  test("never gives up early on a slow node before the first contested round", () => {
    expect(patienceWith(2).patienceMs(0)).toBe(Infinity);
  });

  test("the wait for a slow node defaults to the last round's timing", () => {
    const patience = patienceWith(1);
    patience.quorumTookMs = 100;
    patience.quorumTookMs = 4;
    expect([patience.patienceMs(0), patience.patienceMs(0, 6)]).toEqual([13, 19]);
  });

  test("the wait for a slow node uses its current round-trip time", () => {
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
  ["m", true, "it missed a round"],
  ["mm", true, "it missed two rounds"],
  ["mh", false, "it has answered since"],
  ["hm", true, "it hangs after an answer"],
  ["mhm", true, "it hangs again"],
  ["h", false, "it answers"],
])("after the replies and misses %j, a node counts as late: %s (%s)", (story, isLate) => {
  const patience = patienceWith(2, 2);
  for (const event of story) {
    if (event === "m") patience.late.add(0);
    else patience.late.delete(0);
  }
  expect([patience.late.has(0), patience.late.has(1)]).toEqual([isLate, false]);
  // A hung node is not waited for twice; the wait for the others is unchanged.
  expect([patience.patienceMs(0, 4), patience.patienceMs(1, 4)]).toEqual([isLate ? 0 : 13, 13]);
});

test("waits three round trips plus 1 ms for a node, using the slower of its own and the quorum's", () => {
  expect(patienceWith(0).patienceMs(0, 0.4)).toBeCloseTo(2.2);
  expect(patienceWith(40).patienceMs(0, 3)).toBe(121);
  expect(patienceWith(2).patienceMs(0, 50)).toBe(151);
});
