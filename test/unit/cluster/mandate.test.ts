/** D1, at its bounds. spec/exhaustive/cluster.test.ts shows why the rule is enough. */
import { expect, test } from "vitest";

import { ClusterMandate, ownerIn, type SlotMap } from "../../../src/redis/mandate/cluster.ts";

const rangesOf = (owner: string) => [
  { first: 0, last: 1, id: "b" },
  { first: 2, last: 3, id: owner },
  { first: 4, last: 4, id: "c" },
  { first: 5, last: 5, id: "b" },
];
const naming = (owner: string, askedAt: number): SlotMap => ({ ranges: rangesOf(owner), askedAt });
const by = (maps: Record<string, SlotMap>) => new ClusterMandate((id) => maps[id], 0);

test("a range has both of its ends", () => {
  expect([1, 2, 3, 4, 6].map((slot) => ownerIn(rangesOf("a"), slot))).toEqual([
    "b",
    "a",
    "a",
    "c",
    undefined,
  ]);
});

test("a mandate counts from 0.5 s before the oldest map of the latest majority, and lasts 2 s", () => {
  const mandate = by({ a: naming("a", 1_000), b: naming("a", 3_000), c: naming("a", 2_000) });
  expect(mandate.confirm(2, "a", 0)).toEqual({ epoch: 0, askedAt: 1_500 });
  expect(mandate.confirm(2, "a", 3_500)).toEqual({ epoch: 0, askedAt: 1_500 });
  expect(mandate.confirm(2, "a", 3_501)).toHaveProperty("fault");
});

test("a primary that names another server, or has no map, is no witness", () => {
  const own = { a: naming("a", 1_000) };
  expect(by({ ...own, b: naming("a", 1_000) }).confirm(2, "a", 1_000)).toHaveProperty("askedAt");
  expect(by({ ...own, b: naming("d", 1_000) }).confirm(2, "a", 1_000)).toHaveProperty("fault");
  expect(by({}).confirm(2, "a", 1_000)).toHaveProperty("fault");
});

test("an admission needs all primaries, by maps from after the reading", () => {
  const most = { a: naming("a", 1_000), b: naming("a", 1_000) };
  const all = by({ ...most, c: naming("a", 1_000) });
  expect(all.confirmAdmission(2, "a", 1_000, 1_000)).toEqual({ epoch: 0 });
  expect(all.confirmAdmission(2, "a", 1_001, 1_001)).toHaveProperty("fault");
  expect(by(most).confirmAdmission(2, "a", 1_000, 1_000)).toHaveProperty("fault");
  expect(by({}).confirmAdmission(2, "a", 1_000, 1_000)).toHaveProperty("fault");
  const lone = by({ a: { ranges: [{ first: 0, last: 5, id: "a" }], askedAt: 1_000 } });
  expect(lone.confirmAdmission(2, "a", 1_000, 1_000)).toEqual({ epoch: 0 });
});
