/** Each rule of a node. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";

import { outstandingTtlMs } from "../../../../src/fleet/guard/admission-rules.ts";
import type { Marker, Request, Vote } from "../../../../src/node/lock-node.ts";
import type { AdmitRequest, ServerFacts } from "../../../../src/node/format/admission.ts";
import { IDS, LuaNode } from "../../support/lua-node.ts";
import type { ScriptTerms } from "../../../../src/node/format/terms.ts";
import { admissionOf, serverOf } from "../../support/admission.ts";
import { START_US, SteppedNode, waiter } from "../../support/stepped-node.ts";

const NOW_US = 1_800_000_000_000_000;
const WINDOW_MS = 100;
const LEAD_US = 100_000;
const TTL_MS = 1_000;
const NEW_ID = "c".repeat(40);
const RESTARTED = `${NEW_ID}:${NEW_ID}`;

const TERMS: ScriptTerms = {
  incarnation: IDS,
  clockWindowMs: WINDOW_MS,
  leadMs: WINDOW_MS,
  fenceTtlMs: 86_400_000,
  lingerMs: 0,
  quarantineMs: 0,
};

/** Requests name the current incarnation by default. */
class Node extends LuaNode {
  override apply(request: Request, terms: ScriptTerms, nowUs: number): Vote {
    const met = terms.incarnation === TERMS.incarnation ? this.marker?.incarnation : undefined;
    return super.apply(request, { ...terms, incarnation: met ?? terms.incarnation }, nowUs);
  }
}

/** A node with a new incarnation, admitted at `nowUs`. */
function admitted(nowUs: number, more: Partial<AdmitRequest> = {}): Node {
  const node = new Node(serverOf(TERMS.incarnation));
  node.admit(admissionOf(TERMS.incarnation, { tauUs: nowUs, ...more }), TERMS, nowUs);
  return node;
}

function acquire(proposal: number, nowUs: number, more: Partial<Request & { op: "acquire" }> = {}): Request {
  return { op: "acquire", keys: ["k"], holder: "v", proposal, tauUs: nowUs, ttlMs: TTL_MS, ...more };
}

/** By this time the floor of the admission is in the past. */
const LATER_US = NOW_US + 2 * LEAD_US;

describe("A2: the floor of a node that lost its data", () => {
  test("after a data loss, the floor covers every fence that the node may have granted", () => {
    const furthest = LATER_US + LEAD_US;
    expect(admitted(NOW_US).apply(acquire(furthest, LATER_US), TERMS, LATER_US).kind).toBe("granted");
    // A new incarnation at the same instant must not grant the token again.
    const forgetful = admitted(LATER_US);
    expect(forgetful.apply(acquire(furthest, LATER_US), TERMS, LATER_US)).toMatchObject({ reason: "stale" });
    expect(forgetful.marker?.floor).toBe(furthest);
  });

  test("readmitting a node with an old marker never lowers the floor", () => {
    const restored = new Node(serverOf(RESTARTED), {
      ...markerOf(admitted(NOW_US)),
      floor: NOW_US + 50 * LEAD_US,
    });
    restored.admit(admissionOf(RESTARTED, { tauUs: NOW_US }), TERMS, NOW_US);
    expect(restored.marker?.floor).toBe(NOW_US + 50 * LEAD_US);
  });

  test("only an explicit reset lowers a floor that lies in the future", () => {
    const node = admitted(NOW_US);
    const floor = NOW_US + LEAD_US;
    const setBack = NOW_US - 3_600_000_000;
    admitAgain(node, setBack, { declared: "init" });
    expect(node.marker?.floor).toBe(floor);
    admitAgain(node, setBack, { declared: "init", resetsFloor: true });
    expect(node.marker?.floor).toBe(setBack + LEAD_US);
  });
});

