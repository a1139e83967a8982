/** D1: which slot maps give a primary its mandate, and which let its quarantine begin. spec/exhaustive has every order of events. */
import { expect, test } from "vitest";

import { ClusterMandate, ownerIn, type SlotMap } from "../../../../src/redis/mandate/cluster.ts";

const NO_MAJORITY = {
  fault: "a majority of the masters has not confirmed lately that it still serves the slot",
};
const NOT_ALL = { fault: "not every master of the cluster has confirmed lately that it serves the slot" };

/** Slots 0 and 1 belong to `owner`, 2 to b and 3 to c. */
function naming(owner: string, askedAt = 1_000): SlotMap {
  const ranges = [owner, owner, "b", "c"].map((id, slot) => ({ first: slot, last: slot, id }));
  return { ranges, askedAt };
}

const clusterOf = (maps: Record<string, SlotMap>, driftFactor = 0) =>
  new ClusterMandate((id) => maps[id], driftFactor);

test("a mandate counts from 0.5 s before the oldest map that its majority needs", () => {
  const mandate = clusterOf({ a: naming("a", 1_100), b: naming("a", 1_000), c: naming("a", 1_200) });
  expect(mandate.confirm(0, "a", 1_200)).toEqual({ epoch: 0, askedAt: 600 });
});

test.each([
  [0, 2_500],
  [0.1, 2_300],
])("with a drift of %d, maps from 1,000 ms count until %i ms", (driftFactor, until) => {
  const mandate = clusterOf({ a: naming("a"), b: naming("a"), c: naming("a") }, driftFactor);
  expect([until, until + 1].map((now) => mandate.confirm(0, "a", now))).toEqual([
    { epoch: 0, askedAt: 500 },
    NO_MAJORITY,
  ]);
  expect([until, until + 1].map((now) => mandate.confirmAdmission(0, "a", now, 0))).toEqual([
    { epoch: 0 },
    NOT_ALL,
  ]);
});

test("only maps that were asked for after the reading of an incarnation admit it", () => {
  const mandate = clusterOf({ a: naming("a", 1_001), b: naming("a", 1_000), c: naming("a", 1_001) });
  expect([1_000, 1_001].map((readAt) => mandate.confirmAdmission(0, "a", 1_001, readAt))).toEqual([
    { epoch: 0 },
    NOT_ALL,
  ]);
});

test("the winner of an election gets nothing by its own map", () => {
  const mandate = clusterOf({ a: naming("a"), b: naming("a"), c: naming("a"), d: naming("d") });
  expect([mandate.confirm(0, "d", 1_000), mandate.confirmAdmission(0, "d", 1_000, 0)]).toEqual([
    NO_MAJORITY,
    NOT_ALL,
  ]);
});

test("while one other primary names the winner, both have a mandate, and neither may be admitted", () => {
  const mandate = clusterOf({ a: naming("a"), b: naming("a"), c: naming("d"), d: naming("d") });
  for (const id of ["a", "d"]) {
    expect(mandate.confirm(0, id, 1_000)).toEqual({ epoch: 0, askedAt: 500 });
    expect(mandate.confirmAdmission(0, id, 1_000, 0)).toEqual(NOT_ALL);
  }
});

test("a primary that was replaced is no witness for one that knows it", () => {
  const mandate = clusterOf({ a: naming("a"), b: naming("d") });
  expect(mandate.confirm(2, "b", 1_000)).toEqual(NO_MAJORITY);
});

test("a server that has given no map gets nothing", () => {
  const mandate = clusterOf({ b: naming("a"), c: naming("a") });
  expect([mandate.confirm(0, "a", 1_000), mandate.confirmAdmission(0, "a", 1_000, 0)]).toEqual([
    NO_MAJORITY,
    NOT_ALL,
  ]);
});

test("the only primary of a cluster is its own witness", () => {
  const mandate = clusterOf({ a: { ranges: [{ first: 0, last: 9, id: "a" }], askedAt: 1_000 } });
  expect([mandate.confirm(0, "a", 1_000), mandate.confirmAdmission(0, "a", 1_000, 0)]).toEqual([
    { epoch: 0, askedAt: 500 },
    { epoch: 0 },
  ]);
});

test("a range has its first and its last slot", () => {
  const ranges = [{ first: 5, last: 7, id: "a" }];
  expect([4, 5, 7, 8].map((slot) => ownerIn(ranges, slot))).toEqual([undefined, "a", "a", undefined]);
});
