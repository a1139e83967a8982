/** D1: when a map counts as current. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../src/clock/virtual-clock.ts";
import { ClusterMandate, viewIn } from "../../../src/cluster/mandate.ts";

const masterOf = (epoch: number, ownEpoch: number) => ({ view: { epoch, ownEpoch, askedAt: 0 } });
type Master = ReturnType<typeof masterOf> | { view: undefined };

test("only a mandate of 0 ms is valid without a map", () => {
  const mandates = [0, 1, 1_000].map((ms) => new ClusterMandate(ms, new VirtualClock()));
  expect(mandates.map(({ isValid }) => isValid)).toEqual([true, false, false]);
  expect(mandates[0]).toMatchObject({ epoch: 0, isMapCurrent: false });
});

test("the map of a server that has not been polled is not current", () => {
  const mandate = new ClusterMandate<Master>(1, new VirtualClock());
  mandate.expectMap({ view: undefined })([]);
  expect(mandate.isMapCurrent).toBe(false);
});

test.each([
  [499, false],
  [500, true],
])("a map read %d ms after an election, and not from its winner, is current: %s", (ms, isCurrent) => {
  const clock = new VirtualClock();
  const [mandate, master] = [new ClusterMandate<Master>(1, clock), masterOf(1, 0)];
  mandate.heard(1);
  const heardAt = clock.now();
  clock.skip(ms);
  mandate.expectMap(master)([master]);
  expect([mandate.isMapCurrent, mandate.mapCountsFrom]).toEqual([isCurrent, heardAt + ms - 500]);
});

test("while an election is open, only a fresh map renews the mandate", () => {
  const clock = new VirtualClock(0);
  const [mandate, master] = [new ClusterMandate<Master>(2_000, clock), masterOf(0, -1)];
  mandate.expectMap(master)([master]);
  clock.skip(1_500);
  master.view.askedAt = 1_500;
  mandate.renew();
  expect(mandate.isValid).toBe(true);
  clock.skip(1);
  expect(mandate.isValid).toBe(false);
});

test("without a mandate, an open election does not age the map", () => {
  const [mandate, master] = [new ClusterMandate<Master>(0, new VirtualClock()), masterOf(0, -1)];
  mandate.expectMap(master)([master]);
  expect(mandate.mapCountsFrom).toBe(Infinity);
});

test("a cluster without epochs has had no election, which only a client without a guard believes", () => {
  const views = [false, true].map((needsEpochs) => viewIn("cluster_state:ok\r\n", needsEpochs));
  expect(views).toEqual([{ epoch: 0, ownEpoch: 0, isOk: true }, undefined]);
});

test("masters that agree with an outdated map renew nothing", () => {
  const [mandate, master] = [new ClusterMandate<Master>(2_000, new VirtualClock(0)), masterOf(0, 0)];
  mandate.expectMap(master)([master]);
  mandate.heard(1);
  mandate.renew();
  expect(mandate.isValid).toBe(false);
});

test("a cluster that is down and reports no epochs gives no view", () => {
  expect(viewIn("cluster_state:fail\r\n", false)).toBeUndefined();
});
