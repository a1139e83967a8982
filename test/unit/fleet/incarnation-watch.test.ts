/** What one client knows at first hand of the incarnations behind a name. Instants are ms, node times µs. */
import { describe, expect, test } from "vitest";

import { outstandingTtlMs } from "../../../src/fleet/guard/admission-rules.ts";
import { IncarnationWatch } from "../../../src/fleet/guard/incarnation-watch.ts";
import type { Marker } from "../../../src/node/lock-node.ts";
import { markerOf } from "../support/markers.ts";

/** The node's time at instant 0. */
const NODE_US = 1_800_000_000_000_000;
const nodeUs = (at: number) => NODE_US + at * 1_000;

function marker(sinceUs: number, incarnation = "run:replication"): Marker {
  const none = {
    ttlMs: 0,
    earlierTtlMs: 0,
    turnUs: 0,
    evictedKeys: 0,
    contactUs: sinceUs,
    options: "",
    forgotTtlMs: undefined,
  };
  return { incarnation, replicationId: "", history: "", sinceUs, declared: undefined, floor: 0, ...none };
}

function met(runId: string, incarnation: string | undefined, askedAt: number, turnUs = 0) {
  const stored = incarnation === undefined ? undefined : { ...marker(0, incarnation), turnUs };
  return { runId, marker: stored, askedAt };
}

describe("G6: another server under the same name", () => {
  test("an incarnation must have begun after the last reply from the server it replaced", () => {
    const watch = new IncarnationWatch();
    watch.noteReading(met("A", undefined, 0));
    expect(watch.notBeforeUs(nodeUs(0), 0)).toBe(0);
    watch.noteReading(met("B", undefined, 100));
    watch.heard(240, 250);
    watch.noteReading(met("A", undefined, 400));
    expect(watch.notBeforeUs(nodeUs(400), 400)).toBe(nodeUs(250));
    expect(watch.notBeforeUs(nodeUs(500), 500)).toBe(nodeUs(250));
  });

  test.each([
    ["another server", false, met("B", "two", 1_000)],
    ["another server behind Sentinel", true, met("B", "two", 1_000)],
    ["another incarnation", false, met("A", "two", 1_000)],
  ])(
    "%s must have begun after a vote, although an older reading was noted after it",
    (_, needsMandate, next) => {
      const watch = Object.assign(new IncarnationWatch(), { needsMandate });
      watch.noteReading(met("A", "one", 0));
      watch.accept(marker(nodeUs(0), "one"), nodeUs(0), 0, 0);
      // The replies to two questions may come in either order.
      if (needsMandate) for (const askedAt of [900, 500]) watch.confirmed(askedAt, true);
      watch.heard(800, 850);
      watch.noteReading(met("A", "one", 100));
      watch.noteReading(next);
      expect(watch.notBeforeUs(nodeUs(1_000), 1_000)).toBe(nodeUs(800));
    },
  );

  test.each([
    ["nothing", 100],
    ["a vote", 250],
    ["a third incarnation", 250],
  ])("with %s between two readings, a new incarnation must have begun after %i ms", (between, at) => {
    const watch = new IncarnationWatch();
    watch.noteReading(met("A", "one", 100));
    watch.accept(marker(nodeUs(0), "one"), nodeUs(100), 100, 100);
    watch.noteReading(met("A", "two", 200));
    if (between === "a vote") watch.heard(250, 260);
    if (between === "a third incarnation") watch.noteReading(met("A", "three", 250));
    watch.noteReading(met("A", "two", 300));
    expect(watch.notBeforeUs(nodeUs(300), 300)).toBe(nodeUs(at));
  });

  test("a new incarnation of the same server must have begun after the last request to the old incarnation", () => {
    const watch = new IncarnationWatch();
    watch.noteReading(met("A", "one", 0));
    watch.accept(marker(nodeUs(-9_000), "one"), nodeUs(0), 0, 0);
    watch.heard(240, 250);
    watch.noteReading(met("A", "one", 300));
    expect(watch.notBeforeUs(nodeUs(300), 300)).toBe(0);
    watch.noteReading(met("A", undefined, 350));
    expect(watch.notBeforeUs(nodeUs(350), 350)).toBe(0);
    watch.noteReading(met("A", "two", 400));
    expect(watch.notBeforeUs(nodeUs(400), 400)).toBe(nodeUs(350));
  });

  test("trusts an incarnation that inherited its predecessor's TTL record to have its locks", () => {
    const watch = new IncarnationWatch();
    watch.noteReading(met("A", "one", 0, 7_000));
    watch.accept(marker(nodeUs(0), "one"), nodeUs(0), 0, 0);
    watch.noteReading(met("A", "two", 400, 7_000));
    expect(watch.notBeforeUs(nodeUs(400), 400)).toBe(0);
    watch.noteReading(met("A", "three", 500, 7_001));
    expect(watch.notBeforeUs(nodeUs(500), 500)).toBe(nodeUs(400));
  });

  test("doesn't assume that two incarnations without TTL records have the same locks", () => {
    const watch = new IncarnationWatch();
    watch.noteReading(met("A", "one", 0));
    watch.accept(marker(nodeUs(0), "one"), nodeUs(0), 0, 0);
    watch.noteReading(met("A", "two", 400));
    expect(watch.notBeforeUs(nodeUs(400), 400)).toBe(nodeUs(0));
  });

  test("a later clock correction doesn't invalidate an accepted incarnation", () => {
    const watch = new IncarnationWatch();
    watch.noteReading(met("A", undefined, 0));
    watch.noteReading(met("B", undefined, 100));
    watch.accept(marker(nodeUs(90)), nodeUs(100), 100, 100);
    expect(watch.notBeforeUs(nodeUs(100) + 10_000, 100)).toBe(0);
    watch.noteReading(met("B", undefined, 200));
    expect(watch.notBeforeUs(nodeUs(200) + 10_000, 200)).toBe(0);
  });
});

