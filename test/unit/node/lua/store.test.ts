/** The ends and bounds of one key (N4, N10, E3, J2 to J4). */
import { expect, test } from "vitest";

import { OTHER_TYPE } from "../../../../src/node/format/lock-record.ts";
import { START_US, SteppedNode, waiter } from "../../support/stepped-node.ts";

const SHARED = { shared: ["k"] };

test("N4: after a lock expires without a release, the next fence must exceed its expiry time", () => {
  const node = new SteppedNode({ lingerMs: 10_000 });
  node.acquire("crashed");
  const endUs = START_US + 1_000_000;
  node.pass(1_001);
  expect(node.acquire("next", { proposal: endUs })).toMatchObject({ reason: "stale", fence: endUs });
  expect(node.acquire("next", { proposal: endUs + 1 })).toEqual(node.granted());
});

test("N10: extends another library's lock without writing a record", () => {
  const node = new SteppedNode({ lingerMs: 10_000 });
  node.state.setIfAbsent("k", "theirs", 100, node.nowUs);
  node.extend("theirs");
  expect([node.key()?.remainingMs, node.state.size]).toEqual([1_000, 1]);
});

test("J3: a reader's extension moves only its own expiry", () => {
  const node = new SteppedNode();
  for (const holder of ["ann", "bob"]) node.read(holder);
  node.extend("ann", { ...SHARED, ttlMs: 3_000 });
  expect(node.key()?.readers).toEqual([
    { holder: "bob", remainingMs: 1_000 },
    { holder: "ann", remainingMs: 3_000 },
  ]);
});

test.each([
  [1_500, ["crashed", "stays", "new"]],
  [1_501, ["stays", "new"]],
])(
  "N10: a reader that joins after %d ms drops readers that expired more than lingerMs ago",
  (ms, readers) => {
    const node = new SteppedNode({ lingerMs: 500 });
    node.read("crashed");
    node.read("stays", { ttlMs: 2_000 });
    node.pass(ms);
    node.read("new");
    node.pass(-ms);
    expect(node.key()?.readers?.map(({ holder }) => holder)).toEqual(readers);
  },
);

test("J3: once only expired readers remain, the shared value lasts 1 ms, Redis's shortest expiry", () => {
  const node = new SteppedNode();
  node.read("crashed", { ttlMs: 10 });
  node.read("last");
  node.pass(500);
  node.release("last", SHARED);
  const values = [1_000, 2_000].map((us) => node.state.data.textOf("k", node.nowUs + us));
  expect(values).toEqual(["readers#shared", undefined]);
});

test("J2: each writer raises the fence bound for the readers that follow it", () => {
  const node = new SteppedNode();
  node.read("early");
  node.release("early", SHARED);
  node.pass(10);
  node.acquire("writer");
  node.release("writer");
  const fence = node.nowUs;
  node.pass(10);
  node.read("first");
  expect(node.read("second", { proposal: fence })).toMatchObject({ reason: "stale", fence });
  expect(node.read("second", { proposal: fence + 1 })).toEqual(node.granted());
});

test("J4: a full server owes a reader's tombstone, unless the bound or an earlier release covers it", () => {
  const node = new SteppedNode();
  node.release("writer", { proposal: START_US - 10 });
  node.read("stays");
  expect(node.release("left", SHARED)).toEqual(node.granted());
  node.state.refuses = "growth";
  expect(node.release("left", SHARED)).toEqual(node.granted());
  expect(node.release("old", { ...SHARED, proposal: START_US - 10 })).toEqual(node.granted());
  expect(node.release("new", { ...SHARED, proposal: START_US - 9 })).toEqual(
    node.granted({ owesTombstone: true }),
  );
});

