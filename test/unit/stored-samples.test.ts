/** Today's parsers read the samples of test/stored without loss. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { readRecord } from "../../src/fleet/lists/list-record.ts";
import { parseSchedule, scheduleText } from "../../src/locker/periods/stored-schedule.ts";
import { markerText, parseMarker } from "../../src/node/marker-text.ts";
import { decodeEntry } from "../../src/node/wire/upkeep-codec.ts";
import { mandateText, parseMandate } from "../../src/redis/mandate/record.ts";
import { MODES } from "../stored/sample.ts";
import { MANDATE, MARKER, sampleOf, valuesOf, VERSIONS } from "../stored/versions.ts";

test.each(VERSIONS.flatMap((version) => MODES.map((mode) => [version, mode] as const)))(
  "the markers, mandate records and lists of %s in %s mode are read without loss",
  async (version, mode) => {
    const { keys } = sampleOf(version, mode);
    const markers = valuesOf(keys, MARKER);
    expect(markers).not.toEqual([]);
    for (const text of markers) expect(markerText(parseMarker(text)!)).toBe(text);
    for (const text of valuesOf(keys, MANDATE)) expect(mandateText(parseMandate(text)!)).toBe(text);
    for (const text of valuesOf(keys, /\{lists\}$/)) {
      const { entries, notes } = await readRecord({ call: () => Promise.resolve([text]) });
      const values = text.split("\n").map((line): unknown => JSON.parse(line.split("\t")[1] ?? ""));
      expect([...notes.map(({ value }) => value), ...entries]).toEqual(values);
    }
    const listed = valuesOf(keys, /\{records\}$/).filter((member) => member.startsWith("{t}"));
    for (const key of listed.flatMap((entry) => decodeEntry(entry).keys))
      expect(Object.keys(keys)).toContain(`${key}:fence`);
  },
);

test("a marker that `first-use` declared before 0.8.0 opens, and counts as undeclared (G4)", () => {
  const [text = ""] = valuesOf(sampleOf("0.1.0", "quorum").keys, MARKER);
  expect(parseMarker(text.replace("|init|", "|first-use|"))).toEqual({
    ...parseMarker(text),
    declared: undefined,
  });
  expect(parseMarker(text)?.declared).toBe("init");
});

test("the schedule in spec/keys.md is read without loss, also with a further field", () => {
  const [text = ""] =
    /period=.*/.exec(readFileSync(new URL("../../spec/keys.md", import.meta.url), "utf8")) ?? [];
  for (const more of ["", " later=1"]) expect(scheduleText(parseSchedule(text + more)!)).toBe(text);
});