describe("N11: dropping the record of a free key", () => {
  const LOCK = { keys: ["k"], holder: "v" };
  const fenceOf = (node: Node, nowUs: number) => node.inspect(["k"], nowUs).keys[0]?.fence;
  /** A key that was locked and released with this fence. */
  function used(fence: number): Node {
    const node = admitted(NOW_US);
    expect(node.apply(acquire(fence, LATER_US), TERMS, LATER_US).kind).toBe("granted");
    node.apply({ op: "release", ...LOCK, proposal: fence, wakes: true }, TERMS, LATER_US);
    return node;
  }

  test("after a record is dropped, the floor rejects its fence even if the clock steps back", () => {
    const node = used(LATER_US);
    expect(node.forget({ keys: ["k"], floor: LATER_US + 5 }, LATER_US + 10)).toBe(1);
    expect([fenceOf(node, LATER_US), node.marker?.floor]).toEqual([0, LATER_US + 5]);
    for (const nowUs of [LATER_US, LATER_US - 1_000])
      expect(node.apply(acquire(LATER_US, nowUs), TERMS, nowUs)).toMatchObject({ reason: "stale" });
  });

  test("keeps a record if its fence is above the floor or its lock is held", () => {
    const node = used(LATER_US);
    expect(node.forget({ keys: ["k"], floor: LATER_US - 1 }, LATER_US)).toBe(0);
    expect(fenceOf(node, LATER_US)).toBe(LATER_US);
    const nowUs = LATER_US + 10;
    node.apply(acquire(nowUs, nowUs), TERMS, nowUs);
    expect(node.forget({ keys: ["k"], floor: nowUs }, nowUs)).toBe(0);
    expect(fenceOf(node, nowUs)).toBe(nowUs);
  });

  test("dropping records never raises the floor above the node's clock", () => {
    const node = used(LATER_US);
    const { floor } = markerOf(node);
    expect(node.forget({ keys: ["k"], floor: LATER_US }, LATER_US - 1)).toBe(0);
    expect([fenceOf(node, LATER_US), node.marker?.floor]).toEqual([LATER_US, floor]);
  });
});

function markerOf(node: Node): Marker {
  const { marker } = node;
  if (marker === undefined) throw new Error("never admitted");
  return marker;
}

function admitAgain(node: Node, nowUs: number, more: Partial<AdmitRequest> = {}): void {
  node.admit(admissionOf(TERMS.incarnation, { tauUs: nowUs, ...more }), TERMS, nowUs);
}

describe("N3: recording the longest outstanding TTL", () => {
  const granted = (node: Node, atUs: number, ttlMs: number) =>
    node.apply({ ...acquire(atUs, atUs, { ttlMs }), keys: [`k${atUs}`] }, TERMS, atUs).kind;
  const outstanding = (node: Node, nowUs: number) => outstandingTtlMs(markerOf(node), nowUs);

  test("records a long TTL immediately, and keeps it until the lock has expired", () => {
    const node = admitted(NOW_US);
    expect(outstanding(node, LATER_US)).toBe(0);
    expect(granted(node, LATER_US, TTL_MS)).toBe("granted");
    expect(granted(node, LATER_US + 1, 60 * TTL_MS)).toBe("granted");
    const ends = LATER_US + 1 + 60 * TTL_MS * 1_000;
    for (let at = LATER_US + 2; at < ends; at += TTL_MS * 1_000) {
      granted(node, at, TTL_MS);
      expect(outstanding(node, at)).toBe(60 * TTL_MS);
    }
  });

  test("the recorded TTL shrinks again some time after a long lock has expired", () => {
    const node = admitted(NOW_US);
    granted(node, LATER_US, 60 * TTL_MS);
    const long = 60 * TTL_MS * 1_000;
    for (let at = LATER_US; at <= LATER_US + 2 * long; at += TTL_MS * 1_000) {
      admitAgain(node, at);
      granted(node, at, TTL_MS);
    }
    const later = LATER_US + 2 * long + 1;
    expect(outstanding(node, later)).toBe(TTL_MS);
    for (let looks = 0; looks < 3; looks++) admitAgain(node, later + looks * 2 * TTL_MS * 1_000);
    expect(outstanding(node, later + 4 * TTL_MS * 1_000)).toBe(0);
  });

  test("the recorded TTL covers every outstanding lock for any sequence of grants", async () => {
    const ttlMsOf = fc.integer({ min: 1, max: 9_000 });
    const steps = fc.array(fc.record({ waitMs: fc.nat(5_000), ttlMs: ttlMsOf, isLookedAfter: fc.boolean() }));
    await fc.assert(
      fc.property(steps, (list) => {
        const node = admitted(NOW_US);
        const locks: { endsUs: number; ttlMs: number }[] = [];
        let at = LATER_US;
        for (const { waitMs, ttlMs, isLookedAfter } of list) {
          at += waitMs * 1_000 + 1;
          if (isLookedAfter) admitAgain(node, at);
          const living = locks.filter(({ endsUs }) => endsUs > at).map((lock) => lock.ttlMs);
          expect(outstanding(node, at)).toBeGreaterThanOrEqual(Math.max(0, ...living));
          if (granted(node, at, ttlMs) === "granted") locks.push({ endsUs: at + ttlMs * 1_000, ttlMs });
        }
      }),
    );
  });
});

