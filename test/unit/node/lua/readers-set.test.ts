/** What the sorted set of a key's readers holds, and what a full server does to it (J2 to J6). */
import { expect, test } from "vitest";

import { RELEASED_KEPT_US, RELEASED_MAX } from "../../../../src/node/format/readers.ts";
import { START_US, SteppedNode } from "../../support/stepped-node.ts";

const SET = "{k}:shared-by";
const SHARED = { shared: ["k"] };
const END_MS = START_US / 1_000 + 1_000;

const membersOf = (node: SteppedNode) =>
  Object.fromEntries(node.state.data.setOf(SET, node.nowUs)?.members ?? []);

test("N4, J2: a reader must exceed the end of a writer that expired without a release", () => {
  const node = new SteppedNode({ lingerMs: 10_000 });
  node.acquire("crashed");
  expect(node.read("v")).toMatchObject({ reason: "held", fence: START_US });
  node.pass(1_001);
  expect(node.read("v", { proposal: 1_000 * END_MS })).toMatchObject({
    reason: "stale",
    fence: 1_000 * END_MS,
  });
  expect(node.read("v")).toEqual(node.granted());
});

test("J2, J4: the first reader after a writer stores the bound, and drops what that covers", () => {
  const node = new SteppedNode();
  node.read("released");
  expect(membersOf(node)).toEqual({ "": -1, released: END_MS });
  node.release("released", SHARED);
  node.acquire("writer", { proposal: START_US + 1 });
  node.release("writer", { proposal: START_US + 1 });
  node.read("v", { proposal: START_US + 2 });
  expect(membersOf(node)).toEqual({ "": -(START_US + 1), v: END_MS });
});

test("J2: a further reader writes only itself, the lock and the record", () => {
  const node = new SteppedNode();
  node.read("first");
  expect(node.commandsOf(() => node.read("second")).filter((name) => name === "ZADD")).toHaveLength(1);
});

test("J2: readers whose record is lost get a new bound", () => {
  const node = new SteppedNode();
  node.read("first");
  node.command("SET", "{k}:fence", START_US + 5);
  node.read("second", { proposal: START_US + 6 });
  expect(membersOf(node)).toEqual({ "": -(START_US + 5), first: END_MS, second: END_MS });
});

test("J3: a reader that joins after the last has left finds no reader from before", () => {
  const node = new SteppedNode();
  node.read("deleted");
  node.command("DEL", "k");
  node.read("v");
  expect(membersOf(node)).toEqual({ "": -1, v: END_MS });
});

test.each([
  ["the first", []],
  ["a further", ["first"]],
])("N9: a full server fails %s reader, and writes nothing", (_, earlier) => {
  const node = new SteppedNode();
  for (const holder of earlier) node.read(holder);
  const before = node.state.data.copy();
  node.state.refuses = "growth";
  expect(node.read("v")).toMatchObject({ detail: expect.stringContaining("OOM") });
  expect(node.state.data.entries).toEqual(before.entries);
});

test("N10: the set expires even if its first reader can't be written", () => {
  const node = new SteppedNode({ lingerMs: 7 });
  node.state.intercept = ([name, , , member]) =>
    name === "ZADD" && member === "v" ? { err: "no" } : undefined;
  expect([node.read("v").kind, node.expiryMs(SET)]).toEqual(["faulted", 100_007]);
});

test("N10: the set lives as long as the record, and that for fenceTtlMs after the last end or write", () => {
  const node = new SteppedNode({ lingerMs: 10_000 });
  const expiries = () => [node.expiryMs("{k}:fence"), node.expiryMs(SET)];
  for (const holder of ["crashed", "late"]) node.read(holder);
  expect(expiries()).toEqual([101_000, 101_000]);
  node.pass(5_000);
  node.release("late", { ...SHARED, proposal: START_US });
  expect(expiries()).toEqual([100_000, 100_000]);
});

test("E1, E3: a full server extends a reader, and never shortens it", () => {
  const node = new SteppedNode();
  node.read("v");
  node.state.refuses = "growth";
  expect(node.extend("v", { ...SHARED, ttlMs: 1 })).toEqual(node.granted());
  expect(membersOf(node)["v"]).toBe(END_MS);
});

test("J4: a full server writes the last reader's tombstone", () => {
  const node = new SteppedNode();
  node.read("v");
  node.state.refuses = "growth";
  expect(node.release("v", SHARED)).toEqual(node.granted());
  expect(membersOf(node)["v"]).toBe(-START_US);
});

test("J4: a release by someone who is no reader notifies no waiter", () => {
  const node = new SteppedNode({ lingerMs: 10_000 });
  node.read("crashed");
  node.acquire("w#1.1", { waiter: { id: "w#++", sinceUs: 2, leavesOthers: false } });
  node.pass(1_001);
  node.release("stranger", SHARED);
  expect(node.notices).toEqual([]);
});

test.each([
  [RELEASED_MAX, RELEASED_MAX, START_US - 1],
  [RELEASED_MAX + 1, RELEASED_MAX / 2 + 1, START_US + RELEASED_MAX / 2],
])("J4: of %d tombstones %d stay, and the bound is %d", (count, left, bound) => {
  const node = new SteppedNode();
  node.read("stays");
  node.command("ZADD", SET, -(START_US - 1), "");
  for (let index = 1; index < count; index++) node.command("ZADD", SET, -(START_US + index - 1), `${index}`);
  node.release("last", { ...SHARED, proposal: START_US + count - 1 });
  const members = membersOf(node);
  expect([Object.keys(members).length - 2, members[""]]).toEqual([left, -bound]);
});

test("J4: an old bound is raised when a reader leaves", () => {
  const node = new SteppedNode();
  node.read("stays", { ttlMs: 90_000 });
  node.pass(60_000);
  node.read("v");
  node.release("v", SHARED);
  expect(membersOf(node)[""]).toBe(RELEASED_KEPT_US - node.nowUs);
});

test("N5: a writer that asks again as a reader is no duplicate", () => {
  const node = new SteppedNode();
  node.acquire("v");
  expect(node.read("v")).toMatchObject({ reason: "stale" });
});

test("J2: no reader is added unless the bound is stored", () => {
  const node = new SteppedNode();
  node.state.intercept = ([name, , , member]) =>
    name === "ZADD" && member === "" ? { err: "no" } : undefined;
  expect([node.read("v").kind, node.state.size]).toEqual(["faulted", 0]);
});

test("J3: the last reader frees the key even if the set has lost its bound", () => {
  const node = new SteppedNode();
  node.read("v");
  node.command("ZREM", SET, "");
  node.release("v", SHARED);
  expect(node.expiryMs("k")).toBeUndefined();
});

test("R1, J4: on a full server, a freed lock makes room for a reader's tombstone", () => {
  const node = new SteppedNode();
  node.read("other");
  node.acquire("v", { keys: ["l"] });
  node.state.refuses = "growth";
  expect(node.release("v", { keys: ["l", "k"], ...SHARED })).toEqual(node.granted());
});
