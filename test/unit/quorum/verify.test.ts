import { expect, test } from "vitest";

import { verify } from "../../../src/quorum/verify.ts";
import { ScriptedNodes } from "../support/scripted-nodes.ts";

test.each([
  ["mine mine other", "held", 2],
  ["fault mine mine", "held", 2],
  ["mine other mine", "held", 3],
  ["other other mine", "lost", 2],
  ["mine other fault", "unknown", 2],
])(
  "with the node values '%s', verify finds the lock %s after %d replies",
  async (picture, finding, count) => {
    const nodes = new ScriptedNodes();
    const { lock } = await nodes.acquire();
    nodes.holders = picture.split(" ").map((word) => (word === "mine" ? lock.holder : word));
    const readAll = nodes.context.readAll.bind(nodes.context);
    let replies = 0;
    nodes.context.readAll = (keys, onReply) =>
      readAll(keys, (reply, index) => {
        if (!("kind" in reply)) replies++;
        return onReply(reply, index);
      });
    expect([await verify(lock), replies]).toEqual([finding, count]);
  },
);

test("verify reports a multi-key lock as lost if the nodes have only some of its keys", async () => {
  const nodes = new ScriptedNodes();
  const { lock } = await nodes.acquire("g g g", { nodeKeys: ["k", "l"] });
  nodes.holders = [`${lock.holder},other`, `other,${lock.holder}`];
  expect(await verify(lock)).toBe("lost");
});