describe("N2: the quarantine of a young incarnation", () => {
  const SILENT = { ...TERMS, quarantineMs: 500 };
  const before = NOW_US + 499_999;
  const after = NOW_US + 500_000;

  test("a quarantined node refuses acquires and extensions until it is old enough", () => {
    const node = admitted(NOW_US);
    expect(node.apply(acquire(before, before), SILENT, before)).toMatchObject({
      reason: "quarantined",
      untilUs: after,
    });
    const extend: Request = { op: "extend", keys: ["k"], holder: "v", tauUs: before, ttlMs: TTL_MS };
    expect(node.apply(extend, SILENT, before)).toMatchObject({ reason: "quarantined" });
    expect(node.apply(acquire(after, after), SILENT, after).kind).toBe("granted");
  });

  test("a strict client's quarantine applies even if another client has used the node", () => {
    const node = admitted(NOW_US);
    expect(node.apply(acquire(before, before), TERMS, before).kind).toBe("granted");
    const other = acquire(before, before, { keys: ["other"] });
    expect(node.apply(other, SILENT, before)).toMatchObject({ reason: "quarantined" });
  });

  test("init lifts the quarantine for all clients", () => {
    const node = admitted(NOW_US);
    admitAgain(node, before, { declared: "init" });
    expect(node.apply(acquire(before, before), { ...TERMS, quarantineMs: 10_000 }, before).kind).toBe(
      "granted",
    );
  });

  test("readmission resets an incarnation's start to now if the clock was set back", () => {
    const node = admitted(NOW_US + 3_600_000_000);
    admitAgain(node, NOW_US);
    expect(node.marker?.sinceUs).toBe(NOW_US);
  });
});

describe("G1: recognizing an incarnation", () => {
  const server = (more: Partial<ServerFacts>) => ({ ...serverOf(TERMS.incarnation), ...more });
  const votes = (marker: Marker, facts: ServerFacts) =>
    new Node(facts, marker).apply(acquire(LATER_US, LATER_US), TERMS, LATER_US);
  const marker = markerOf(admitted(NOW_US));

  test("a new replication id alone, as after a backup, keeps the incarnation", () => {
    const state = new Node(server({ replicationId: NEW_ID }), marker);
    expect(state.apply(acquire(LATER_US, LATER_US), TERMS, LATER_US).kind).toBe("granted");
    expect(state.marker).toMatchObject({ incarnation: marker.incarnation, replicationId: NEW_ID });
  });

  test.each([
    ["the server process has changed", { runId: NEW_ID, replicationId: NEW_ID }],
    ["the server has been a replica", { replicationId: NEW_ID, wasReplica: true }],
    [
      "the server has been a replica and has since freed its backlog",
      { replicationId: NEW_ID, history: "2" },
    ],
    ["the replication id changed and the command history is unknown", { replicationId: NEW_ID, history: "" }],
  ])("detects a new incarnation if %s", (_name, facts) => {
    expect(votes(marker, server(facts))).toMatchObject({ reason: "unadmitted" });
  });

  test("a new replication id ends the incarnation if the history was unknown both then and now", () => {
    const unknown = { ...marker, history: "" };
    expect(votes(unknown, server({ replicationId: NEW_ID, history: "" }))).toMatchObject({
      reason: "unadmitted",
    });
  });
});

