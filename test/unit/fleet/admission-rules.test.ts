/** The decisions of the restart guard, by tables (N2, N3, G1–G4, G6–G8). Node times are µs after `NODE_US`, instants ms of the client. */
import { describe, expect, test } from "vitest";

import { QUARANTINE_TTL_MS_MAX, quarantineMs } from "../../../src/clock/validity.ts";
import { guardWords } from "../../../src/fleet/guard/admission-report.ts";
import {
  type FirstHand,
  type GuardTerms,
  namesIncarnationOf,
  outstandingTtlMs,
  provisionalQuarantineMs,
  quarantineOf,
  reportedFacts,
  type MarkerVerdict,
  uncheckedQuarantineEndUs,
  verdictOn,
  votesUntil,
} from "../../../src/fleet/guard/admission-rules.ts";
import type { ServerInfo } from "../../../src/fleet/guard/node-status.ts";
import type { Marker } from "../../../src/node/lock-node.ts";
import { admittedAs, infoOf } from "../support/guarded-nodes.ts";
import { markerOf } from "../support/markers.ts";

const NODE_US = 1_800_000_000_000_000;
const RUN_ID = "a".repeat(40);
const REPLICATION_ID = "b".repeat(40);

const TERMS: GuardTerms = {
  driftFactor: 0.01,
  clockWindowMs: 100,
  restartGuard: "strict",
  quarantineTtlMs: 10_000,
  maxTtlMs: 60_000,
  staleAfterMs: 0,
  allowEviction: false,
  infoInScripts: true,
};

/** An incarnation that began a minute ago. */
const MARKER: Marker = {
  incarnation: `${RUN_ID}:${REPLICATION_ID}:1`,
  replicationId: REPLICATION_ID,
  history: "",
  sinceUs: NODE_US - 60_000_000,
  declared: undefined,
  floor: 0,
  ttlMs: 0,
  earlierTtlMs: 0,
  turnUs: 0,
  evictedKeys: 7,
  contactUs: NODE_US,
  options: "",
  forgotTtlMs: undefined,
};

function serverWith(marker: Partial<Marker> | undefined, more: Partial<ServerInfo> = {}): ServerInfo {
  return {
    runId: RUN_ID,
    replicationId: REPLICATION_ID,
    lacks: [],
    evictedKeys: 7,
    role: "master",
    serverMode: "standalone",
    version: "7.2.0",
    maxMemory: 0,
    maxMemoryPolicy: "noeviction",
    nodeUs: NODE_US,
    askedAt: 0,
    answeredAt: 1,
    marker: marker && { ...MARKER, ...marker },
    otherVersion: undefined,
    ...more,
  };
}

/** A client that has seen nothing of the incarnations behind the name. */
const NOTHING_SEEN: FirstHand = { notBeforeUs: 0, youngSinceUs: 0 };

describe("classifying an incarnation", () => {
  test.each<[MarkerVerdict, string, ServerInfo]>([
    ["known", "its marker names this server and nothing was lost", serverWith({})],
    ["new", "it has no marker", serverWith(undefined)],
    [
      "new",
      "its marker is from an earlier run of the server (G1)",
      serverWith({}, { runId: "c".repeat(40) }),
    ],
    ["new", "keys were evicted after its admission (G2)", serverWith({}, { evictedKeys: 8 })],
    ["doubtful", "its statistics were reset after its admission", serverWith({}, { evictedKeys: 6 })],
    [
      "doubtful",
      "the server's replication id has changed",
      serverWith({}, { replicationId: "c".repeat(40) }),
    ],
    [
      "doubtful",
      "it began in the future because the clock was set back",
      serverWith({ sinceUs: NODE_US + 1_000_001 }),
    ],
    ["known", "it began at most 1 s after the clock reading", serverWith({ sinceUs: NODE_US + 1_000_000 })],
    [
      "new",
      "keys were evicted and the replication id has changed",
      serverWith({}, { evictedKeys: 8, replicationId: "c".repeat(40) }),
    ],
  ])("an incarnation is %s if %s", (expected, _, server) => {
    expect(verdictOn(server, NOTHING_SEEN, TERMS)).toBe(expected);
  });

  test.each<[MarkerVerdict, string, Partial<GuardTerms>, number]>([
    ["known", "keys were evicted with allowEviction", { allowEviction: true }, 8],
    ["doubtful", "statistics were reset, even with allowEviction", { allowEviction: true }, 6],
    ["doubtful", "staleAfterMs is set (G7)", { staleAfterMs: 1 }, 7],
    ["new", "keys were evicted and staleAfterMs is set", { staleAfterMs: 1 }, 8],
  ])("an incarnation counts as %s if %s", (expected, _, more, evictedKeys) => {
    expect(verdictOn(serverWith({}, { evictedKeys }), NOTHING_SEEN, { ...TERMS, ...more })).toBe(expected);
  });

  const { sinceUs } = MARKER;
  test.each<[MarkerVerdict, string, Partial<FirstHand>]>([
    ["new", "it began before another server last replied under that name (G6)", { notBeforeUs: sinceUs + 1 }],
    ["known", "it began exactly when another server last replied", { notBeforeUs: sinceUs }],
    ["known", "it began after another server last replied", { notBeforeUs: sinceUs - 1 }],
    ["new", "it saw it begin later than the marker says (G8)", { youngSinceUs: sinceUs + 1 }],
    ["known", "it saw it begin when the marker says", { youngSinceUs: sinceUs }],
    ["known", "it saw it begin earlier than the marker says", { youngSinceUs: sinceUs - 1 }],
  ])("a client treats an incarnation as %s if %s", (expected, _, more) => {
    expect(verdictOn(serverWith({}), { ...NOTHING_SEEN, ...more }, TERMS)).toBe(expected);
  });
});

