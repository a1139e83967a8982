/** How long the clients that the servers have seen keep a restarted server out. */
import { expect, test } from "vitest";

import { type ClientGuard, guardText, notesToKeep } from "../../../src/fleet/lists/client-notes.ts";
import { KEPT_MS, type Note, NOTES_MAX, type Sighting } from "../../../src/fleet/lists/list-record.ts";
import type { Marker } from "../../../src/node/lock-node.ts";
import { DEFAULT_GUARD, guardsSeen, quarantineLeft } from "../../../src/operator/client-guards.ts";
import { safetyValuesOf } from "../../../src/options/safety-terms.ts";

const NOW_US = 1_800_000_000_000_000;

function marker(more: Partial<Marker> = {}): Marker {
  const ttls = { ttlMs: 0, earlierTtlMs: 0, turnUs: 0, forgotTtlMs: 0 };
  const server = { replicationId: "r", history: "", evictedKeys: 0, contactUs: 0, floor: 0 };
  return {
    ...ttls,
    ...server,
    incarnation: "new",
    sinceUs: NOW_US,
    declared: undefined,
    options: "",
    ...more,
  };
}

function sighting(notes: readonly Note[], more?: Partial<Marker>): Sighting {
  return { nowUs: NOW_US, marker: marker(more), entries: [], notes };
}

function note(ttlMs: number, msAgo = 0, nodes = 3): Note {
  const text = guardText({ ...DEFAULT_GUARD, quarantineTtlMs: ttlMs, maxTtlMs: ttlMs }, nodes);
  return { kind: "guard", text, value: NOW_US - msAgo * 1_000 };
}

function leftMs(
  guard: Partial<ClientGuard>,
  own: Partial<Marker> = {},
  failoverMs = 0,
  notes: Note[] = [],
): number {
  const others = [sighting([], { ttlMs: 20_000 }), sighting([])];
  const admitted = { ...sighting(notes), marker: marker(own), failoverMs };
  return quarantineLeft(admitted, others, [{ ...DEFAULT_GUARD, ...guard }]).leftMs;
}

test("the guard that is assumed for --quarantine-ttl waits as long as a quorum's default", () => {
  expect(safetyValuesOf({ mode: "quorum", maxTtlMs: 10_000 })).toMatchObject(DEFAULT_GUARD);
});

test("the wait covers a forgotten lock, and a strict client's maxTtlMs until that lock is known (G3)", () => {
  expect(leftMs({})).toBe(10_300);
  expect(leftMs({ maxTtlMs: 100_000 }, { forgotTtlMs: 30_000 })).toBe(30_500);
  expect(leftMs({ maxTtlMs: 100_000 }, { forgotTtlMs: undefined })).toBe(101_200);
  expect(leftMs({}, { forgotTtlMs: undefined })).toBe(20_400);
});

test("a declaration ends the wait, unless a failover came later (G4, P4)", () => {
  expect(leftMs({}, { declared: "init" })).toBe(-Infinity);
  expect(leftMs({}, { declared: "init" }, 2_000)).toBe(12_300);
});

test("a client's note on its own quarantine counts only for that incarnation", () => {
  const noteOn = (text: string): Note[] => [{ kind: "quarantine", text, value: 50_000 }];
  expect([leftMs({}, {}, 0, noteOn("new")), leftMs({}, {}, 0, noteOn("old"))]).toEqual([50_000, 10_300]);
});

test("a marker is a guess unless a note describes its client, and clients of a single server don't count", () => {
  const options = note(5_000).text.replace(/ maxTtlMs=.*/, "");
  const seen = (notes: Note[]) => guardsSeen([sighting(notes, { options })]);
  expect(seen([note(90_000, 0, 1)])).toMatchObject([{ quarantineTtlMs: 5_000, isGuess: true }]);
  expect(seen([note(5_000, 7), note(5_000, 900)])).toMatchObject([{ isGuess: false, seenMsAgo: 7 }]);
});

test("of many clients, the servers keep the slowest that ran within 30 days", () => {
  const many = Array.from({ length: NOTES_MAX }, (_, index) => note(1_000 * (index + 1)));
  const kept = notesToKeep([sighting(many), sighting([note(99_000, KEPT_MS + 1)])]);
  expect(kept).toEqual(many.toReversed().slice(0, NOTES_MAX / 2));
});