describe("A1 and A2: an incarnation continues unless it may have lost data", () => {
  const again = (more: Partial<AdmitRequest>, facts: Partial<ServerFacts> = {}) => {
    const node = new Node({ ...serverOf(TERMS.incarnation), ...facts }, markerOf(admitted(NOW_US)));
    admitAgain(node, LATER_US, more);
    return markerOf(node);
  };

  test("readmission changes only the contact time, and only with staleAfterMs", () => {
    expect(again({})).toEqual(markerOf(admitted(NOW_US)));
    expect(again({ staleAfterMs: 1_000 })).toMatchObject({ contactUs: LATER_US });
  });

  test.each([
    ["another server has answered under its name (G6)", { notBeforeUs: NOW_US + 1 }, {}],
    ["the server had no contact for staleAfterMs (G7)", { staleAfterMs: 199 }, {}],
    ["the server has evicted keys", {}, { evictedKeys: 1 }],
  ])("starts a new incarnation if %s", (_name, more, facts) => {
    expect(again(more, facts)).toMatchObject({ sinceUs: LATER_US, floor: LATER_US + LEAD_US });
  });

  test.each([
    ["it began no earlier than the other server's last reply (G6)", { notBeforeUs: NOW_US }, {}],
    ["it had contact within staleAfterMs (G7)", { staleAfterMs: 200 }, {}],
    ["keys were evicted with allowEviction", { allowEviction: true }, { evictedKeys: 1 }],
  ])("keeps the incarnation if %s", (_name, more, facts) => {
    expect(again(more, facts)).toMatchObject({ sinceUs: NOW_US });
  });

  test("evictions that one client allows still count as data loss for a stricter client", () => {
    const node = new Node({ ...serverOf(TERMS.incarnation), evictedKeys: 1 }, markerOf(admitted(NOW_US)));
    admitAgain(node, LATER_US, { allowEviction: true });
    expect(node.marker?.sinceUs).toBe(NOW_US);
    admitAgain(node, LATER_US, { allowEviction: false });
    expect(node.marker?.sinceUs).toBe(LATER_US);
  });

  test("G3: the marker keeps the longest forgotten TTL reported for its own incarnation", () => {
    const node = new Node(serverOf(TERMS.incarnation), markerOf(admitted(NOW_US)));
    const of = node.marker?.incarnation ?? "";
    const said = [{ of: "another", ttlMs: 9 }, { of, ttlMs: 5 }, { of, ttlMs: 3 }, undefined];
    const noted = said.map((forgot) => {
      admitAgain(node, LATER_US, { forgot });
      return node.marker?.forgotTtlMs;
    });
    expect(noted).toEqual([undefined, 5, 5, 5]);
    admitAgain(node, LATER_US, { notBeforeUs: NOW_US + 1, forgot: { of, ttlMs: 7 } });
    expect(node.marker?.forgotTtlMs).toBeUndefined();
  });

  test("G8: correcting for a clock jump resets the incarnation's start and raises the floor", () => {
    expect(again({ youngSinceUs: LATER_US - 10 })).toMatchObject({
      sinceUs: LATER_US - 10,
      floor: LATER_US + LEAD_US,
    });
  });
});

test("N5: a duplicate acquire is granted only with the same fence, and doesn't refresh the TTL", () => {
  const node = admitted(NOW_US);
  node.apply(acquire(LATER_US, LATER_US), TERMS, LATER_US);
  const soon = LATER_US + 10_000;
  expect(node.apply(acquire(LATER_US, soon), TERMS, soon).kind).toBe("granted");
  expect(node.inspect(["k"], soon).keys[0]?.remainingMs).toBe(TTL_MS - 10);
  expect(node.apply(acquire(LATER_US + 1, soon), TERMS, soon)).toMatchObject({ reason: "stale" });
});

function release(proposal: number, keys: readonly string[] = ["k"]): Request {
  return { op: "release", keys, holder: "v", proposal, wakes: true };
}

test("R2: caps a far-future tombstone so that it can't block the key, and reports it as owed", () => {
  const node = admitted(NOW_US);
  const wild = LATER_US + 3_600_000_000;
  expect(node.apply(release(wild), TERMS, LATER_US)).toMatchObject({ kind: "granted", owesTombstone: true });
  const later = LATER_US + 2 * LEAD_US;
  expect(node.apply(acquire(later, later), TERMS, later).kind).toBe("granted");
});

describe("R2: a server that rejects writes", () => {
  test("a server that rejects writes owes a release's tombstone until it can write again", () => {
    const node = admitted(NOW_US);
    for (const refuses of ["growth", "everything"] as const) {
      node.refuses = refuses;
      expect(node.apply(release(LATER_US), TERMS, LATER_US)).toMatchObject({ owesTombstone: true });
      expect(node.apply(acquire(LATER_US, LATER_US), TERMS, LATER_US)).toMatchObject({ kind: "faulted" });
    }
    node.refuses = undefined;
    expect(node.apply(release(LATER_US), TERMS, LATER_US)).toEqual({ kind: "granted", nowUs: LATER_US });
    expect(node.apply(acquire(LATER_US, LATER_US), TERMS, LATER_US)).toMatchObject({ reason: "stale" });
  });

  test("a release succeeds with its tombstone at maxmemory, but fails on a read-only server", () => {
    const [full, readOnly] = [admitted(NOW_US), admitted(NOW_US)];
    for (const node of [full, readOnly]) node.apply(acquire(LATER_US, LATER_US), TERMS, LATER_US);
    [full.refuses, readOnly.refuses] = ["growth", "everything"];
    expect(full.apply(release(LATER_US + 1), TERMS, LATER_US)).toEqual({ kind: "granted", nowUs: LATER_US });
    expect(full.inspect(["k"], LATER_US).keys[0]).toMatchObject({ holder: undefined, fence: LATER_US + 1 });
    expect(readOnly.apply(release(LATER_US + 1), TERMS, LATER_US).kind).toBe("faulted");
    expect(readOnly.inspect(["k"], LATER_US).keys[0]).toMatchObject({ holder: "v", fence: LATER_US });
  });

  test("a full server owes no tombstone if its fence is already high enough", () => {
    const node = admitted(NOW_US);
    node.apply(release(LATER_US), TERMS, LATER_US);
    node.refuses = "growth";
    expect(node.apply(release(LATER_US), TERMS, LATER_US)).toEqual({ kind: "granted", nowUs: LATER_US });
  });
});

