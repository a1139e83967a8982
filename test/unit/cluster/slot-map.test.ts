/** Parsing of slot maps from Redis 6 to 8 and from services that hide addresses, and of malformed replies. */
import { expect, test } from "vitest";

import { viewIn } from "../../../src/cluster/mandate.ts";
import { rangesIn } from "../../../src/cluster/slot-map.ts";

test.each([
  [[[0, 5, ["10.0.0.1", 7001, "id"]]], [{ first: 0, last: 5, host: "10.0.0.1", port: 7001 }]],
  [
    [[0, 5, ["10.0.0.1", 7001, "id", ["hostname", "a"]], ["10.0.0.2", 7002, "id2", []]]],
    [{ first: 0, last: 5, host: "10.0.0.1", port: 7001 }],
  ],
  [[[0, 5, ["", 7001, "id"]]], [{ first: 0, last: 5, host: "asked", port: 7001 }]],
  [[[0, 5, [null, 7001, "id"]]], [{ first: 0, last: 5, host: "asked", port: 7001 }]],
  [[[0, 5, ["?", 7001, "id"]]], [{ first: 0, last: 5, host: "asked", port: 7001 }]],
  [[[0, 5, ["?", 7001, "id", ["ip", "10.0.0.3"]]]], [{ first: 0, last: 5, host: "10.0.0.3", port: 7001 }]],
  [
    [[0, 5, ["?", 7001, "id", ["other", "ip", "ip", "10.0.0.3"]]]],
    [{ first: 0, last: 5, host: "10.0.0.3", port: 7001 }],
  ],
  [[[0, 5, ["?", 7001, "id", ["ip", ""]]]], [{ first: 0, last: 5, host: "asked", port: 7001 }]],
  [[], []],
  ["OK", []],
  [[[0, 16_384, ["a", 1, "id"]]], []],
  [[[0, 5]], []],
])("CLUSTER SLOTS %j", (answer, ranges) => {
  expect(rangesIn(answer, "asked")).toEqual(ranges);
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
