/** M7: which slot maps give a primary its mandate, and which let its quarantine begin. spec/model has every order of events. */
import { expect, test } from "vitest";

import { ownerIn, type SlotMap, Witnesses } from "../../../src/cluster/witnesses.ts";

/** Slots 0 and 1 belong to `owner`, 2 to b and 3 to c. */
function naming(owner: string, askedAt = 1_000): SlotMap {
  const ranges = [owner, owner, "b", "c"].map((id, slot) => ({ first: slot, last: slot, id }));
  return { ranges, askedAt };
}

const clusterOf = (maps: Record<string, SlotMap>) => new Witnesses((id) => maps[id]);

/** For slot 0: since when the server has a mandate, and whether its quarantine may begin. */
const standingOf = (id: string, witnesses: Witnesses) => [
  witnesses.confirmedAt(0, id),
  witnesses.areUnanimous(0, id, 0),
];

test("a mandate counts from 0.5 s before the oldest map that its majority needs", () => {
  const cluster = clusterOf({ a: naming("a", 1_100), b: naming("a", 1_000), c: naming("a", 1_200) });
  expect(cluster.confirmedAt(0, "a")).toBe(600);
});

test("only maps that were asked for after the reading of an incarnation admit it", () => {
  const cluster = clusterOf({ a: naming("a", 1_001), b: naming("a", 1_000), c: naming("a", 1_001) });
  expect([1_000, 1_001].map((readAt) => cluster.areUnanimous(0, "a", readAt))).toEqual([true, false]);
});

test("the winner of an election gets nothing by its own map", () => {
  const cluster = clusterOf({ a: naming("a"), b: naming("a"), c: naming("a"), d: naming("d") });
  expect(standingOf("d", cluster)).toEqual([-Infinity, false]);
});

test("while one other primary names the winner, both have a mandate, and neither may be admitted", () => {
  const cluster = clusterOf({ a: naming("a"), b: naming("a"), c: naming("d"), d: naming("d") });
  for (const id of ["a", "d"]) expect(standingOf(id, cluster)).toEqual([500, false]);
});

test("a primary that was replaced is no witness for one that knows it", () => {
  expect(clusterOf({ a: naming("a"), b: naming("d") }).confirmedAt(2, "b")).toBe(-Infinity);
});

test("a server that has given no map gets nothing", () => {
  expect(standingOf("a", clusterOf({ b: naming("a"), c: naming("a") }))).toEqual([-Infinity, false]);
});

test("the only primary of a cluster is its own witness", () => {
  const cluster = clusterOf({ a: { ranges: [{ first: 0, last: 9, id: "a" }], askedAt: 1_000 } });
  expect(standingOf("a", cluster)).toEqual([500, true]);
});

test("a range has its first and its last slot", () => {
  const ranges = [{ first: 5, last: 7, id: "a" }];
  expect([4, 5, 7, 8].map((slot) => ownerIn(ranges, slot))).toEqual([undefined, "a", "a", undefined]);
});
