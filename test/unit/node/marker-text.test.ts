/** Writing and parsing the marker. */
import { describe, expect, test } from "vitest";

import type { Marker } from "../../../src/node/lock-node.ts";
import { knownNode, markerText, otherVersionOf, parseMarker } from "../../../src/node/marker-text.ts";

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
  "a marker is read as it was written",
  (marker) => {
    expect(parseMarker(markerText(marker))).toEqual(marker);
  },
);

test.each([4, 6, 7, 8, 9, 10, 11, 13])("a marker whose field %i is no integer is foreign", (field) => {
  const fields = markerText(MARKER).split("|");
  for (const text of ["often", "nan", "1.5", "1e400"])
    expect(parseMarker(fields.with(field, text).join("|"))).toBeUndefined();
});

test.each([undefined, null, "", "x", "1|", `${markerText(MARKER)}|more`])("%j is no marker", (text) => {
  expect(parseMarker(text)).toBeUndefined();
  expect(otherVersionOf(text)).toBeUndefined();
});

test("the marker of another version is recognized by its version, and nothing else of it is read", () => {
  const later = markerText(MARKER).replace(/^1/, "12");
  expect(otherVersionOf(later)).toBe("12");
  expect(parseMarker(later)).toBeUndefined();
});

describe("a call carries", () => {
  const TERMS = { silenceMs: 2_000, usualTtlMs: 1_000 };

  test("N3: the marker only if it notes the usual ttl", () => {
    expect(knownNode(MARKER, TERMS).marker).toBe(markerText(MARKER));
    expect(knownNode(MARKER, { ...TERMS, usualTtlMs: 1_001 }).marker).toBe(MARKER.incarnation);
  });

  test("N2: the end of the quarantine", () => {
    expect(knownNode(MARKER, TERMS).votesFromUs).toBe(5_000_000 + 2_000_000);
    expect(knownNode(MARKER, { ...TERMS, silenceMs: 0 }).votesFromUs).toBe(0);
    expect(knownNode({ ...MARKER, declared: "init" }, TERMS).votesFromUs).toBe(0);
  });

  test("N4: the floor", () => {
    expect(knownNode({ ...MARKER, floor: 9_000_000 }, TERMS).floor).toBe(9_000_000);
  });
});

test("a reply that is not a string is no marker, whatever it prints as", () => {
  const text = `1|master_replid:id|run:id:1||1||1|0|0|0|0|1||`;
  expect(parseMarker(text)).toBeDefined();
  expect(parseMarker([text])).toBeUndefined();
  expect(otherVersionOf(`2${text.slice(1)}`)).toBe("2");
  expect(otherVersionOf([`2${text.slice(1)}`])).toBeUndefined();
});
