/** The decisions of the restart guard, by tables (N2, N3, G1–G8). Node times are µs after `NODE_US`, instants ms of the client. */
import { describe, expect, test } from "vitest";

import { QUARANTINE_TTL_MS_MAX, quarantineMs } from "../../../src/clock/validity.ts";
import { guardWords } from "../../../src/fleet/admission-report.ts";
import {
  type FirstHand,
  type GuardTerms,
  namesIncarnationOf,
  outstandingTtlMs,
  provisionalQuarantineMs,
  quarantineOf,
  reportedFacts,
  type Standing,
  standingOf,
  votesUntil,
} from "../../../src/fleet/admission-rules.ts";
import type { ServerInfo } from "../../../src/fleet/node-status.ts";
import type { Marker } from "../../../src/node/lock-node.ts";
import { AdmittingFleet } from "../support/admitting-fleet.ts";
import { infoOf } from "../support/guarded-nodes.ts";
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

describe("an incarnation is", () => {
  test.each<[Standing, string, ServerInfo]>([
    ["known", "its marker names this server and nothing was lost", serverWith({})],
    ["new", "it has no marker", serverWith(undefined)],
    ["new", "its marker is of another start of the server (G1)", serverWith({}, { runId: "c".repeat(40) })],
    ["new", "keys were evicted since (G2)", serverWith({}, { evictedKeys: 8 })],
    ["doubtful", "its statistics were reset since", serverWith({}, { evictedKeys: 6 })],
    [
      "doubtful",
      "the server was made a replica or a master since",
      serverWith({}, { replicationId: "c".repeat(40) }),
    ],
    [
      "doubtful",
      "it began in the future: the clock was set back",
      serverWith({ sinceUs: NODE_US + 1_000_001 }),
    ],
    ["known", "it began now, and the answer took a second", serverWith({ sinceUs: NODE_US + 1_000_000 })],
    [
      "new",
      "evictions count before doubts",
      serverWith({}, { evictedKeys: 8, replicationId: "c".repeat(40) }),
    ],
  ])("%s: %s", (expected, _, server) => {
    expect(standingOf(server, NOTHING_SEEN, TERMS)).toBe(expected);
  });

  test.each<[Standing, string, Partial<GuardTerms>, number]>([
    ["known", "evictions are allowed", { allowEviction: true }, 8],
    ["doubtful", "statistics were reset, though evictions are allowed", { allowEviction: true }, 6],
    ["doubtful", "silence counts as doubt (G7)", { staleAfterMs: 1 }, 7],
    ["new", "evictions count before silence", { staleAfterMs: 1 }, 8],
  ])("%s where %s", (expected, _, more, evictedKeys) => {
    expect(standingOf(serverWith({}, { evictedKeys }), NOTHING_SEEN, { ...TERMS, ...more })).toBe(expected);
  });

  const { sinceUs } = MARKER;
  test.each<[Standing, string, Partial<FirstHand>]>([
    ["new", "it began before another server was heard under the name (G6)", { notBeforeUs: sinceUs + 1 }],
    ["known", "it began at that moment", { notBeforeUs: sinceUs }],
    ["known", "it began after that", { notBeforeUs: sinceUs - 1 }],
    ["new", "this client saw it begin later (G8)", { youngSinceUs: sinceUs + 1 }],
    ["known", "this client saw it begin then", { youngSinceUs: sinceUs }],
    ["known", "this client saw it begin earlier", { youngSinceUs: sinceUs - 1 }],
  ])("%s: %s", (expected, _, more) => {
    expect(standingOf(serverWith({}), { ...NOTHING_SEEN, ...more }, TERMS)).toBe(expected);
  });
});

describe("the quarantine of an incarnation (N2, G3)", () => {
  /** By the drift of 1 % and the window of 100 ms. */
  const expectedMs = (ttlMs: number) => 1.01 * ttlMs + 200;

  test.each<[GuardTerms["restartGuard"], Marker["declared"], readonly number[], number, string]>([
    ["strict", undefined, [], 10_000, "the client's own least ttl"],
    ["strict", undefined, [5_000, 9_999], 10_000, "that, where others noted shorter ones"],
    ["strict", undefined, [5_000, 30_000], 30_000, "the longest that others have noted"],
    ["strict", "first-use", [], 10_000, "what trusting clients declare is nothing to a strict one"],
    ["strict", "init", [], 10_000, "an operator's declaration is judged by the node (N2), not here"],
    ["first-use", undefined, [30_000], 30_000, "a fleet that was used is waited for"],
  ])("%s, declared: %s, noted: %j: the quarantine of %d ms, %s", (restartGuard, declared, noted, ttlMs) => {
    const terms = { ...TERMS, restartGuard };
    expect(quarantineOf(declared, Math.max(0, ...noted), terms)).toBe(expectedMs(ttlMs));
  });

  test.each<[GuardTerms["restartGuard"], Marker["declared"], string]>([
    ["first-use", "first-use", "a client declared it for those that are as trusting"],
    ["first-use", "init", "an operator declared it for all"],
    ["trust", undefined, "nothing is ever waited for"],
    ["trust", "init", "the same"],
  ])("none: %s, declared: %s, %s", (restartGuard, declared) => {
    expect(quarantineOf(declared, 30_000, { ...TERMS, restartGuard })).toBe(0);
  });
});

