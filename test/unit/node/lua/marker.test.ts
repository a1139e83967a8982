/** What VOTE concludes from the marker, whether or not its client has an exact copy (N1 to N3, G1, G11). */
import { describe, expect, test } from "vitest";

import type { ScriptTerms } from "../../../../src/node/format/terms.ts";
import { MARKER_KEY } from "../../../../src/node/key-names.ts";
import { markerText } from "../../../../src/node/marker-text.ts";
import { START_US, SteppedNode } from "../../support/stepped-node.ts";

const BID = { op: "acquire", holder: "v", proposal: START_US, tauUs: START_US, ttlMs: 1_000 } as const;
const UNADMITTED = { reason: "unadmitted" };

describe.each([
  ["has the marker", true],
  ["knows only the incarnation", false],
])("a client that %s", (_, hasMarker) => {
  function setUp(terms: Partial<ScriptTerms> = {}, marker: object = {}) {
    const node = new SteppedNode(terms);
    // A client sends the marker once that has recorded its usual ttl.
    node.command(
      "SET",
      MARKER_KEY,
      markerText({ ...node.state.marker!, ttlMs: hasMarker ? 1_000 : 0, ...marker }),
    );
    return node;
  }

  test("G1: one INFO shows that the incarnation continues", () => {
    const node = setUp();
    expect(node.commandsOf(() => node.acquire("v")).filter((name) => name === "INFO")).toHaveLength(1);
  });

  test("G1: the replication id is compared as plain text, in all of INFO", () => {
    const node = setUp({}, { replicationId: ".".repeat(40) });
    Object.assign(node.server, { wasReplica: true });
    expect(node.acquire("v")).toMatchObject(UNADMITTED);
    const terse = setUp();
    terse.state.intercept = ([name]) =>
      name === "INFO" ? `master_replid:${terse.server.replicationId}` : undefined;
    expect(terse.commandsOf(() => terse.acquire("v")).filter((name) => name === "INFO")).toHaveLength(1);
  });

  test.each([
    [START_US, { kind: "granted" }],
    [START_US - 1, UNADMITTED],
  ])("G11: a check that is good until %d gives %o after a promotion", (provenUntilUs, vote) => {
    const node = setUp({ provenUntilUs });
    Object.assign(node.server, { replicationId: "c".repeat(40), wasReplica: true });
    expect(node.acquire("v")).toMatchObject(vote);
  });

  test("G11: while a check is good, the script calls no INFO", () => {
    const node = setUp({ provenUntilUs: START_US });
    expect(node.commandsOf(() => node.acquire("v"))).not.toContain("INFO");
  });

  test.each([
    [999, { reason: "quarantined", untilUs: START_US + 1 }],
    [1_000, { kind: "granted" }],
  ])("N2: %d µs into a quarantine of 1 ms, the vote is %o", (ageUs, vote) => {
    expect(setUp({ quarantineMs: 1 }, { sinceUs: START_US - ageUs }).acquire("v")).toMatchObject(vote);
  });

  test("N2: without a quarantine, even a start in the future refuses nothing", () => {
    expect(setUp({}, { sinceUs: START_US + 1 }).acquire("v").kind).toBe("granted");
  });

  test.each([
    [START_US, { reason: "stale", fence: START_US }],
    [START_US - 1, { kind: "granted" }],
  ])("N4: with a floor of %d, the vote is %o", (floor, vote) => {
    expect(setUp({}, { floor }).acquire("v")).toMatchObject(vote);
  });
});

test.each([
  ["another incarnation", `${"a".repeat(40)}:${"b".repeat(40)}:1`, UNADMITTED],
  ["another run id", "c".repeat(40), UNADMITTED],
  ["the run id", "a".repeat(40), { kind: "granted" }],
])("N1, D4: a client that names %s", (_, incarnation, vote) => {
  expect(new SteppedNode({ incarnation }).acquire("v")).toMatchObject(vote);
});

test("N3: a batch records the longest of its ttls", () => {
  const node = new SteppedNode();
  const requests = [5_000, 2_000].map((ttlMs) => ({ ...BID, keys: [`${ttlMs}`], ttlMs }));
  node.state.applyAll(requests, node.terms, node.nowUs);
  expect(node.state.marker?.ttlMs).toBe(5_000);
});

test("N3: the marker records a ttl that is longer by 1 ms", () => {
  const node = new SteppedNode();
  node.acquire("v");
  node.extend("v", { ttlMs: 1_001 });
  expect(node.state.marker?.ttlMs).toBe(1_001);
});

test("N3: an extension records the usual ttl, unless no lease relies on it", () => {
  const node = new SteppedNode();
  node.acquire("v", { hasNoLease: true });
  expect(node.extend("v", { hasNoLease: true })).toEqual(node.granted());
  expect(node.state.marker?.ttlMs).toBe(0);
  node.extend("v");
  expect(node.state.marker?.ttlMs).toBe(1_000);
});