describe("a key that is held", () => {
  function ask(more: Partial<Request>): Vote {
    const node = admitted(NOW_US);
    node.apply(acquire(LATER_US, LATER_US, { holder: "v" }), TERMS, LATER_US);
    const request = { ...acquire(LATER_US + 1, LATER_US, { holder: "w" }), ...more } as Request;
    return node.apply(request, TERMS, LATER_US);
  }

  test("a held key is refused to another holder, even with a larger fence (N6)", () => {
    expect(ask({})).toMatchObject({ reason: "held", holder: "v" });
  });

  test("only a key's holder can hand it over (X1)", () => {
    expect(ask({ op: "exchange", from: "v" })).toMatchObject({ kind: "granted" });
    expect(ask({ op: "exchange", from: "x" })).toMatchObject({ reason: "held", holder: "v" });
  });
});

describe("N8: requests with the wrong time", () => {
  const refused = { reason: "clock" };

  test("refuses an acquire whose time estimate is outside the clock window in either direction", () => {
    const node = admitted(NOW_US);
    for (const offUs of [1_000 * WINDOW_MS + 1, -1_000 * WINDOW_MS - 1]) {
      const request = acquire(LATER_US, LATER_US, { tauUs: LATER_US + offUs });
      expect(node.apply(request, TERMS, LATER_US)).toMatchObject(refused);
    }
    expect(node.apply(acquire(LATER_US, LATER_US, { tauUs: LATER_US + 100_000 }), TERMS, LATER_US).kind).toBe(
      "granted",
    );
  });

  test("refuses a fence too far ahead of the node's clock, with or without a clock window", () => {
    const request = acquire(LATER_US + LEAD_US + 1, LATER_US);
    expect(admitted(NOW_US).apply(request, TERMS, LATER_US)).toMatchObject(refused);
    expect(admitted(NOW_US).apply(request, { ...TERMS, clockWindowMs: 0 }, LATER_US)).toMatchObject(refused);
  });

  test("refuses an extension whose time estimate is outside the clock window (E1)", () => {
    const node = admitted(NOW_US);
    node.apply(acquire(LATER_US, LATER_US), TERMS, LATER_US);
    const extend: Request = {
      op: "extend",
      keys: ["k"],
      holder: "v",
      tauUs: LATER_US + 100_001,
      ttlMs: TTL_MS,
    };
    expect(node.apply(extend, TERMS, LATER_US)).toMatchObject(refused);
  });
});