describe("G8: a node's clock that jumps ahead during a quarantine", () => {
  function watched(): IncarnationWatch {
    const watch = new IncarnationWatch();
    watch.noteReading(met("A", undefined, 0));
    watch.accept(marker(nodeUs(-500)), nodeUs(0), 0, 0);
    watch.quarantineMs(10_000, 0);
    return watch;
  }
  const hourAhead = nodeUs(2_000) + 3_600_000_000;

  test("a clock jump doesn't make an incarnation older than the client has observed", () => {
    const watch = watched();
    expect(watch.oldEnoughAt(10_000)).toBe(9_500);
    expect(watch.youngSinceUs(marker(nodeUs(-500)), nodeUs(2_000), 2_000, 0.01)).toBe(0);
    expect(watch.youngSinceUs(marker(nodeUs(-500)), hourAhead, 2_000, 0.01)).toBe(hourAhead - 2_500_000);
  });

  test("a reply that was read late doesn't count as a clock jump", () => {
    const watch = new IncarnationWatch();
    watch.accept(marker(nodeUs(-500)), nodeUs(0), 0, 3_000);
    expect(watch.youngSinceUs(marker(nodeUs(-500)), nodeUs(3_000), 3_000, 0.01)).toBe(0);
    expect(watch.oldEnoughAt(10_000)).toBe(12_500);
  });

  test("ignores a clock jump after the quarantine, or for a readmitted incarnation", () => {
    const watch = watched();
    expect(watch.youngSinceUs(marker(nodeUs(1_000)), hourAhead, 2_000, 0.01)).toBe(0);
    watch.hasLeftQuarantine = true;
    expect(watch.youngSinceUs(marker(nodeUs(-500)), hourAhead, 2_000, 0.01)).toBe(0);
  });

  test("an incarnation that begins in the future serves the full quarantine", () => {
    const watch = new IncarnationWatch();
    watch.accept(marker(nodeUs(60_000)), nodeUs(0), 0, 0);
    expect(watch.oldEnoughAt(1_000)).toBe(1_000);
  });
});