describe("the quarantine while no client knows what an incarnation forgot (G3)", () => {
  const forAll = quarantineMs(TERMS.maxTtlMs, TERMS);
  const { quarantineTtlMs } = TERMS;

  test.each<[GuardTerms["restartGuard"], boolean, number, number, string]>([
    ["strict", false, 3, forAll, "for the longest ttl that any client may have been granted"],
    ["strict", true, 3, 0, "it is known"],
    ["strict", false, 1, 0, "the only node: there is no other marker to read"],
    ["strict", false, 2, forAll, "two nodes: the other one may know of a longer ttl"],
    ["first-use", false, 3, 0, "the ttl of the option is all that is waited for"],
    ["trust", false, 3, 0, "nothing is ever waited for"],
  ])("%s, known: %s, %d nodes: %d ms, %s", (restartGuard, isKnown, nodes, expected) => {
    expect(provisionalQuarantineMs(isKnown, nodes, { ...TERMS, restartGuard })).toBe(expected);
    expect(forAll).toBeGreaterThan(quarantineTtlMs);
  });

  test("counts locks for longer than a day as locks for a day", () => {
    const terms = { ...TERMS, maxTtlMs: 30 * QUARANTINE_TTL_MS_MAX };
    expect(provisionalQuarantineMs(false, 3, terms)).toBe(quarantineMs(QUARANTINE_TTL_MS_MAX, TERMS));
  });
});

describe("the largest ttl that may be outstanding (N3)", () => {
  test.each<[number, number, number, number, string]>([
    [5_000, 60_000, -1, 60_000, "before the turn the generation before counts"],
    [60_000, 5_000, -1, 60_000, "and this one, if it is longer"],
    [5_000, 60_000, 0, 5_000, "from the turn on only this one does"],
    [5_000, 60_000, 3_600_000_000, 5_000, "for as long as no check-up begins the next generation"],
    [0, 0, -1, 0, "nothing was granted"],
  ])(
    "%d ms, before that %d ms, %d µs after the turn: %d ms, %s",
    (ttlMs, earlierTtlMs, afterUs, expected) => {
      const marker = { ...MARKER, ttlMs, earlierTtlMs, turnUs: NODE_US };
      expect(outstandingTtlMs(marker, NODE_US + afterUs)).toBe(expected);
    },
  );
});

describe("the largest ttl of what an incarnation forgot counts (N3, G3)", () => {
  test.each<[number | undefined, number, number, number, string]>([
    [undefined, 5_000, 1_000, 5_000, "no client knows what it forgot: its own notes alone"],
    [0, 5_000, 1_000, 5_000, "it forgot nothing"],
    [60_000, 5_000, 1_000, 60_000, "what it forgot may be outstanding, and is longer"],
    [3_000, 5_000, 1_000, 5_000, "and is shorter than its own"],
    [60_000, 5_000, 59_999, 60_000, "until the incarnation is as old as that ttl"],
    [60_000, 5_000, 60_000, 5_000, "and no longer"],
  ])("forgot %s ms, noted %d ms, after %d ms: %d ms, %s", (forgotTtlMs, ttlMs, agoMs, expected) => {
    const nowUs = MARKER.sinceUs + 1_000 * agoMs;
    const marker = { ...MARKER, forgotTtlMs, ttlMs, turnUs: nowUs + 1 };
    expect(outstandingTtlMs(marker, nowUs)).toBe(expected);
  });
});

describe("until when an incarnation may vote without a sign of life (G7)", () => {
  test.each<[number, number, number, string]>([
    [0, 1_000, 1_000, "the contact was noted just now"],
    [300, 1_000, 700, "a contact of 300 ms ago: so much less is left"],
    [1_000, 1_000, 0, "the time is over at this moment"],
    [1_500, 1_000, -500, "it was over before the client asked"],
    [-300, 1_000, 1_000, "a contact in the future gives nothing on top: the clock was set back"],
  ])("contact %d ms ago, stale after %d ms: %d ms after the question, %s", (agoMs, staleAfterMs, afterMs) => {
    const askedAt = 50_000;
    const contactUs = NODE_US - 1_000 * agoMs;
    const until = votesUntil(serverWith({}, { askedAt }), { ...MARKER, contactUs }, staleAfterMs);
    expect(until).toBe(askedAt + afterMs);
  });

  test("for ever where silence is no loss", () => {
    const long = { ...MARKER, contactUs: NODE_US - 1e12 };
    expect(votesUntil(serverWith({}), long, 0)).toBe(Infinity);
  });
});

test("the options to be compared are those that decide on the guard", () => {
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
});