describe("N10: a lock expires by its record", () => {
  const LINGERS = { ...TERMS, lingerMs: 86_400_000 };
  const bid = (holder: string, atUs: number) => acquire(atUs, atUs, { holder });
  const ends = LATER_US + TTL_MS * 1_000;
  const HOUR_US = 3_600_000_000;

  function held(terms: ScriptTerms): Node {
    const node = admitted(NOW_US);
    expect(node.apply(bid("v", LATER_US), terms, LATER_US).kind).toBe("granted");
    return node;
  }

  test("a lock survives a node clock that jumps ahead and back", () => {
    const node = held(LINGERS);
    node.sweep(LATER_US + HOUR_US);
    expect(node.apply(bid("w", LATER_US + 1), LINGERS, LATER_US + 1)).toMatchObject({
      reason: "held",
      holder: "v",
      remainingMs: TTL_MS,
    });
  });

  test("a clock jump ahead and back ends a lock that relies on Redis expiry", () => {
    const node = held(TERMS);
    node.sweep(LATER_US + HOUR_US);
    expect(node.apply(bid("w", LATER_US + 1), TERMS, LATER_US + 1).kind).toBe("granted");
  });

  test("a key is free once its record has expired, although Redis still stores it", () => {
    const node = held(LINGERS);
    expect(node.holders(["k"], ends)).toEqual(["v"]);
    expect(node.holders(["k"], ends + 1_000)).toEqual([undefined]);
    expect(node.apply(bid("w", ends + 1_000), LINGERS, ends + 1_000).kind).toBe("granted");
    expect(node.holders(["k"], ends + 1_000)).toEqual(["w"]);
  });

  test("an extension doesn't revive an expired lock (E1)", () => {
    const extend = { op: "extend", keys: ["k"], holder: "v", tauUs: ends, ttlMs: TTL_MS } as const;
    expect(held(LINGERS).apply(extend, LINGERS, ends).kind).toBe("granted");
    expect(held(LINGERS).apply(extend, LINGERS, ends + 1_000)).toMatchObject({ reason: "missing" });
  });

  test("a late, shorter extension doesn't undo a longer extension (E3)", () => {
    const node = held(LINGERS);
    for (const ttlMs of [3 * TTL_MS, 2 * TTL_MS]) {
      const extend = { op: "extend", keys: ["k"], holder: "v", tauUs: LATER_US, ttlMs } as const;
      expect(node.apply(extend, LINGERS, LATER_US).kind).toBe("granted");
      expect(node.inspect(["k"], LATER_US).keys[0]?.remainingMs).toBe(3 * TTL_MS);
    }
  });

  test("extending another library's lock uses only Redis expiry, since its value may be reused", () => {
    const node = held(LINGERS);
    const release = { op: "release", keys: ["k"], proposal: LATER_US, wakes: false } as const;
    node.apply({ ...release, holder: "v" }, LINGERS, LATER_US);
    node.setIfAbsent("k", "client-7", TTL_MS, LATER_US);
    const extend = {
      op: "extend",
      keys: ["k"],
      holder: "client-7",
      tauUs: LATER_US,
      ttlMs: 2 * TTL_MS,
    } as const;
    expect(node.apply(extend, LINGERS, LATER_US).kind).toBe("granted");
    expect(node.inspect(["k"], LATER_US).keys[0]).toMatchObject({
      holder: "client-7",
      remainingMs: 2 * TTL_MS,
    });
    node.apply({ ...release, holder: "client-7" }, LINGERS, LATER_US);
    node.setIfAbsent("k", "client-7", 60_000, LATER_US);
    const muchLaterUs = LATER_US + 30_000_000;
    expect(node.apply(bid("w", muchLaterUs), LINGERS, muchLaterUs)).toMatchObject({ reason: "held" });
  });

  test.each(["extend", "release"] as const)(
    "a record outlives its lock even if a client with a short fenceTtlMs sends '%s'",
    (op) => {
      const node = held(LINGERS);
      const [holder, proposal] = op === "extend" ? ["v", 0] : ["w", LATER_US + 5];
      const request = { op, keys: ["k"], holder, tauUs: LATER_US, ttlMs: TTL_MS, proposal, wakes: false };
      node.apply(request, { ...TERMS, fenceTtlMs: 2 * TTL_MS }, LATER_US);
      node.sweep(LATER_US + HOUR_US);
      expect(node.holders(["k"], LATER_US + HOUR_US)).toEqual([undefined]);
    },
  );

  test("another attempt's tombstone doesn't change a lock's expiry", () => {
    const node = held(LINGERS);
    const late = { op: "release", keys: ["k"], holder: "w", proposal: LATER_US + 5, wakes: false } as const;
    node.apply(late, LINGERS, LATER_US + 5);
    expect(node.inspect(["k"], LATER_US + 5).keys[0]).toEqual({
      holder: "v",
      remainingMs: TTL_MS,
      fence: LATER_US + 5,
    });
  });
});

describe("Q5: whether a client still has to wait", () => {
  const waiter = { id: "w", sinceUs: NOW_US, leavesOthers: false };
  const stay = { op: "stay", keys: ["k"], waiter: "w" } as const;
  const LINE_US = 60_000_000;

  test("STAY confirms a waiter queued behind a holder, and keeps the queue alive", () => {
    const node = admitted(NOW_US);
    const long = { ttlMs: 1_000_000 };
    node.apply(acquire(LATER_US, LATER_US, long), TERMS, LATER_US);
    expect(node.apply(stay, TERMS, LATER_US)).toMatchObject({ reason: "missing", holder: "v" });
    node.apply(acquire(LATER_US + 1, LATER_US, { holder: "u", waiter }), TERMS, LATER_US);
    for (const at of [0.9, 1.8, 2.7])
      expect(node.apply(stay, TERMS, LATER_US + at * LINE_US).kind).toBe("granted");
    expect(node.apply(stay, TERMS, LATER_US + 4 * LINE_US).kind).toBe("refused");
  });

  test("STAY tells a waiter to retry once the key is free", () => {
    const node = admitted(NOW_US);
    node.apply(acquire(LATER_US, LATER_US), TERMS, LATER_US);
    node.apply(acquire(LATER_US + 1, LATER_US, { holder: "u", waiter }), TERMS, LATER_US);
    expect(node.apply(stay, TERMS, LATER_US + 2_000 * TTL_MS)).toMatchObject({ reason: "missing" });
  });
});

