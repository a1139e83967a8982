/** H1: taking over a detached lock. */
import { expect, test } from "vitest";

import { adopt } from "../../../src/quorum/adopt.ts";
import { ScriptedNodes, TTL_MS, VALID_MS } from "../support/scripted-nodes.ts";

const DETACHED = { nodeKeys: ["k"], sharedKeys: undefined, holder: "v", fence: 5, largestProposal: 9 };

/** `holders`: what the reading finds. `votes`: on the extension. */
async function adoption(holders: string, votes: string, tookMs = 0) {
  const nodes = new ScriptedNodes();
  nodes.holders = holders.split(" ");
  nodes.clock.skip(1); // The last top-up is in the past.
  const outcome = await nodes.round(adopt(nodes.context, DETACHED, TTL_MS, 0), votes, tookMs);
  return { nodes, outcome, ops: nodes.latest.map((request) => request?.op) };
}

test("adopt extends only on nodes that hold the lock, and its release covers earlier top-ups", async () => {
  const { nodes, outcome, ops } = await adoption("v other v", "g - g");
  expect([ops, nodes.learned]).toEqual([["extend", undefined, "extend"], [9]]);
  if (outcome.kind !== "granted") throw new Error(outcome.kind);
  expect(outcome.lock.releaseEverywhere(true)).toEqual([0, 1, 2]);
  expect([nodes.latest[1], nodes.releasesUntil]).toMatchObject([{ proposal: 9 }, TTL_MS + 3]);
});

test.each([
  [VALID_MS - 1, "granted"],
  [VALID_MS, "slow"],
])("an adoption that reaches a quorum after %d ms is %s", async (tookMs, kind) => {
  expect((await adoption("v v v", "g g g", tookMs)).outcome.kind).toBe(kind);
});

test.each([
  { fence: 5, largestProposal: 30_000, waitMs: 80 },
  { fence: 5, largestProposal: 900_000, waitMs: 150 },
  { fence: -60_000, largestProposal: -49_500, waitMs: 0.5 },
  { fence: 30_000, largestProposal: 30_000, waitMs: 0 },
])(
  "with a window of 100 ms, fence $fence and a top-up at $largestProposal µs, it waits $waitMs ms (K4)",
  async ({ waitMs, ...token }) => {
    const nodes = new ScriptedNodes();
    nodes.holders = ["v", "v", "v"];
    const context = { ...nodes.context, rules: { ...nodes.context.rules, clockWindowMs: 100 } };
    void adopt(context, { ...DETACHED, ...token }, TTL_MS, 0);
    await nodes.clock.advance(200);
    expect(nodes.latest[0]).toMatchObject({ op: "extend", tauUs: waitMs * 1_000 });
  },
);

test("an inconclusive adoption doesn't release the lock", async () => {
  const { outcome, ops } = await adoption("v fault other", "g - -");
  expect(outcome.kind).toBe("unknown");
  expect(ops).not.toContain("release");
});

test("adopting a lost lock releases it on the remaining nodes", async () => {
  const { nodes, outcome } = await adoption("v other other", "- - -");
  expect(outcome.kind).toBe("lost");
  expect(nodes.latest[0]).toMatchObject({ op: "release", wakes: true });
});
