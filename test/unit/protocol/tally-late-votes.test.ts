/** A tally after its verdict. */
import { expect, test } from "vitest";

import { Tally } from "../../../src/protocol/tally.ts";
import { ScriptedNodes, TIMEOUT } from "../support/scripted-nodes.ts";

function asked() {
  const nodes = new ScriptedNodes();
  const tally = new Tally(nodes.context, 0, 0, { op: "leave", keys: ["k"], waiter: "w" });
  tally.askAll(() => {});
  const isComplete = async (complete = tally.complete()) => {
    let isResolved = false;
    void complete.then(() => (isResolved = true));
    await nodes.clock.advance(0);
    return isResolved;
  };
  return { nodes, tally, isComplete };
}

test("is complete at the last vote, and tells listeners of each late one", async () => {
  const { nodes, tally, isComplete } = asked();
  const late: number[] = [];
  tally.close();
  tally.onLateVote((_, index) => late.push(index));
  const complete = tally.complete();
  await nodes.reply("g g -");
  expect([await isComplete(complete), await isComplete()]).toEqual([false, false]);
  await nodes.reply("- - g");
  expect([await isComplete(complete), await isComplete()]).toEqual([true, true]);
  expect([late, tally.won]).toEqual([[0, 1, 2], false]);
});

test("is complete at its timeout, which closing again does not undo", async () => {
  const { tally, isComplete } = asked();
  tally.close(TIMEOUT);
  tally.close();
  expect([tally.timeout, await isComplete()]).toEqual([TIMEOUT, true]);
});

test("asks no node after it has closed", () => {
  const nodes = new ScriptedNodes();
  const tally = new Tally(nodes.context, 0, 0, { op: "leave", keys: ["k"], waiter: "w" });
  tally.probe(0, () => {});
  tally.close(TIMEOUT);
  tally.askAll(() => {});
  expect([tally.asked, tally.votes]).toEqual([
    [true, false, false],
    [TIMEOUT, undefined, undefined],
  ]);
});