describe("votes and the queue (Q1 to Q7, J5, J6)", () => {
  function heldWith(...waiters: string[]): SteppedNode {
    const node = new SteppedNode();
    node.acquire("holder");
    for (const [place, id] of waiters.entries())
      expect(node.acquire(id, { waiter: waiter(id, 2 * place) })).toMatchObject({
        reason: "held",
        ahead: place,
      });
    return node;
  }

  test("Q2: a granted waiter leaves the queue", () => {
    const node = heldWith("ann");
    node.pass(2_000);
    node.acquire("ann#1", { waiter: waiter("ann") });
    expect(node.stay("ann")).toMatchObject({ reason: "missing", key: 0, holder: "ann#1" });
  });

  test("Q3: a release reports whether it notified a waiter", () => {
    const [awaited, alone] = [heldWith("ann", "bob"), heldWith()];
    expect(awaited.release("holder")).toEqual(awaited.granted({ woke: true }));
    expect(awaited.notices).toEqual(["ann k"]);
    expect(alone.release("holder")).toEqual(alone.granted());
  });

  test("Q3: a node without subscribers sends no notice", () => {
    const node = new SteppedNode();
    node.state = new LuaNode(node.server, node.state.marker);
    node.acquire("holder");
    node.acquire("ann#1", { waiter: waiter("ann") });
    expect(node.release("holder")).toEqual(node.granted());
  });

  test("Q4: a notified waiter that leaves passes the notice on, unless the key is held again", () => {
    const node = heldWith("ann", "bob", "cy");
    node.release("holder");
    expect(node.leave("ann")).toEqual(node.granted({ woke: true }));
    node.acquire("next", { proposal: START_US + 1 });
    expect(node.leave("bob")).toEqual(node.granted());
    expect(node.notices).toEqual(["ann k", "bob k"]);
    const unused = new SteppedNode();
    expect(unused.leave("ann")).toEqual(unused.granted());
  });

  test.each([true, false])(
    "Q4: with leavesOthers %s, a multi-key waiter joins the queue of the key that blocks it",
    (leaves) => {
      const node = new SteppedNode();
      node.acquire("holder", { keys: ["l", "k"] });
      node.acquire("ann#1", { waiter: waiter("ann") });
      node.acquire("ann#2", { keys: ["l", "k"], waiter: waiter("ann", 2, leaves) });
      node.release("holder", { keys: ["l", "k"] });
      expect(node.notices).toEqual(leaves ? ["ann l"] : ["ann l", "ann k"]);
    },
  );

  test("a read-only replica doesn't remove a waiter from the queue", () => {
    const node = heldWith("ann");
    node.state.refuses = "everything";
    expect(node.leave("ann")).toEqual(node.granted());
    expect(node.stay("ann")).toEqual(node.granted());
  });

  test("Q5: STAY queues a waiter as a writer if the holder sends release notices", () => {
    const node = new SteppedNode();
    node.read("reader");
    expect(node.stay("ann", 2)).toEqual(node.granted());
    expect(node.read("late")).toMatchObject({ reason: "held" });
  });

  test("Q5: STAY doesn't queue a waiter behind another library's lock or on a full server", () => {
    const [foreign, full] = [new SteppedNode(), heldWith()];
    foreign.state.setIfAbsent("k", "theirs", 1_000, foreign.nowUs);
    full.state.refuses = "growth";
    for (const node of [foreign, full]) expect(node.stay("ann", 2)).toMatchObject({ reason: "missing" });
  });

  test("Q7: an extension reply includes the number of waiters", () => {
    const [none, one] = [heldWith(), heldWith("ann")];
    expect(none.extend("holder")).toEqual(none.granted());
    expect(one.extend("holder")).toEqual(one.granted({ waiting: 1 }));
  });

  test("J5: a writer that leaves the queue notifies the readers behind it", () => {
    const node = new SteppedNode();
    node.read("reader");
    node.acquire("ann#1", { waiter: waiter("ann", 2) });
    node.read("bob#1", { waiter: waiter("bob", 4) });
    expect(node.leave("ann")).toEqual(node.granted({ woke: true }));
    expect(node.notices).toEqual(["bob k"]);
  });

  test("J2, J5: a waiting writer doesn't block an existing reader's duplicate request or top-up", () => {
    const node = new SteppedNode();
    node.read("reader");
    node.acquire("ann#1", { waiter: waiter("ann", 0) });
    expect(node.read("reader")).toEqual(node.granted());
    expect(node.read("restored", { isTopUp: true })).toEqual(node.granted());
  });

  test("J6: a downgrade notifies no writer", () => {
    const node = heldWith("ann");
    expect(node.extend("holder", { shared: ["k"] })).toEqual(node.granted({ waiting: 1 }));
    expect(node.notices).toEqual([]);
  });

  test("X1: a handover succeeds only if it names the current holder", () => {
    const node = heldWith();
    const bid = {
      op: "exchange",
      keys: ["k"],
      holder: "next",
      proposal: START_US + 1,
      tauUs: 0,
      ttlMs: 1,
    } as const;
    expect(node.apply({ ...bid, from: "other" })).toMatchObject({ reason: "held" });
    expect(node.apply({ ...bid, from: "holder" })).toEqual(node.granted());
  });

  test("J7: a writer's release doesn't reserve the key for the next waiter", () => {
    const node = heldWith("ann+");
    node.release("holder");
    expect([node.notices, node.key()?.holder]).toEqual([["ann+ k"], undefined]);
  });
});

