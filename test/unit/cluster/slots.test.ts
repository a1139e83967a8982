/** All clients must compute the same hash slots and the same names for internal keys. */
import { expect, test } from "vitest";

import { checkSlots, SLOT_COUNT, slotOf, tableOf, tagOf } from "../../../src/cluster/slots.ts";

// Expected values are from `CLUSTER KEYSLOT` on a real server.
test.each([
  ["", 0],
  ["a", 15495],
  ["123456789", 12739],
  ["{a}:fence", 15495],
  ["a{b", 13340],
  ["x{a}y{b}", 15495],
  ["käse", 7438],
])("the key %j hashes to slot %i", (key, slot) => {
  expect(slotOf(key)).toBe(slot);
});

test("each slot has a unique hash tag that is stable across versions", () => {
  const tags = Array.from({ length: SLOT_COUNT }, (_, slot) => tagOf(slot));
  expect(new Set(tags).size).toBe(SLOT_COUNT);
  for (const slot of tags.keys()) expect(slotOf(tableOf(slot))).toBe(slot);
  expect([0, 1, 5_461, 16_383].map(tagOf)).toEqual(["3560", "22179", "18403", "39296"]);
});

test("throws for a slot number out of range", () => {
  expect(() => tagOf(SLOT_COUNT)).toThrow("bug: there is no slot 16384");
});

test("requires all keys of a lock to share a slot, prefix included", () => {
  expect(() => checkSlots(["{a}1", "{a}2"], "")).not.toThrow();
  expect(() => checkSlots(["a", "b"], "{app}")).not.toThrow();
  expect(() => checkSlots(["a", "b"], "app:")).toThrow(/one hash slot of the cluster/);
});

test.each(["a}", "{}a", "{}a{b}", "{}"])("rejects the key %s, whose } ends no tag", (key) => {
  expect(() => checkSlots([key], "")).toThrow(/key must have no } in cluster mode/);
});

test.each(["a{b", "{a}b}", "{a}{}", "x{a}"])("accepts the key %s", (key) => {
  expect(() => checkSlots([key], "")).not.toThrow();
});
