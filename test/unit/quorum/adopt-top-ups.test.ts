/** K4: a token doesn't say which nodes had a top-up, so an adoption treats all alike. */
import { expect, test } from "vitest";

import { adopt } from "../../../src/quorum/adopt.ts";
import { ScriptedNodes, TTL_MS } from "../support/scripted-nodes.ts";
import { NODE_US } from "../support/votes.ts";

test.each([
  ["a top-up that the nodes' time has reached", 5, NODE_US - 1, true],
  ["a top-up ahead of the nodes' time", 5, NODE_US + 1, false],
  ["no top-up, and a fence ahead of the nodes' time", NODE_US + 1, NODE_US + 1, true],
])("the adoption of a token with %s", async (_, fence, largestProposal, isGranted) => {
  const nodes = new ScriptedNodes();
  nodes.holders = ["v", "v", "v"];
  const token = { nodeKeys: ["k"], sharedKeys: undefined, holder: "v", fence, largestProposal };
  const adoption = adopt(nodes.context, token, TTL_MS, 0);
  await nodes.clock.advance(1_000); // It waits for the top-up's time, but the nodes' clocks stand still.
  const { kind } = await nodes.round(adoption, "g g g");
  expect(kind).toBe(isGranted ? "granted" : "unknown");
});
