/** Parsing of slot maps from Redis 6 to 8 and from services that hide addresses, and of malformed replies. */
import { expect, test } from "vitest";

import { rangesIn } from "../../../src/cluster/slot-map.ts";

test.each([
  [[[0, 5, ["10.0.0.1", 7001, "id"]]], [{ first: 0, last: 5, host: "10.0.0.1", port: 7001, id: "id" }]],
  [
    [[0, 5, ["10.0.0.1", 7001, "id", ["hostname", "a"]], ["10.0.0.2", 7002, "id2", []]]],
    [{ first: 0, last: 5, host: "10.0.0.1", port: 7001, id: "id" }],
  ],
  [[[0, 5, ["", 7001, "id"]]], [{ first: 0, last: 5, host: "asked", port: 7001, id: "id" }]],
  [[[0, 5, [null, 7001, "id"]]], [{ first: 0, last: 5, host: "asked", port: 7001, id: "id" }]],
  [[[0, 5, ["?", 7001, "id"]]], [{ first: 0, last: 5, host: "asked", port: 7001, id: "id" }]],
  [
    [[0, 5, ["?", 7001, "id", ["ip", "10.0.0.3"]]]],
    [{ first: 0, last: 5, host: "10.0.0.3", port: 7001, id: "id" }],
  ],
  [
    [[0, 5, ["?", 7001, "id", ["other", "ip", "ip", "10.0.0.3"]]]],
    [{ first: 0, last: 5, host: "10.0.0.3", port: 7001, id: "id" }],
  ],
  [[[0, 5, ["?", 7001, "id", ["ip", ""]]]], [{ first: 0, last: 5, host: "asked", port: 7001, id: "id" }]],
  [[[0, 5, ["a", 7001]]], [{ first: 0, last: 5, host: "a", port: 7001, id: "a:7001" }]],
  [[], []],
  ["OK", []],
  [[[0, 16_384, ["a", 1, "id"]]], []],
  [[[0, 5]], []],
])("parses the CLUSTER SLOTS reply %j", (answer, ranges) => {
  expect(rangesIn(answer, "asked")).toEqual(ranges);
});