test("E3, N10: an extension also moves the Redis expiry of the lock and its fence", () => {
  const node = new SteppedNode({ lingerMs: 10_000 });
  node.acquire("crashed");
  node.extend("crashed", { ttlMs: 5_000 });
  const sizeAt = (ms: number) => {
    node.state.sweep(START_US + ms * 1_000);
    return node.state.size;
  };
  expect([15_000, 15_001, 105_000, 105_001].map(sizeAt)).toEqual([2, 1, 1, 0]);
});

test("E3: a short extension doesn't shorten a lock that relies on Redis expiry", () => {
  const node = new SteppedNode();
  node.acquire("holder");
  node.extend("holder", { ttlMs: 1 });
  node.pass(1_000);
  expect(node.key()?.holder).toBe("holder");
});

test("J2: a late reader with a smaller proposal doesn't lower the fence", () => {
  const node = new SteppedNode();
  node.read("first");
  node.read("late", { proposal: START_US - 5 });
  expect(node.key()?.fence).toBe(START_US);
});

test("J3, N11: a shared key's record outlives its readers by fenceTtlMs, while there is room", () => {
  const node = new SteppedNode();
  node.read("crashed");
  node.pass(101_000);
  expect(node.state.forget({ keys: ["k"], floor: node.nowUs }, node.nowUs)).toBe(0);
  expect(node.key()?.fence).toBe(START_US);
});

test.each(["acquire", "read"] as const)(
  "N11: a lock by %s that is forgotten while the clock is ahead keeps its key closed until its end",
  (take) => {
    const node = new SteppedNode({ lingerMs: 100_000 });
    const forget = (floor: number, isShort = true) =>
      node.state.forget({ keys: ["k"], floor, isShort }, node.nowUs);
    const boldest = () => node.acquire("bob", { proposal: node.nowUs + 1_000_000 });
    node[take]("alice");
    node.pass(60_000);
    expect(forget(node.nowUs, false)).toBe(0);
    expect(forget(START_US + 1_999_999)).toBe(0);
    expect(forget(START_US + 2_000_000)).toBe(1);
    expect(node.state.size).toBe(0);
    node.pass(-59_000);
    expect(boldest()).toMatchObject({ reason: "stale" });
    node.pass(1);
    expect(boldest()).toEqual(node.granted());
  },
);

test.each([
  ["another library", 0],
  [OTHER_TYPE, 1],
])("N11: the lock of %s stays when room is short", (holder, records) => {
  const node = new SteppedNode();
  node.acquire("earlier");
  node.release("earlier");
  node.state.setIfAbsent("k", holder, 60_000, node.nowUs);
  node.pass(30_000);
  expect(node.state.forget({ keys: ["k"], floor: node.nowUs, isShort: true }, node.nowUs)).toBe(records);
  expect(node.key()?.holder).toBe(holder);
});

test("J1: after a manual DEL and a writer's grant, the old reader no longer holds the key", () => {
  const node = new SteppedNode();
  node.read("reader");
  node.state.data.entries.delete("k");
  node.acquire("writer", { proposal: START_US + 1 });
  expect(node.extend("reader", SHARED)).toMatchObject({ reason: "missing", holder: "writer" });
});

test("R2, N10: after another attempt's tombstone, the fence outlives the lock by fenceTtlMs", () => {
  const node = new SteppedNode();
  node.acquire("crashed");
  node.release("other", { proposal: START_US + 1 });
  node.pass(101_000);
  expect(node.key()?.fence).toBe(START_US + 1);
});

test("N4, J7: a reservation keeps the end of an expired lock as the fence", () => {
  const node = new SteppedNode({ lingerMs: 10_000 });
  for (const holder of ["crashed", "late"]) node.read(holder);
  node.acquire("writer#1", { waiter: waiter("writer#+", 0) });
  node.pass(1_001);
  node.release("late", { ...SHARED, proposal: START_US });
  expect([...node.state.holders(["k"], node.nowUs), node.key()?.fence]).toEqual([
    "writer#+",
    START_US + 1_000_000,
  ]);
});
