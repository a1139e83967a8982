/** How a node's votes use the queue (Q1 to Q7, J5, J6). */
import { expect, test } from "vitest";

import { NodeState } from "../../../src/node/memory/node-state.ts";
import { START_US, SteppedNode, waiter } from "../support/stepped-node.ts";

function heldWith(...waiters: string[]): SteppedNode {
  const node = new SteppedNode();
  node.acquire("holder");
  for (const [place, id] of waiters.entries())
    expect(node.acquire(id, { waiter: waiter(id, 2 * place) })).toMatchObject({
      reason: "held",
      ahead: place,
    });
  return node;
}

test("Q2: a grant leaves the queue", () => {
  const node = heldWith("ann");
  node.pass(2_000);
  node.acquire("ann#1", { waiter: waiter("ann") });
  expect(node.stay("ann")).toMatchObject({ reason: "missing", key: 0, holder: "ann#1" });
});

test("Q3: a release says whether it notified a waiter", () => {
  const [awaited, alone] = [heldWith("ann", "bob"), heldWith()];
  expect(awaited.release("holder")).toEqual(awaited.granted({ woke: true }));
  expect(awaited.notices).toEqual(["ann k"]);
  expect(alone.release("holder")).toEqual(alone.granted());
});

test("Q3: a node without subscribers sends no notice", () => {
  const node = new SteppedNode();
  node.state = new NodeState(node.server, node.state.marker);
  node.acquire("holder");
  node.acquire("ann#1", { waiter: waiter("ann") });
  expect(node.release("holder")).toEqual(node.granted());
});

test("Q4: a notified waiter that leaves passes the notice on, unless the key is held again", () => {
  const node = heldWith("ann", "bob", "cy");
  node.release("holder");
  expect(node.leave("ann")).toEqual(node.granted({ woke: true }));
  node.acquire("next", { proposal: START_US + 1 });
  expect(node.leave("bob")).toEqual(node.granted());
  expect(node.notices).toEqual(["ann k", "bob k"]);
  const unused = new SteppedNode();
  expect(unused.leave("ann")).toEqual(unused.granted());
});

test.each([true, false])(
  "Q4: with leavesOthers %s, a waiter moves to the queue of the key that blocks it",
  (leaves) => {
    const node = new SteppedNode();
    node.acquire("holder", { keys: ["l", "k"] });
    node.acquire("ann#1", { waiter: waiter("ann") });
    node.acquire("ann#2", { keys: ["l", "k"], waiter: waiter("ann", 2, leaves) });
    node.release("holder", { keys: ["l", "k"] });
    expect(node.notices).toEqual(leaves ? ["ann l"] : ["ann l", "ann k"]);
  },
);

test("a replica keeps a waiter that leaves", () => {
  const node = heldWith("ann");
  node.state.refuses = "everything";
  expect(node.leave("ann")).toEqual(node.granted());
  expect(node.stay("ann")).toEqual(node.granted());
});

test("Q5: a waiter joins as a writer, behind a holder that sends notices", () => {
  const node = new SteppedNode();
  node.read("reader");
  expect(node.stay("ann", 2)).toEqual(node.granted());
  expect(node.read("late")).toMatchObject({ reason: "held" });
});

test("Q5: but not behind another library, or on a full server", () => {
  const [foreign, full] = [new SteppedNode(), heldWith()];
  foreign.state.setIfAbsent("k", "theirs", 1_000, foreign.nowUs);
  full.state.refuses = "growth";
  for (const node of [foreign, full]) expect(node.stay("ann", 2)).toMatchObject({ reason: "missing" });
});

test("Q7: an extension counts the waiters", () => {
  const [none, one] = [heldWith(), heldWith("ann")];
  expect(none.extend("holder")).toEqual(none.granted());
  expect(one.extend("holder")).toEqual(one.granted({ waiting: 1 }));
});

test("J5: a writer that leaves notifies the readers behind it", () => {
  const node = new SteppedNode();
  node.read("reader");
  node.acquire("ann#1", { waiter: waiter("ann", 2) });
  node.read("bob#1", { waiter: waiter("bob", 4) });
  expect(node.leave("ann")).toEqual(node.granted({ woke: true }));
  expect(node.notices).toEqual(["bob k"]);
});

test("J2, J5: a waiting writer blocks neither a duplicate nor a top-up", () => {
  const node = new SteppedNode();
  node.read("reader");
  node.acquire("ann#1", { waiter: waiter("ann", 0) });
  expect(node.read("reader")).toEqual(node.granted());
  expect(node.read("restored", { isTopUp: true })).toEqual(node.granted());
});

test("J6: a downgrade notifies no writer", () => {
  const node = heldWith("ann");
  expect(node.extend("holder", { shared: ["k"] })).toEqual(node.granted({ waiting: 1 }));
  expect(node.notices).toEqual([]);
});

test("X1: an exchange takes the key from its own holder only", () => {
  const node = heldWith();
  const bid = {
    op: "exchange",
    keys: ["k"],
    holder: "next",
    proposal: START_US + 1,
    tauUs: 0,
    ttlMs: 1,
  } as const;
  expect(node.apply({ ...bid, from: "other" })).toMatchObject({ reason: "held" });
  expect(node.apply({ ...bid, from: "holder" })).toEqual(node.granted());
});

test("J7: a key is not reserved after a writer", () => {
  const node = heldWith("ann+");
  node.release("holder");
  expect([node.notices, node.key()?.holder]).toEqual([["ann+ k"], undefined]);
});
