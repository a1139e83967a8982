/** D3: when ADMIT may trust what the client has read, instead of calling INFO. */
import { expect, test } from "vitest";

import { namesIncarnationOf, reportedFacts } from "../../../src/fleet/admission-rules.ts";
import { AdmittingFleet } from "../support/admitting-fleet.ts";
import { infoOf } from "../support/guarded-nodes.ts";
import { markerOf } from "../support/markers.ts";

const { terms } = new AdmittingFleet(1);
const OWN = markerOf("run:id", 0, { history: "h" });
const SERVER = infoOf({ marker: OWN, evictedKeys: 3 });

test("a marker names an incarnation by both ids", () => {
  const markers = [OWN, markerOf("other:id", 0), markerOf("run:other", 0), undefined];
  expect(markers.map((marker) => namesIncarnationOf(SERVER, marker))).toEqual([true, false, false, false]);
});

test.each([undefined, markerOf("other:id", 0)])(
  "a slot that is new anyway takes the facts of its server (%#)",
  (old) => {
    expect(reportedFacts(SERVER, old, terms)).toEqual({ history: "h", isAll: true, evictedKeys: 3 });
  },
);

test("but not those of another incarnation, and a slot that may continue is checked", () => {
  expect(reportedFacts({ ...SERVER, replicationId: "new" }, undefined, terms)).toEqual({
    history: "",
    isAll: false,
  });
  expect(reportedFacts(SERVER, OWN, terms)).toEqual({ history: "h", isAll: false });
});

test("unless scripts cannot read the ids", () => {
  expect(reportedFacts(SERVER, OWN, { ...terms, infoInScripts: false }).isAll).toBe(true);
  expect(reportedFacts({ ...SERVER, lacks: ["run_id"] }, OWN, terms).isAll).toBe(true);
});