describe("the quarantine of an incarnation (N2, G3)", () => {
  /** By the drift of 1 % and the window of 100 ms. */
  const expectedMs = (ttlMs: number) => 1.01 * ttlMs + 200;

  test.each([
    [0, 10_000, "the client's quarantineTtlMs"],
    [9_999, 10_000, "a shorter recorded TTL doesn't lower it"],
    [30_000, 30_000, "the longest TTL that other nodes recorded"],
  ])("with a recorded TTL of %d ms, the quarantine covers %d ms: %s", (notedMs, ttlMs) => {
    expect(quarantineOf(notedMs, { ...TERMS, restartGuard: "strict" })).toBe(expectedMs(ttlMs));
  });

  test("there is no quarantine under trust", () => {
    expect(quarantineOf(30_000, { ...TERMS, restartGuard: "trust" })).toBe(0);
  });
});

describe("the provisional quarantine while the forgotten TTL is unknown (G3)", () => {
  const forAll = quarantineMs(TERMS.maxTtlMs, TERMS);
  const { quarantineTtlMs } = TERMS;

  test("a client that accepts any TTL, as holdfast/redlock does, assumes none", () => {
    expect(provisionalQuarantineMs(false, 3, { ...TERMS, restartGuard: "strict", maxTtlMs: 2 ** 52 })).toBe(
      0,
    );
  });

  test.each<[GuardTerms["restartGuard"], boolean, number, number, string]>([
    ["strict", false, 3, forAll, "it covers maxTtlMs"],
    ["strict", true, 3, 0, "the known TTL applies instead"],
    ["strict", false, 1, 0, "there is no other marker to read"],
    ["strict", false, 2, forAll, "the other node may know a longer TTL"],
    ["trust", false, 3, 0, "trust never waits"],
  ])(
    "under %s (forgotten TTL known: %s, %d nodes), the provisional quarantine is %d ms: %s",
    (restartGuard, isKnown, nodes, expected) => {
      expect(provisionalQuarantineMs(isKnown, nodes, { ...TERMS, restartGuard })).toBe(expected);
      expect(forAll).toBeGreaterThan(quarantineTtlMs);
    },
  );

  test("the provisional quarantine covers TTLs of at most a day", () => {
    const terms = { ...TERMS, maxTtlMs: 30 * QUARANTINE_TTL_MS_MAX };
    expect(provisionalQuarantineMs(false, 3, terms)).toBe(quarantineMs(QUARANTINE_TTL_MS_MAX, TERMS));
  });
});

describe("the longest outstanding TTL (N3)", () => {
  test.each<[number, number, number, number, string]>([
    [5_000, 60_000, -1, 60_000, "the previous generation still counts"],
    [60_000, 5_000, -1, 60_000, "the longer TTL counts"],
    [5_000, 60_000, 0, 5_000, "only the current generation counts"],
    [5_000, 60_000, 3_600_000_000, 5_000, "it holds until a check starts the next generation"],
    [0, 0, -1, 0, "nothing was granted"],
  ])(
    "with a current TTL of %d ms and a previous TTL of %d ms, %d µs after the generation ends, the bound is %d ms: %s",
    (ttlMs, earlierTtlMs, afterUs, expected) => {
      const marker = { ...MARKER, ttlMs, earlierTtlMs, turnUs: NODE_US };
      expect(outstandingTtlMs(marker, NODE_US + afterUs)).toBe(expected);
    },
  );
});

