/** Parsing of slot maps from Redis 6 to 8 and from services that hide addresses, and of malformed replies. */
import { expect, test } from "vitest";

import { rangesIn } from "../../../src/cluster/slot-map.ts";
import { readMapOf } from "../../../src/cluster/views.ts";

test.each([
  [[[0, 5, ["10.0.0.1", 7001, "id"]]], [{ first: 0, last: 5, host: "10.0.0.1", port: 7001, id: "id" }]],
  [
    [[0, 5, ["10.0.0.1", 7001, "id", ["hostname", "a"]], ["10.0.0.2", 7002, "id2", []]]],
    [
      {
        first: 0,
        last: 5,
        host: "10.0.0.1",
        port: 7001,
        id: "id",
        replicas: [{ host: "10.0.0.2", port: 7002, id: "id2" }],
      },
    ],
  ],
  [[[0, 5, ["a", 7001, "id"], "malformed"]], [{ first: 0, last: 5, host: "a", port: 7001, id: "id" }]],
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
  expect(rangesIn(answer, "asked")).toEqual(ranges.map((range) => ({ replicas: [], ...range })));
});

test("servers that list different replicas still agree on the slot map", () => {
  const signatureOf = (...servers: unknown[]) =>
    readMapOf(rangesIn([[0, 5, ...servers]], "asked"), 0)?.signature;
  expect(signatureOf(["a", 7001, "id"], ["b", 7002, "id2"])).toBe(signatureOf(["a", 7001, "id"]));
  expect(signatureOf(["a", 7001, "id"])).not.toBe(signatureOf(["a", 7001, "other"]));
});
