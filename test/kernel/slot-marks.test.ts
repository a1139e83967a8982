/** C12 for each slot of a cluster. */
import { expect, test } from "vitest";

import { SlotMarks } from "../../src/cluster/slot-marks.ts";
import type { Head } from "../../src/table/calls.ts";

function marksAt(beganUs: number, mark: number) {
  const marks = new SlotMarks();
  const isOlder = (us: number, other: number, slot = 7) =>
    marks.isRolledBack(slot, { beganUs: us } as Head, other);
  expect(isOlder(beganUs, mark)).toBe(false);
  return { marks, isOlder };
}

test.each([
  [100, 50, false],
  [100, 49, true],
  [99, 51, true],
  [101, 1, false],
])("after an incarnation of 100 with the mark 50, one of %i with %i is older: %s", (beganUs, mark, is) => {
  expect(marksAt(100, 50).isOlder(beganUs, mark)).toBe(is);
});

test("an older table stays older, in its own slot and until that is forgotten", () => {
  const { marks, isOlder } = marksAt(100, 50);
  expect([isOlder(99, 50), isOlder(99, 51), isOlder(0, 0, 16_383)]).toEqual([true, true, false]);
  marks.forget(7);
  expect(isOlder(0, 0)).toBe(false);
});
