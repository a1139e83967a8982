/** Writing and parsing the marker. */
import { describe, expect, test } from "vitest";

import type { Marker } from "../../../src/node/lock-node.ts";
import {
  firstFloorOf,
  knownNode,
  markerText,
  otherVersionOf,
  parseMarker,
} from "../../../src/node/marker-text.ts";

const MARKER: Marker = {
  incarnation: "run:repl:5",
  replicationId: "a".repeat(40),
  history: "0/0/0/-",
  sinceUs: 5_000_000,
  declared: undefined,
  floor: 9,
  ttlMs: 1_000,
  earlierTtlMs: 0,
  turnUs: 7,
  evictedKeys: 0,
  contactUs: 6,
  options: "restartGuard=strict nodes=3",
  forgotTtlMs: 300,
};

test.each([MARKER, { ...MARKER, forgotTtlMs: undefined, declared: "init" } as const])(
  "a marker survives serializing and parsing",
  (marker) => {
    expect(parseMarker(markerText(marker))).toEqual(marker);
  },
);

test.each([4, 6, 7, 8, 9, 10, 11, 13])("rejects a marker whose field %i isn't an integer", (field) => {
  const fields = markerText(MARKER).split("|");
  for (const text of ["often", "nan", "1.5", "1e400"])
    expect(parseMarker(fields.with(field, text).join("|"))).toBeUndefined();
});

test.each([undefined, null, "", "x", "1|", `${markerText(MARKER)}|more`])(
  "rejects the malformed marker %j",
  (text) => {
    expect(parseMarker(text)).toBeUndefined();
    expect(otherVersionOf(text)).toBeUndefined();
  },
);

test("reads only the version number from another version's marker", () => {
  const later = markerText(MARKER).replace(/^1/, "12");
  expect(otherVersionOf(later)).toBe("12");
  expect(parseMarker(later)).toBeUndefined();
});

describe("what a request carries", () => {
  const TERMS = { quarantineMs: 2_000, usualTtlMs: 1_000 };

  test("N3: a request carries the full marker only if the marker covers the default TTL", () => {
    expect(knownNode(MARKER, TERMS).marker).toBe(markerText(MARKER));
    expect(knownNode(MARKER, { ...TERMS, usualTtlMs: 1_001 }).marker).toBe(MARKER.incarnation);
  });

  test("N2: a request carries the end of the quarantine", () => {
    expect(knownNode(MARKER, TERMS).votesFromUs).toBe(5_000_000 + 2_000_000);
    expect(knownNode(MARKER, { ...TERMS, quarantineMs: 0 }).votesFromUs).toBe(0);
    expect(knownNode({ ...MARKER, declared: "init" }, TERMS).votesFromUs).toBe(0);
  });

  test("N4: a request carries the fence floor", () => {
    expect(knownNode({ ...MARKER, floor: 9_000_000 }, TERMS).floor).toBe(9_000_000);
  });
});

test("a non-string reply is never parsed as a marker", () => {
  const text = `1|master_replid:id|run:id:1||1||1|0|0|0|0|1||`;
  expect(parseMarker(text)).toBeDefined();
  expect(parseMarker([text])).toBeUndefined();
  expect(otherVersionOf(`2${text.slice(1)}`)).toBe("2");
  expect(otherVersionOf([`2${text.slice(1)}`])).toBeUndefined();
});

test("A2: the first floor is leadMs after the time in the incarnation's name, unless the floor is lower", () => {
  const incarnation = "run:repl:123456789012";
  expect(firstFloorOf({ ...MARKER, incarnation, floor: 9e15 }, 3)).toBe(123_456_792_012);
  expect(firstFloorOf({ ...MARKER, incarnation, floor: 9 }, 3)).toBe(9);
});
