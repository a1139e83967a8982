/** Node reports name the holder, the time left and the wrong clock. Notation: support/votes.ts. */
import { describe, expect, test } from "vitest";

import type { FleetNodeState } from "../../../src/node/fleet.ts";
import type { LockNode, Vote } from "../../../src/node/lock-node.ts";
import { type Asked, reportsOf, reportsOfStates } from "../../../src/quorum/report.ts";
import { ballotOf, NODE_US, voteOf, WINDOW_MS } from "../support/votes.ts";

const ASKED: Asked = { nodeKeys: ["k"], tauUs: NODE_US, clockWindowMs: WINDOW_MS };

function nodesOf(names: readonly string[]): LockNode[] {
  return names.map((name) => ({ name }) as LockNode);
}

function reportOf(vote: Vote | undefined, isAsked = true, more: Partial<Asked> = {}) {
  const [report] = reportsOf(nodesOf(["n"]), ballotOf([vote], { asked: [isAsked] }), { ...ASKED, ...more });
  if (report === undefined) throw new Error("no report");
  return report;
}

function clockRefusal(aheadMs: number): Vote {
  return { kind: "refused", reason: "clock", nowUs: NODE_US + 1_000 * aheadMs };
}

function missing(key: number, holder: string | undefined): Vote {
  return { kind: "refused", reason: "missing", key, holder, nowUs: NODE_US };
}

