/** H1: taking over a detached lock. */
import { expect, test } from "vitest";

import { adopt } from "../../../src/protocol/adopt.ts";
import { ScriptedNodes, TTL_MS, VALID_MS } from "../support/scripted-nodes.ts";

const DETACHED = { nodeKeys: ["k"], sharedKeys: undefined, holder: "v", fence: 5, largestProposal: 9 };

/** `holders`: what the reading finds. `votes`: on the extension. */
async function adoption(holders: string, votes: string, tookMs = 0) {
  const nodes = new ScriptedNodes();
  nodes.holders = holders.split(" ");
  const outcome = await nodes.round(adopt(nodes.context, DETACHED, TTL_MS, 0), votes, tookMs);
  return { nodes, outcome, ops: nodes.latest.map((request) => request?.op) };
}

test("only nodes that had the lock are asked, and the release covers every top-up of the first holder", async () => {
  const { nodes, outcome, ops } = await adoption("v other v", "g - g");
  expect([ops, nodes.learned]).toEqual([["extend", undefined, "extend"], [9]]);
  if (outcome.kind !== "granted") throw new Error(outcome.kind);
  expect(outcome.lock.releaseEverywhere(true)).toEqual([0, 1, 2]);
  expect([nodes.latest[1], nodes.releasesUntil]).toMatchObject([{ proposal: 9 }, TTL_MS + 2]);
});

test.each([
  [VALID_MS - 1, "granted"],
  [VALID_MS, "slow"],
])("a quorum after %d ms is %s", async (tookMs, kind) => {
  expect((await adoption("v v v", "g g g", tookMs)).outcome.kind).toBe(kind);
});

test("without a quorum either way, the lock stays", async () => {
  const { outcome, ops } = await adoption("v fault other", "g - -");
  expect(outcome.kind).toBe("unknown");
  expect(ops).not.toContain("release");
});

test("the remains of a lost lock are released", async () => {
  const { nodes, outcome } = await adoption("v other other", "- - -");
  expect(outcome.kind).toBe("lost");
  expect(nodes.latest[0]).toMatchObject({ op: "release", wakes: true });
});
