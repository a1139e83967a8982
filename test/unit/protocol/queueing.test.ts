/** What a lost attempt does for its claim (Q9). */
import { expect, test } from "vitest";

import { attempt } from "../../../src/protocol/attempt.ts";
import { Queueing } from "../../../src/protocol/queueing.ts";
import { ScriptedNodes, TTL_MS } from "../support/scripted-nodes.ts";

/** Returns each node's latest request after an attempt with these votes. */
async function lose(votes: string, claimMs: number, hasEnded = false) {
  const nodes = new ScriptedNodes();
  const call = { nodeKeys: ["k"], owner: "me", ttlMs: TTL_MS, minValidityMs: 1 };
  const place = { id: "me#u++", since: 0, leavesOthers: false, claimMs };
  const queueing = new Queueing(nodes.context, call, place, { hasEnded });
  const deny = () => ({ why: "split" as const });
  await nodes.round(
    attempt(nodes.context, call, { timeoutMs: 250, waiter: queueing.waiter, queueing, deny }),
    votes,
  );
  return nodes.latest.map((request) =>
    request?.op === "acquire" && request.proposal === 0 ? "claim" : request?.op,
  );
}

test("a waiter claims its place again where it was granted, behind the release", async () => {
  expect(await lose("g h h", 100)).toEqual(["claim", "acquire", "acquire"]);
});

test("a call without a claim doesn't, nor does one that has ended", async () => {
  expect([(await lose("g h h", 0))[0], (await lose("g h h", 100, true))[0]]).toEqual(["release", "release"]);
});
