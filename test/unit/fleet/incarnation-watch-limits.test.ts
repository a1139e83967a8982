/** The exact instants of G3, G6 and G8. */
import { expect, test } from "vitest";

import { outstandingTtlMs } from "../../../src/fleet/admission-rules.ts";
import { IncarnationWatch } from "../../../src/fleet/incarnation-watch.ts";
import type { Marker } from "../../../src/node/lock-node.ts";
import { markerOf } from "../support/markers.ts";

const NOW_US = 1_800_000_000_000_000;
const [FIRST, SECOND] = [markerOf("run:a", NOW_US), markerOf("run:b", NOW_US)];

/** Has read the marker at instant 0, when its incarnation began. */
function watchOf(marker: Marker): IncarnationWatch {
  const watch = new IncarnationWatch();
  watch.meet({ runId: "run", marker, askedAt: 0 });
  watch.accept(marker, NOW_US, 0, 0);
  return watch;
}

test("nothing is assumed before the first marker", () => {
  const watch = new IncarnationWatch();
  expect([watch.hasLeftQuarantine, watch.quarantineMs(0, 0), watch.oldEnoughAt(0)]).toEqual([
    false,
    0,
    Infinity,
  ]);
});

test("G6: another server ends the accepted incarnation, and must have begun after the last reading", () => {
  const watch = watchOf(FIRST);
  watch.meet({ runId: "other", marker: undefined, askedAt: 50 });
  expect([watch.incarnation, watch.notBeforeUs(NOW_US, 50)]).toEqual([undefined, NOW_US - 50_000]);
});

test("G6: an unrelated marker must have begun after the latest request that was answered", () => {
  const watch = watchOf(FIRST);
  watch.heard(30, 31);
  watch.heard(20, 32);
  watch.meet({ runId: "run", marker: SECOND, askedAt: 50 });
  expect(watch.notBeforeUs(NOW_US, 50)).toBe(NOW_US - 20_000);
});

test("A2: a marker with the same turn is a successor", () => {
  const watch = watchOf({ ...FIRST, turnUs: 1 });
  watch.meet({ runId: "run", marker: { ...SECOND, turnUs: 1 }, askedAt: 50 });
  expect(watch.notBeforeUs(NOW_US, 50)).toBe(0);
});

test("N2: a second reading keeps the age and the quarantine, and a new incarnation resets both", () => {
  const watch = watchOf(FIRST);
  watch.quarantineMs(500, 0);
  watch.accept(FIRST, NOW_US + 400_000, 10, 10);
  expect([watch.oldEnoughAt(500), watch.quarantineMs(0, 0)]).toEqual([500, 500]);
  watch.accept(SECOND, NOW_US, 10, 10);
  expect([watch.oldEnoughAt(500), watch.quarantineMs(0, 0)]).toEqual([510, 0]);
});

test("G8: a node's clock has jumped once it is more than 1 s ahead", () => {
  const youngSince = (jumpUs: number) => watchOf(FIRST).youngSinceUs(FIRST, NOW_US + jumpUs, 0, 0);
  expect([youngSince(1_000_000), youngSince(1_000_001)]).toEqual([0, NOW_US + 1_000_001]);
});

test("G3: an incarnation does not inherit the ttl of the one before", () => {
  const watch = new IncarnationWatch();
  watch.note(FIRST, 1_000, 0);
  watch.note(SECOND, 200, 900);
  watch.note(FIRST, 0, 1_000);
  expect([999, 1_099, 1_100].map((at) => watch.formerTtlMs(at))).toEqual([200, 200, 0]);
});

test("G3: a new marker has no outstanding ttl", () => {
  expect(outstandingTtlMs(FIRST, NOW_US)).toBe(0);
});

test("G8: the client's own drift is no jump", () => {
  const watch = new IncarnationWatch();
  watch.accept(FIRST, NOW_US, 500, 500);
  const youngSince = (nodeMs: number) => watch.youngSinceUs(FIRST, NOW_US + nodeMs * 1_000, 10_500, 0.01);
  expect([youngSince(11_100), youngSince(11_101)]).toEqual([0, NOW_US + 1_101_000]);
});

test("G3: a longer ttl replaces a shorter one", () => {
  const watch = new IncarnationWatch();
  watch.note(FIRST, 100, 0);
  watch.note(FIRST, 900, 50);
  watch.note(SECOND, 0, 60);
  expect(watch.formerTtlMs(949)).toBe(900);
});