describe("the detail of a vote", () => {
  test.each<[string, Vote | undefined, RegExp]>([
    ["a grant", voteOf("g"), /^granted$/],
    ["the holder and its remaining time", voteOf("h1234"), /held by ann#1 for 1234 ms more/],
    ["a lock without a TTL as permanent", voteOf("x-1"), /held by a stranger's value for ever/],
    ["a lock that expires now", voteOf("h0"), /held by ann#1 for 0 ms more/],
    ["a stale fence", voteOf("s"), new RegExp(`accepted fence ${NODE_US + 1}\\b`)],
    ["a fence too far in the future", voteOf("F"), /100 ms ahead of its clock.*its clock was ahead/],
    ["a clock that is ahead", clockRefusal(250), /clock is 250 ms ahead.*100 ms/],
    ["a clock that is behind", clockRefusal(-250), /clock is 250 ms behind.*100 ms/],
    ["a refusal within the clock window as a fence problem", clockRefusal(40), /fence.*ahead of its clock/],
    [
      "a refusal at the edge of the clock window as a fence problem",
      clockRefusal(100),
      /fence.*ahead of its clock/,
    ],
    ["a clock just over the window ahead", clockRefusal(101), /clock is 101 ms ahead/],
    ["a clock just over the window behind", clockRefusal(-101), /clock is 101 ms behind/],
    ["a data loss", voteOf("u"), /lost its memory/],
    ["a quarantine, rounded up", voteOf("q"), /quarantine for 3 ms more/],
    ["a lock that is gone", missing(0, undefined), /no longer held here$/],
    ["a lock taken by another holder", missing(0, "bob#2"), /no longer held here, but by bob#2$/],
    ["a fault, with its original text", voteOf("f"), /^NOPERM$/],
    ["silence", undefined, /not answered/],
  ])("a node report describes %s", (_, vote, detail) => {
    expect(reportOf(vote).detail).toMatch(detail);
  });

  test("a node report flags grants whose clocks disagree, and by how much (C4)", () => {
    const granted = (aheadMs: number): Vote => ({ kind: "granted", nowUs: NODE_US + 1_000 * aheadMs });
    const details = (...aheadMs: number[]) =>
      reportsOf(nodesOf(["a", "b"]), ballotOf(aheadMs.map(granted)), ASKED).map(({ detail }) => detail);
    expect(details(-50, 50)).toEqual(["granted", "granted"]);
    expect(details(-75, 75)).toEqual([
      expect.stringMatching(/^granted, but its clock is 150 ms behind .*100 ms/),
      expect.stringMatching(/^granted, but its clock is 150 ms ahead of .*100 ms/),
    ]);
  });

  test("a node report says if the node was not asked", () => {
    expect(reportOf(undefined, false).detail).toMatch(/not asked/);
  });

  test.each<[string, Vote | undefined, RegExp]>([
    ["that is held", { ...voteOf("h"), key: 1 } as Vote, /^"b" held by ann#1/],
    ["that is missing", missing(1, undefined), /^"b" no longer held/],
  ])("for a multi-key lock, a node report names the key %s", (_, vote, detail) => {
    expect(reportOf(vote, true, { nodeKeys: ["a", "b"] }).detail).toMatch(detail);
    expect(reportOf({ ...vote, key: 0 } as Vote).detail).not.toMatch(/"/);
  });
});

test("each node's report has its own verdict and reason", () => {
  const votes = [voteOf("g"), voteOf("F"), undefined, undefined];
  const ballot = ballotOf(votes, { asked: [true, true, true, false] });
  const reports = reportsOf(nodesOf(["a", "b", "c", "d"]), ballot, ASKED);
  expect(reports.map(({ node, verdict, reason }) => `${node} ${verdict} ${reason}`)).toEqual([
    "a granted granted",
    "b refused fence-ahead",
    "c unanswered pending",
    "d unanswered not-asked",
  ]);
});

test.each<[string, Vote | undefined, number | undefined]>([
  ["the round trip of a grant", { kind: "granted", nowUs: 1, tookMs: 7 }, 7],
  ["the round trip of a refusal", { kind: "refused", reason: "clock", nowUs: 1, tookMs: 8 }, 8],
  ["unknown for an untimed reply", { kind: "granted", nowUs: 1 }, undefined],
  ["unknown for a fault", voteOf("f"), undefined],
  ["unknown for silence", undefined, undefined],
])("a node report's latency is %s", (_, vote, latencyMs) => {
  expect(reportOf(vote).latencyMs).toBe(latencyMs);
});

test.each<[string, string, { holder?: string; remainingMs?: number }]>([
  ["names the holder and its remaining time", "h9", { holder: "ann#1", remainingMs: 9 }],
  ["comes with an infinite time for a lock without a TTL", "h-1", { holder: "ann#1", remainingMs: Infinity }],
  ["is absent for a grant", "g", {}],
  ["is absent for a stale fence", "s", {}],
  ["is absent for a fault", "f", {}],
  ["is absent for a silent node", "-", {}],
])("a node report's holder field %s", (_, word, expected) => {
  const { holder, remainingMs, ...others } = reportOf(voteOf(word));
  expect({ holder, remainingMs }).toEqual({ holder: undefined, remainingMs: undefined, ...expected });
  // A report without a holder has no such property, since reports are printed and compared.
  expect("holder" in reportOf(voteOf(word))).toBe("holder" in expected);
  expect(others.node).toBe("n");
});

test("a report of a missing lock names the new holder only in its text", () => {
  expect("holder" in reportOf(missing(0, "bob#2"))).toBe(false);
});

/** Reports made from the states of nodes that were not asked. */
test.each<[FleetNodeState["state"], string, string, RegExp]>([
  ["admitted", "unanswered", "admitted", /^because$/],
  ["excluded", "faulted", "excluded", /^because$/],
  ["quarantined", "faulted", "quarantined", /^in quarantine: because$/],
  ["unadmitted", "faulted", "not-admitted", /^because$/],
  ["unreachable", "faulted", "unreachable", /not connected: because/],
  ["connecting", "faulted", "unreachable", /not connected yet/],
])("reports a node that is %s as %s with the reason %s", (state, verdict, reason, detail) => {
  const [report] = reportsOfStates([{ node: "n", state, detail: "because" }]);
  expect(report).toMatchObject({ node: "n", verdict, reason, latencyMs: undefined });
  expect(report?.detail).toMatch(detail);
});

test.each([
  [140, "in quarantine for 5000 ms more, until all it may have forgotten has expired"],
  [141, "in quarantine for 4899 ms more, until all it may have forgotten has expired"],
  [5_039, "in quarantine for 1 ms more, until all it may have forgotten has expired"],
  [5_040, "was in quarantine at the last attempt, 5000 ms ago"],
])("T1: %i ms after a request that took 40 ms, a node is reported as %s", (agoMs, told) => {
  const vote = { ...voteOf("q"), untilUs: NODE_US + 5_000_000, tookMs: 40, cause: "data-loss" } as Vote;
  const report = reportOf(vote, true, { agoMs });
  expect(report.detail).toBe(told);
  expect(report).toMatchObject({ verdict: "refused", reason: "quarantined", quarantineCause: "data-loss" });
});