describe("N2: how old an incarnation must be", () => {
  test("the quarantine grows to the longest requested, and is fixed once it has ended", () => {
    const watch = new IncarnationWatch();
    watch.accept(marker(nodeUs(0)), nodeUs(0), 0, 0);
    expect([10, 60, 20].map((wanted) => watch.quarantineMs(wanted, 0))).toEqual([10, 60, 60]);
    watch.hasLeftQuarantine = true;
    expect(watch.quarantineMs(1_000, 0)).toBe(60);
  });

  test("a longer provisional quarantine applies until the forgotten TTL is known", () => {
    const watch = new IncarnationWatch();
    watch.accept(marker(nodeUs(0)), nodeUs(0), 3, 5);
    expect(watch.quarantineMs(10, 100)).toBe(100);
    expect([2, 4, 5, 6].map((askedAt) => watch.isSettled(askedAt, 0))).toEqual([false, false, true, true]);
    // A request that was granted before may still be on its way to the other nodes for 2 W.
    expect([204, 205].map((askedAt) => watch.isSettled(askedAt, 100))).toEqual([false, true]);
    expect(watch.quarantineMs(20, 0)).toBe(20);
    watch.hasLeftQuarantine = true;
    expect(watch.quarantineMs(10, 100)).toBe(20);
  });

  test("a provisional quarantine that seems to have ended keeps its length, for the node to check", () => {
    const watch = new IncarnationWatch();
    watch.accept(marker(nodeUs(0)), nodeUs(0), 0, 0);
    expect(watch.quarantineMs(10, 100)).toBe(100);
    watch.hasLeftQuarantine = true;
    expect(watch.quarantineMs(10, 0)).toBe(100);
  });

  test("remembers the TTLs of earlier incarnations until their locks have expired", () => {
    const watch = new IncarnationWatch();
    watch.note(marker(1, "first"), 1_000, 0);
    watch.note(marker(1, "first"), 50, 10);
    expect(watch.formerTtlMs(10)).toBe(0);
    watch.note(marker(2, "second"), 80, 100);
    watch.note(marker(3, "third"), 0, 200);
    expect([200, 999, 1_000].map((at) => watch.formerTtlMs(at))).toEqual([1_000, 1_000, 0]);
    watch.note(marker(3, "third"), 30, 1_100);
    watch.note(marker(4, "fourth"), 0, 1_110);
    expect([1_129, 1_130].map((at) => watch.formerTtlMs(at))).toEqual([30, 0]);
  });

  test("a new incarnation starts a new quarantine", () => {
    const watch = new IncarnationWatch();
    watch.accept(marker(nodeUs(0)), nodeUs(0), 0, 0);
    watch.quarantineMs(60, 0);
    watch.hasLeftQuarantine = true;
    watch.accept(marker(nodeUs(500)), nodeUs(500), 500, 500);
    expect(watch.quarantineMs(10, 0)).toBe(10);
  });
});