describe("storage", () => {
  test("a snapshot preserves readers, released readers and waiters", () => {
    const node = new SteppedNode();
    node.read("stays");
    node.read("left");
    node.release("left", { shared: ["k"] });
    node.acquire("ann#1", { waiter: waiter("ann", START_US + 2) });
    const snapshot = node.state.copy();
    node.release("stays", { shared: ["k"] });
    node.state = snapshot;
    expect(node.key()?.readers).toEqual([{ holder: "stays", remainingMs: 1_000 }]);
    expect(node.read("left")).toMatchObject({ reason: "stale" });
    expect(node.stay("ann")).toEqual(node.granted());
  });

  test("a node without a marker never drops a fence", () => {
    const node = new SteppedNode();
    node.state = new LuaNode(node.server);
    node.release("late");
    expect(node.state.forget({ keys: ["k"], floor: START_US }, node.nowUs)).toBe(0);
    expect([node.key()?.fence, node.state.marker]).toEqual([START_US, undefined]);
  });

  test("N11: forget() counts the dropped records, and drops nothing on a replica", () => {
    const node = new SteppedNode();
    node.release("late", { proposal: 1 });
    const forget = () => node.state.forget({ keys: ["k", "unused"], floor: START_US }, node.nowUs);
    node.state.refuses = "everything";
    expect(forget()).toHaveProperty("err");
    node.state.refuses = undefined;
    expect(forget()).toBe(1);
  });

  test("a read-only replica fails an extension and leaves the lock unchanged", () => {
    const node = new SteppedNode();
    node.acquire("holder");
    node.state.refuses = "everything";
    expect(node.extend("holder", { ttlMs: 5_000 })).toEqual({
      kind: "faulted",
      reason: "error",
      detail: expect.any(String),
      sent: true,
    });
    expect(node.key()?.remainingMs).toBe(1_000);
  });

  test("N3: the marker records the TTL of an extension", () => {
    const node = new SteppedNode();
    node.acquire("holder");
    node.extend("holder", { ttlMs: 5_000 });
    expect(node.state.marker?.ttlMs).toBe(5_000);
  });

  test("R2: a tombstone is owed only if the proposal is too far ahead of the node's clock", () => {
    const node = new SteppedNode();
    expect(node.release("late", { proposal: START_US + 1_000_000 })).toEqual(node.granted());
    expect(node.release("late", { proposal: START_US + 1_000_001 })).toEqual(
      node.granted({ owesTombstone: true }),
    );
  });

  test("N3: the marker records a TTL of at most a day", () => {
    const node = new SteppedNode();
    node.acquire("holder", { ttlMs: 1e9 });
    expect(node.state.marker?.ttlMs).toBe(86_400_000);
  });

  test("N5: a duplicate acquire is granted only if its holder has all the keys", () => {
    const node = new SteppedNode();
    node.acquire("holder");
    node.acquire("other", { keys: ["l"] });
    expect(node.acquire("holder", { keys: ["k", "l"] })).toMatchObject({ reason: "stale" });
  });

  test("R2: a tombstone is owed if any key lacks it", () => {
    const node = new SteppedNode();
    node.release("late");
    node.state.refuses = "growth";
    expect(node.release("late", { keys: ["k", "l"] })).toEqual(node.granted({ owesTombstone: true }));
  });
});

test("an admission replies with the marker that the node has stored", () => {
  const node = new Node(serverOf(TERMS.incarnation));
  const reply = node.admit(admissionOf(TERMS.incarnation, { tauUs: NOW_US }), TERMS, NOW_US);
  expect(reply).toMatchObject({ kind: "admitted", marker: node.marker });
});
