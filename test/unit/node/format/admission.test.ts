/** The limits of the admission rules (A1, A2, G1, G7, N2, N3). */
import { expect, test } from "vitest";

import { markerText, parseMarker } from "../../../../src/node/marker-text.ts";
import {
  admit,
  type AdmitRequest,
  isOutside,
  isSameIncarnation,
  isTurnDue,
  NEUTRAL_ADMISSION,
  quarantineEndUs,
} from "../../../../src/node/format/admission.ts";
import { admissionOf, serverOf } from "../../support/admission.ts";
import { markerOf } from "../../support/markers.ts";

const SERVER = serverOf("run:id");
const TERMS = { clockWindowMs: 0, leadMs: 0 };
const OLD = markerOf("run:id", 0);

const again = (more: Partial<AdmitRequest>, nowUs: number) =>
  admit(OLD, SERVER, admissionOf("run:id", more), TERMS, nowUs);

test("A2: a first marker records no TTLs, and its floor is the current time", () => {
  expect(OLD).toMatchObject({ incarnation: "run:id:0", floor: 0, ttlMs: 0, earlierTtlMs: 0, turnUs: 0 });
});

test("G4: a declaration that names an incarnation is refused unless that one continues", () => {
  const repeat = { declared: "init", onlyFor: OLD.incarnation } as const;
  const refusal = { kind: "other-incarnation", nowUs: 9 };
  expect(again(repeat, 9)).toMatchObject({ marker: { incarnation: OLD.incarnation, declared: "init" } });
  expect(again({ ...repeat, onlyFor: "run:id:1" }, 9)).toEqual(refusal);
  expect(again({ ...repeat, notBeforeUs: 1 }, 9)).toEqual(refusal);
  expect(admit(undefined, SERVER, admissionOf("run:id", repeat), TERMS, 9)).toEqual(refusal);
});

test("A1: an admission without declarations leaves the marker unchanged", () => {
  expect(again({}, 5_000)).toEqual({ kind: "admitted", nowUs: 5_000, marker: OLD });
  expect(NEUTRAL_ADMISSION.tauUs).toBe(0);
});

test.each(["other:id", "run:other"])(
  "refuses an admission meant for the different incarnation %s",
  (incarnation) => {
    expect(again({ incarnation }, 5)).toEqual({ kind: "other-incarnation", nowUs: 5 });
  },
);

test("G3: refuses an admission whose time is outside the clock window", () => {
  const request = admissionOf("run:id", { tauUs: 1_001 });
  expect(admit(undefined, SERVER, request, { ...TERMS, clockWindowMs: 1 }, 0)).toEqual({
    kind: "clock",
    nowUs: 0,
  });
  expect([-1_001, -1_000, 1_000, 1_001].map((tauUs) => isOutside(tauUs, 0, 1))).toEqual([
    true,
    false,
    false,
    true,
  ]);
});

test("G1: an unchanged replication id confirms the incarnation, even without a history", () => {
  expect(isSameIncarnation(OLD, { ...SERVER, history: "", wasReplica: true })).toBe(true);
});

test.each([
  [{}, {}, true],
  [{ wasReplica: true }, {}, false],
  [{ history: "1" }, {}, false],
  [{ history: "" }, { history: "" }, false],
])("G1: with a new replication id, %j and a marker with %j continue: %s", (server, marker, continues) => {
  expect(isSameIncarnation({ ...OLD, ...marker }, serverOf("run:new", server))).toBe(continues);
});

test("A2: the first floor is leadMs ahead of the clock", () => {
  const reply = admit(undefined, SERVER, admissionOf("run:id"), { ...TERMS, leadMs: 3 }, 5);
  expect(reply).toMatchObject({ marker: { floor: 3_005 } });
});

test("N3: a turn makes the recorded ttl the earlier one, for as long as it lasts", () => {
  expect(admit({ ...OLD, ttlMs: 7 }, SERVER, admissionOf("run:id"), TERMS, 5)).toMatchObject({
    marker: { ttlMs: 0, earlierTtlMs: 7, turnUs: 7_005 },
  });
});

test("G7: an incarnation continues for staleAfterMs after its last contact", () => {
  expect(again({ staleAfterMs: 1 }, 1_000)).toMatchObject({ marker: { sinceUs: 0, contactUs: 1_000 } });
  expect(again({ staleAfterMs: 1 }, 1_001)).toMatchObject({ marker: { sinceUs: 1_001 } });
});

test("G3: a marker can record a forgotten TTL of 0", () => {
  expect(again({ forgot: { of: OLD.incarnation, ttlMs: 0 } }, 0)).toMatchObject({
    marker: { forgotTtlMs: 0 },
  });
});

test("N2, N3: a 1 ms quarantine and a 1 ms TTL both take effect", () => {
  expect(quarantineEndUs(OLD, 1)).toBe(1_000);
  expect([0, 1].map((ttlMs) => isTurnDue({ ...OLD, ttlMs }, 0))).toEqual([false, true]);
});

test.each(["incarnation", "replicationId"])("rejects a marker with an empty %s", (field) => {
  expect(parseMarker(markerText({ ...OLD, [field]: "" }))).toBeUndefined();
});

test("A2: a new incarnation inherits the TTLs and a higher floor, unless the floor is reset", () => {
  const kept = { ttlMs: 1, earlierTtlMs: 2, turnUs: 3, floor: 900 };
  const next = (resetsFloor: boolean) =>
    admit({ ...OLD, ...kept }, serverOf("new:id"), admissionOf("new:id", { resetsFloor }), TERMS, 50);
  expect(next(false)).toMatchObject({ marker: { ...kept, sinceUs: 50 } });
  expect(next(true)).toMatchObject({ marker: { floor: 50 } });
});

test.each<[string, Partial<AdmitRequest>, object]>([
  [
    "G8: correcting an incarnation's age doesn't lower the floor",
    { youngSinceUs: 10 },
    { floor: 900, sinceUs: 10 },
  ],
  ["G4: init resets the incarnation's age", { declared: "init" }, { floor: 900, sinceUs: 50 }],
  ["G1: the marker records a reset of the eviction count", {}, { evictedKeys: 0 }],
])("%s", (_, request, marker) => {
  expect(
    admit({ ...OLD, floor: 900, evictedKeys: 5 }, SERVER, admissionOf("run:id", request), TERMS, 50),
  ).toMatchObject({ marker });
});

test("rejects a marker without a floor", () => {
  expect(parseMarker(markerText({ ...OLD, floor: 77 }).replace("|77|", "||"))).toBeUndefined();
});
