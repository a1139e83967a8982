/** The order and the limits of a queue (Q1, Q3, J5). */
import { expect, test } from "vitest";

import * as limits from "../../../../src/node/format/queue.ts";
import { LuaNode } from "../../support/lua-node.ts";
import { SteppedNode, waiter } from "../../support/stepped-node.ts";

/** Waiters `w0`, `w1` and so on wait in this order, behind the holder `h`. */
function queued(length: number, { areReaders = false, node = new SteppedNode() } = {}): SteppedNode {
  node.acquire("h");
  node.acquire("w", { waiter: waiter("w0", 0), shared: areReaders ? ["k"] : undefined });
  const queue = node.state.data.setOf("{k}:line", node.nowUs);
  for (let index = 1; index < length; index++) queue?.set(`w${index}`, 64 * index + Number(areReaders));
  return node;
}

test("Q1: waiters rank by arrival, then by name", () => {
  const node = new SteppedNode();
  node.acquire("h");
  const arrivals = [waiter("b", 64), waiter("c", 64), waiter("a", 65), waiter("z", 0), waiter("y", 128)];
  expect(arrivals.map((each) => node.acquire("w", { waiter: each }))).toMatchObject(
    [0, 1, 0, 0, 4].map((ahead) => ({ ahead })),
  );
});

test("Q5: a queue expires a minute after a waiter has joined", () => {
  expect([queued(1).expiryMs("{k}:line"), limits.QUEUE_TTL_MS]).toEqual([60_000, 60_000]);
});

test("Q1: a queue holds at most 10,000 waiters", () => {
  const node = queued(limits.QUEUE_LENGTH_MAX - 1);
  const votes = ["last", "more"].map((id) => node.acquire("w", { waiter: waiter(id, 1_000_000) }));
  expect(votes).toMatchObject([{ ahead: 9_999 }, { ahead: undefined }]);
  expect(node.stay("more", 1_000_000)).toMatchObject({ reason: "missing" });
  node.leave("last");
  expect([node.stay("other", 1_000_000), node.stay("more")]).toMatchObject([
    { kind: "granted" },
    { reason: "missing" },
  ]);
});

test.each([
  [`w${limits.DEAD_WAITERS_MAX - 1}`, true],
  [`w${limits.DEAD_WAITERS_MAX}`, false],
])(
  "Q3: one release skips at most 8 unsubscribed waiters: with only %s subscribed, it notifies one: %s",
  (id, woke) => {
    const node = new SteppedNode();
    node.state = new LuaNode(node.server, node.state.marker, (each) => each === id);
    expect("woke" in queued(10, { node }).release("h")).toBe(woke);
  },
);

test.each([
  [limits.WRITERS_SOUGHT - 1, "refused"],
  [limits.WRITERS_SOUGHT, "granted"],
])("J5: with a writer queued behind %d readers, a new reader is %s", (readers, kind) => {
  const node = queued(readers, { areReaders: true });
  node.acquire("w", { waiter: waiter("writer", 100_032) });
  node.release("h", { wakes: false });
  node.pass(1);
  node.read("first");
  expect(node.read("second").kind).toBe(kind);
});
