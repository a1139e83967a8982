/** src/upgrade reads the samples of test/stored. */
import { describe, expect, test } from "vitest";

import * as stored from "../../src/upgrade/stored.ts";
import { MODES } from "../stored/sample.ts";
import { MARKER, sampleOf, valuesOf, VERSIONS } from "../stored/versions.ts";

describe.each(VERSIONS.flatMap((version) => MODES.map((mode) => [version, mode] as const)))(
  "the data of %s in %s mode",
  (version, mode) => {
    const { keys, place, tokens } = sampleOf(version, mode);

    test("its markers name their server and a horizon", () => {
      const markers = valuesOf(keys, MARKER).map((text) => stored.parseMarker(text, 1e6 * place.seconds));
      expect(markers).not.toEqual([]);
      for (const marker of markers) {
        expect(marker).toMatchObject({ replicationId: place.replicationId, sinceUs: -Infinity, evicted: 0 });
        expect(marker?.horizonMs).toBeGreaterThanOrEqual(40_000);
      }
    });

    test("its tokens lead to their locks, records and readers", () => {
      for (const token of Object.values(tokens)) {
        expect(stored.proposalIn(token)).toBe(token.fence);
        for (const key of token.keys) expect(stored.isOldLock(keys[key]?.value)).toBe(true);
        for (const key of token.keys) expect(keys).toHaveProperty([stored.recordOf(key)]);
        for (const key of token.shared ?? [])
          expect(keys[stored.readersOf(key)]?.value).toContain(token.holder);
      }
    });
  },
);

test("the record of clients has their lists and horizons", () => {
  const text = String(sampleOf("0.8.0", "quorum").keys[stored.CLIENTS]?.value);
  const lists = stored.listsIn(text);
  expect(lists.map(({ prefix, nodes }) => [prefix, nodes.length])).toEqual([
    ["", 1],
    ["other:", 2],
  ]);
  for (const list of lists) expect(stored.listIdOf(list)).toBe(list.id);
  expect(stored.notesIn(text).map(({ ms }) => ms)).toEqual([40_000, 40_000]);
});

test("today's note is no sign of 0.8.0", () => {
  const id = stored.noteIdOf("restartGuard=strict clockWindowMs=0 quarantineTtlMs=1", 1, 10_000);
  expect(id).toContain("quarantineTtlMs=10000 nodes=1");
  expect(stored.notesIn(`${id}\t1`)).toEqual([]);
});

test.each(["a", "{a}", "{a}b", "a{b}", "{}", "{{a}}", "a:fence"])(
  "the record of %s leads back to it",
  (key) => {
    expect(stored.keyWithRecord(stored.recordOf(key))).toBe(key);
  },
);