describe("the forgotten TTL counts as outstanding (N3, G3)", () => {
  test.each<[number | undefined, number, number, number, string]>([
    [undefined, 5_000, 1_000, 5_000, "only the recorded TTL is known"],
    [0, 5_000, 1_000, 5_000, "it forgot nothing"],
    [60_000, 5_000, 1_000, 60_000, "the forgotten TTL is longer"],
    [3_000, 5_000, 1_000, 5_000, "the recorded TTL is longer"],
    [60_000, 5_000, 59_999, 60_000, "a forgotten lock may still be held"],
    [60_000, 5_000, 60_000, 5_000, "all forgotten locks have expired"],
  ])(
    "an incarnation that forgot a TTL of %s ms and recorded %d ms has, at age %d ms, a TTL bound of %d ms: %s",
    (forgotTtlMs, ttlMs, agoMs, expected) => {
      const nowUs = MARKER.sinceUs + 1_000 * agoMs;
      const marker = { ...MARKER, forgotTtlMs, ttlMs, turnUs: nowUs + 1 };
      expect(outstandingTtlMs(marker, nowUs)).toBe(expected);
    },
  );
});

describe("how long an incarnation may vote without contact (G7)", () => {
  test.each<[number, number, number, string]>([
    [0, 1_000, 1_000, "the full time"],
    [300, 1_000, 700, "the remaining time"],
    [1_000, 1_000, 0, "it goes stale right now"],
    [1_500, 1_000, -500, "it is already stale"],
    [-300, 1_000, 1_000, "a clock that was set back adds no time"],
  ])(
    "last contacted %d ms ago with staleAfterMs %d, a node may vote for %d ms more: %s",
    (agoMs, staleAfterMs, afterMs) => {
      const askedAt = 50_000;
      const contactUs = NODE_US - 1_000 * agoMs;
      const until = votesUntil(serverWith({}, { askedAt }), { ...MARKER, contactUs }, staleAfterMs);
      expect(until).toBe(askedAt + afterMs);
    },
  );

  test("an incarnation never goes stale without staleAfterMs", () => {
    const long = { ...MARKER, contactUs: NODE_US - 1e12 };
    expect(votesUntil(serverWith({}), long, 0)).toBe(Infinity);
  });
});

test("a marker records the guard options and node count that clients compare", () => {
  const words = guardWords(TERMS, 3);
  expect(words).toBe("restartGuard=strict clockWindowMs=100 quarantineTtlMs=10000 nodes=3");
  const others: readonly (readonly [Partial<GuardTerms>, number])[] = [
    [{ restartGuard: "trust" }, 3],
    [{ clockWindowMs: 50 }, 3],
    [{ quarantineTtlMs: 1 }, 3],
    [{}, 5],
  ];
  for (const [more, nodes] of others) expect(guardWords({ ...TERMS, ...more }, nodes)).not.toBe(words);
});

describe("when ADMIT may skip INFO (D3)", () => {
  const OWN = markerOf("run:id", 0, { history: "h" });
  const SERVER = infoOf({ marker: OWN, evictedKeys: 3 });

  test("a marker identifies an incarnation by both run id and replication id", () => {
    const markers = [OWN, markerOf("other:id", 0), markerOf("run:other", 0), undefined];
    expect(markers.map((marker) => namesIncarnationOf(SERVER, marker))).toEqual([true, false, false, false]);
  });

  test.each([undefined, markerOf("other:id", 0)])(
    "a slot that needs a new marker anyway reuses the client's INFO (%#)",
    (old) => {
      expect(reportedFacts(SERVER, old, false)).toEqual({ history: "h", isAll: true, evictedKeys: 3 });
    },
  );

  test("doesn't reuse the client's INFO for another incarnation or for a slot with a current marker", () => {
    expect(reportedFacts({ ...SERVER, replicationId: "new" }, undefined, false)).toEqual({
      history: "",
      isAll: false,
    });
    expect(reportedFacts(SERVER, OWN, false)).toEqual({ history: "h", isAll: false });
  });

  test("always reuses the client's INFO if scripts can't read the server ids", () => {
    expect(reportedFacts(SERVER, OWN, true)).toEqual({ history: "h", isAll: true, evictedKeys: 3 });
  });
});

test.each([
  ["init", 50, NODE_US + 50_000],
  ["init", -Infinity, 0],
  [undefined, 50, 0],
] as const)(
  "N2, P4: with the declaration %s and votes from %d, the client checks that grants come after %d",
  (declared, votesFrom, endUs) => {
    const status = admittedAs(infoOf(), markerOf("run:id", NODE_US, { declared }), {
      quarantineMs: 50,
      votesFrom,
    });
    expect([uncheckedQuarantineEndUs(status), uncheckedQuarantineEndUs({ kind: "connecting" })]).toEqual([
      endUs,
      0,
    ]);
  },
);
