/** What a node keeps, copies and drops, and what it does when it cannot write. */
import { expect, test } from "vitest";

import { NodeState } from "../../../src/node/memory/node-state.ts";
import { serverOf } from "../support/admission.ts";
import { START_US, SteppedNode, waiter } from "../support/stepped-node.ts";

test("N1: a node is admitted while its marker describes its server", () => {
  const { state, server } = new SteppedNode();
  const nodes = [state, new NodeState(server), state.copy(serverOf("restarted:id"))];
  expect(nodes.map(({ isAdmitted }) => isAdmitted)).toEqual([true, false, false]);
});

test("a snapshot has the readers, released readers and waiters of its time", () => {
  const node = new SteppedNode();
  node.read("stays");
  node.read("left");
  node.release("left", { shared: ["k"] });
  node.acquire("ann#1", { waiter: waiter("ann", START_US + 2) });
  const snapshot = node.state.copy();
  node.release("stays", { shared: ["k"] });
  node.state = snapshot;
  expect(node.key()?.readers).toEqual([{ holder: "stays", remainingMs: 1_000 }]);
  expect(node.read("left")).toMatchObject({ reason: "stale" });
  expect(node.stay("ann")).toEqual(node.granted());
});

test("N4: a sweep raises the floor to each fence that it drops", () => {
  const node = new SteppedNode();
  node.release("late", { proposal: 1 });
  node.state.sweep(node.nowUs, 0);
  expect(node.state.size).toBe(0);
  node.release("late");
  node.state.sweep(node.nowUs, 0);
  expect(node.acquire("late")).toMatchObject({ reason: "stale", fence: START_US });
});

test("a node without a marker has no floor, and drops no fence", () => {
  const node = new SteppedNode();
  node.state = new NodeState(node.server);
  node.release("late");
  node.state.sweep(node.nowUs, 0);
  expect(node.state.forget({ keys: ["k"], floor: START_US }, node.nowUs)).toBe(0);
  expect([node.key()?.fence, node.state.marker]).toEqual([START_US, undefined]);
});

test("N11: records are counted as they are dropped, which a replica refuses", () => {
  const node = new SteppedNode();
  node.release("late", { proposal: 1 });
  const forget = () => node.state.forget({ keys: ["k", "unused"], floor: START_US }, node.nowUs);
  node.state.refuses = "everything";
  expect(forget()).toBe(0);
  node.state.refuses = undefined;
  expect(forget()).toBe(1);
});

test.each([
  ["holder", START_US, true],
  ["holder", START_US + 1, false],
  ["other", START_US, false],
])("the release of %s with %d needs only a deletion: %s", (holder, proposal, isPlain) => {
  const node = new SteppedNode();
  node.acquire("holder");
  expect(
    node.state.isPlainRelease({ op: "release", keys: ["k"], holder, proposal, wakes: true }, node.nowUs),
  ).toBe(isPlain);
});

test("a replica extends nothing, and replies with a plain fault", () => {
  const node = new SteppedNode();
  node.acquire("holder");
  node.state.refuses = "everything";
  expect(node.extend("holder", { ttlMs: 5_000 })).toEqual({
    kind: "faulted",
    reason: "error",
    detail: expect.any(String),
    sent: true,
  });
  expect(node.key()?.remainingMs).toBe(1_000);
});

test("N3: the marker records the ttl of an extension", () => {
  const node = new SteppedNode();
  node.acquire("holder");
  node.extend("holder", { ttlMs: 5_000 });
  expect(node.state.marker?.ttlMs).toBe(5_000);
});

test("R2: a whole tombstone is not owed", () => {
  const node = new SteppedNode();
  expect(node.release("late", { proposal: START_US + 1_000_000 })).toEqual(node.granted());
  expect(node.release("late", { proposal: START_US + 1_000_001 })).toEqual(
    node.granted({ owesTombstone: true }),
  );
});

test("a sweep keeps nothing of a key that was only looked at, not even its age", () => {
  const node = new SteppedNode();
  node.leave("ann");
  node.state.sweep(node.nowUs);
  for (const key of ["older", "k"]) node.release("late", { keys: [key] });
  node.state.sweep(node.nowUs, 1);
  expect([node.key("older")?.fence, node.key("k")?.fence]).toEqual([0, START_US]);
});

test("a sweep drops nothing below its limit, and no record of a key with waiters", () => {
  const node = new SteppedNode();
  for (const key of ["l", "m"]) node.release("late", { keys: [key] });
  node.acquire("holder");
  node.acquire("ann#1", { waiter: waiter("ann") });
  node.release("holder", { wakes: false });
  node.state.sweep(node.nowUs, 4);
  expect(node.state.size).toBe(4);
  node.state.sweep(node.nowUs, 0);
  expect([node.state.size, node.notices]).toEqual([2, []]);
});

test("N3: the marker records at most a day", () => {
  const node = new SteppedNode();
  node.acquire("holder", { ttlMs: 1e9 });
  expect(node.state.marker?.ttlMs).toBe(86_400_000);
});

test("N5: a duplicate is granted only if it has every key", () => {
  const node = new SteppedNode();
  node.acquire("holder");
  node.acquire("other", { keys: ["l"] });
  expect(node.acquire("holder", { keys: ["k", "l"] })).toMatchObject({ reason: "stale" });
});

test("R2: a tombstone is owed if any key lacks it", () => {
  const node = new SteppedNode();
  node.release("late");
  node.state.refuses = "growth";
  expect(node.release("late", { keys: ["k", "l"] })).toEqual(node.granted({ owesTombstone: true }));
});
