/** D1 holds even if topology.ts forgets a step. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../src/clock/virtual-clock.ts";
import { ClusterMandate, SETTLE_MS, viewIn } from "../../../src/cluster/mandate.ts";

function cluster() {
  const clock = new VirtualClock();
  const master = (ownEpoch: number) => ({ view: { epoch: 3, ownEpoch, askedAt: 0 } });
  const masters = [master(1), master(2), master(3)] as const;
  const mandate = new ClusterMandate(2_000, clock);
  const poll = (epoch: number) => {
    for (const { view } of masters) Object.assign(view, { epoch, askedAt: clock.now() });
    mandate.renew();
    return mandate.isValid;
  };
  mandate.heard(3);
  mandate.expectMap(masters[2])(masters);
  mandate.renew();
  return { clock, masters, mandate, poll };
}

test("covers only the owner of a slot, until it expires", () => {
  const { clock, masters, mandate } = cluster();
  clock.skip(2_000);
  expect(masters.map((master) => mandate.covers(1, master))).toEqual([false, true, false]);
  clock.skip(1);
  expect(mandate.covers(1, masters[1])).toBe(false);
});

test("masters that know a newer election renew nothing", () => {
  const { clock, poll } = cluster();
  clock.skip(3_000);
  expect([poll(4), poll(3)]).toEqual([false, true]);
});

test("after an election, the map of a master that did not win counts only once the result has spread", () => {
  const { clock, masters, mandate, poll } = cluster();
  clock.skip(3_000);
  mandate.heard(4);
  expect([poll(3), poll(4)]).toEqual([false, false]);
  const validAfter = [SETTLE_MS - 1, 1].map((ms) => {
    clock.skip(ms);
    mandate.expectMap(masters[0])(masters);
    return poll(4);
  });
  expect(validAfter).toEqual([false, true]);
});

test.each([
  [
    "cluster_state:ok\r\ncluster_current_epoch:7\r\ncluster_my_epoch:3\r\n",
    { epoch: 7, ownEpoch: 3, isOk: true },
  ],
  [
    "cluster_state:fail\r\ncluster_current_epoch:7\r\ncluster_my_epoch:3\r\n",
    { epoch: 7, ownEpoch: 3, isOk: false },
  ],
  ["", undefined],
  [[1], undefined],
])("CLUSTER INFO %j", (answer, view) => {
  expect(viewIn(answer, true)).toEqual(view);
});

test("a service without the numbers of elections is enough for a client without a guard", () => {
  const answer = "cluster_state:ok\r\ncluster_slots_assigned:16384\r\n";
  expect([true, false].map((needsEpochs) => viewIn(answer, needsEpochs)?.epoch)).toEqual([undefined, 0]);
});
