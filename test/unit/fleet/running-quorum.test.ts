/** Which recorded lists stop a command that guessed its mode. */
import { expect, test } from "vitest";

import { runningQuorum } from "../../../src/fleet/lists/other-lists.ts";

const NOW_US = 1e15;
const NONE = -Infinity;

/** Each list has one letter for a server, and the seconds since its last use, or since its first and its last. */
test.each<[string, Record<string, number | number[]>, number | "unknown", boolean]>([
  ["a quorum that has just locked", { abc: 5 }, NONE, true],
  ["an idle quorum", { abc: 600 }, 599_000, true],
  ["an idle quorum that grew from this server", { abc: 600, ab: 605, a: 610 }, 603_000, true],
  ["an idle quorum beside a single client", { a: 5, abc: 600 }, 700_000, true],
  ["an idle quorum, without CLIENT LIST", { abc: 600 }, "unknown", true],
  ["an idle quorum that has reconnected", { abc: 600 }, 2_000, true],
  ["a quorum that is gone, beside another command that is starting", { abc: 600 }, 1_000, false],
  ["an idle quorum, and a single job since", { a: 5, abc: 600 }, 600_000, true],
  ["a quorum that is gone", { abc: 11 }, NONE, false],
  ["a quorum that single clients replaced", { a: [600, 5], abc: 600 }, 600_000, false],
  ["the same, if they recorded their list late", { a: [100, 5], abc: 600 }, 110_000, false],
  ["the same, without CLIENT LIST", { a: 5, abc: 600 }, "unknown", false],
  ["a quorum that shrank in steps", { ab: 500, abc: 600 }, 700_000, false],
  ["a quorum of two, which needs this server", { ab: 1 }, 700_000, false],
])("%s", (_, lists, connectedMs, stops) => {
  const keys = { prefix: "", shard: "" };
  const entries = Object.entries(lists).map(([names, ageS]) => ({
    ...keys,
    nodes: names.split("").map((name) => ({ name })),
    maxTtlMs: 10_000,
    firstUs: NOW_US - Math.max(...[ageS].flat()) * 1e6,
    lastUs: NOW_US - Math.min(...[ageS].flat()) * 1e6,
    confirmedUs: 0,
  }));
  const sighting = { nowUs: NOW_US, marker: undefined, notes: [], entries };
  expect(runningQuorum({ ...keys, nodes: [{ name: "a", sighting }] }, connectedMs) !== undefined).toBe(stops);
});
