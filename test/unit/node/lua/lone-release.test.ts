/** The short form of a release (R1, R2, Q3, Q9). */
import { expect, test } from "vitest";

import { scoreOf } from "../../../../src/node/format/claims.ts";
import { OWN_KEYS } from "../../../../src/node/key-names.ts";
import { VOTE_SCRIPT } from "../../../../src/node/scripts.ts";
import { encodeRequest, loneReleaseCall, releaseKeysOf } from "../../../../src/node/wire/script-codec.ts";
import { START_US, SteppedNode, waiter } from "../../support/stepped-node.ts";

function setUp() {
  const node = new SteppedNode();
  node.acquire("v#1.1");
  const release = (holder = "v#1.1", proposal = START_US) => {
    const request = encodeRequest({ op: "release", keys: ["k"], holder, proposal, wakes: true }, 0);
    return node.state.run(VOTE_SCRIPT, loneReleaseCall(request, releaseKeysOf(OWN_KEYS)), node.nowUs);
  };
  return { node, release };
}

test.each([START_US, START_US - 1])("without waiters, the release of %d takes two commands", (proposal) => {
  const { node, release } = setUp();
  expect(node.commandsOf(() => expect(release("v#1.1", proposal)).toBe(1))).toEqual(["MGET", "DEL"]);
  expect(node.text("k")).toBeUndefined();
});

test.each([
  ["another holder", "w#1.1", START_US],
  ["a proposal above the fence", "v#1.1", START_US + 1],
])("it leaves %s to a regular call", (_, holder, proposal) => {
  const { node, release } = setUp();
  expect([release(holder, proposal), node.text("k")]).toEqual([0, "v#1.1"]);
});

test("it leaves a lock without a record to a regular call", () => {
  const { node, release } = setUp();
  node.command("DEL", "{k}:fence");
  expect([release("v#1.1", 1), node.text("k")]).toEqual([0, "v#1.1"]);
});

test("the waiters of another key get no notice", () => {
  const { node, release } = setUp();
  node.acquire("u#1.1", { keys: ["l"] });
  node.acquire("w#1.1", { keys: ["l"], waiter: waiter("w#++") });
  expect([release(), node.text("k"), node.notices]).toEqual([1, undefined, []]);
});

test.each([0, 64])("it treats a waiter with a claim of %d ms as a regular call does", (claimMs) => {
  const [short, regular] = [setUp(), setUp()];
  for (const { node } of [short, regular])
    node.acquire("w#1.1", { waiter: waiter("w#++", scoreOf(START_US, claimMs)) });
  for (const { node } of [short, regular]) node.pass(5);
  regular.node.release("v#1.1", { proposal: START_US });
  expect([short.release(), short.node.notices]).toEqual([2, ["w#++ k"]]);
  expect(short.node.text("k") !== undefined).toBe(claimMs > 0);
  expect(short.node.state.data.entries).toEqual(regular.node.state.data.entries);
});