describe("time limits of G3, G6 and G8", () => {
  const NOW_US = 1_800_000_000_000_000;
  const [FIRST, SECOND] = [markerOf("run:a", NOW_US), markerOf("run:b", NOW_US)];

  /** Has read the marker at instant 0, when its incarnation began. */
  function watchOf(marker: Marker): IncarnationWatch {
    const watch = new IncarnationWatch();
    watch.noteReading({ runId: "run", marker, askedAt: 0 });
    watch.accept(marker, NOW_US, 0, 0);
    return watch;
  }

  test("no quarantine can end before the first marker is read", () => {
    const watch = new IncarnationWatch();
    expect([watch.hasLeftQuarantine, watch.quarantineMs(0, 0), watch.oldEnoughAt(0)]).toEqual([
      false,
      0,
      Infinity,
    ]);
  });

  test("G6: a different server discards the accepted incarnation, and must have begun after the last reading", () => {
    const watch = watchOf(FIRST);
    watch.noteReading({ runId: "other", marker: undefined, askedAt: 50 });
    expect([watch.incarnation, watch.notBeforeUs(NOW_US, 50)]).toEqual([undefined, NOW_US - 50_000]);
  });

  test("G6: an unrelated incarnation must have begun after the last answered request", () => {
    const watch = watchOf(FIRST);
    watch.heard(30, 31);
    watch.heard(20, 32);
    expect(watch.askedAt).toBe(30);
    watch.noteReading({ runId: "run", marker: SECOND, askedAt: 50 });
    expect(watch.notBeforeUs(NOW_US, 50)).toBe(NOW_US - 20_000);
  });

  test("G6: a reply that names no incarnation counts against another server, but not against the next incarnation", () => {
    const notBeforeUs = (runId: string) => {
      const watch = watchOf(FIRST);
      watch.heard(10, 11);
      watch.heard(30, 31, false);
      watch.noteReading({ runId, marker: SECOND, askedAt: 50 });
      return watch.notBeforeUs(NOW_US, 50);
    };
    expect([notBeforeUs("other"), notBeforeUs("run")]).toEqual([NOW_US - 19_000, NOW_US - 40_000]);
  });

  test("A2: a marker with the same TTL generation counts as a successor", () => {
    const watch = watchOf({ ...FIRST, turnUs: 1 });
    watch.noteReading({ runId: "run", marker: { ...SECOND, turnUs: 1 }, askedAt: 50 });
    expect(watch.notBeforeUs(NOW_US, 50)).toBe(0);
  });

  test("N2: rereading a marker keeps its age and quarantine, and a new incarnation resets both", () => {
    const watch = watchOf(FIRST);
    watch.quarantineMs(500, 0);
    watch.accept(FIRST, NOW_US + 400_000, 10, 10);
    expect([watch.oldEnoughAt(500), watch.quarantineMs(0, 0)]).toEqual([500, 500]);
    watch.accept(SECOND, NOW_US, 10, 10);
    expect([watch.oldEnoughAt(500), watch.quarantineMs(0, 0)]).toEqual([510, 0]);
  });

  test("G8: a node's clock counts as having jumped once it is more than 1 s ahead", () => {
    const youngSince = (jumpUs: number) => watchOf(FIRST).youngSinceUs(FIRST, NOW_US + jumpUs, 0, 0);
    expect([youngSince(1_000_000), youngSince(1_000_001)]).toEqual([0, NOW_US + 1_000_001]);
  });

  test("G3: an incarnation doesn't inherit its predecessor's TTL", () => {
    const watch = new IncarnationWatch();
    watch.note(FIRST, 1_000, 0);
    watch.note(SECOND, 200, 900);
    watch.note(FIRST, 0, 1_000);
    expect([999, 1_099, 1_100].map((at) => watch.formerTtlMs(at))).toEqual([200, 200, 0]);
  });

  test("G3: a new marker has no outstanding TTL", () => {
    expect(outstandingTtlMs(FIRST, NOW_US)).toBe(0);
  });

  test("G8: drift within the allowance doesn't count as a clock jump", () => {
    const watch = new IncarnationWatch();
    watch.accept(FIRST, NOW_US, 500, 500);
    const youngSince = (nodeMs: number) => watch.youngSinceUs(FIRST, NOW_US + nodeMs * 1_000, 10_500, 0.01);
    expect([youngSince(11_100), youngSince(11_101)]).toEqual([0, NOW_US + 1_101_000]);
  });

  test("G3: remembers the longest TTL that an earlier incarnation recorded", () => {
    const watch = new IncarnationWatch();
    watch.note(FIRST, 100, 0);
    watch.note(FIRST, 900, 50);
    watch.note(SECOND, 0, 60);
    expect(watch.formerTtlMs(949)).toBe(900);
  });
});
