/** Parsing CLUSTER INFO, and choosing the slot map to follow. */
import { expect, test } from "vitest";

import { bestSource, readMapOf, viewIn } from "../../../src/cluster/views.ts";

const EPOCHS = "cluster_current_epoch:7\r\ncluster_my_epoch:3\r\n";

test.each([
  [`cluster_state:ok\r\n${EPOCHS}`, { epoch: 7, ownEpoch: 3, isOk: true }],
  [`cluster_state:fail\r\n${EPOCHS}`, { epoch: 7, ownEpoch: 3, isOk: false }],
  ["", undefined],
  [[1], undefined],
])("parses the CLUSTER INFO reply %j", (answer, view) => {
  expect(viewIn(answer)).toEqual(view);
});

test("a working cluster that reports no epochs counts as epoch 0", () => {
  expect(["ok", "fail"].map((state) => viewIn(`cluster_state:${state}\r\n`))).toEqual([
    { epoch: 0, ownEpoch: 0, isOk: true },
    undefined,
  ]);
});

function server(owner: string, epoch: number, ownEpoch: number, askedAt = 0) {
  const map = readMapOf([{ first: 0, last: 1, id: owner, host: owner, port: 1, replicas: [] }], askedAt);
  return { owner, view: { epoch, ownEpoch, isOk: true }, map };
}

test.each([
  [false, "winner"],
  [true, "old"],
])("an unannounced winner's map is followed only without a guard (guard: %s)", (isGuarded, owner) => {
  const servers = [server("old", 4, 2), server("winner", 4, 4), server("old", 4, 3)];
  expect(bestSource(servers, isGuarded)?.owner).toBe(owner);
});

test("under a guard, maps from before a pause don't outnumber a new one", () => {
  const servers = [server("old", 3, 1), server("old", 3, 2), server("winner", 4, 3, 2_001)];
  expect(bestSource(servers, true)?.owner).toBe("winner");
});
