/** A hash slot's seal (D5). */
import { expect, test } from "vitest";

import type { Entry } from "../../../../lab/sim/redis/keyspace.ts";
import { LIST_SUFFIX, MARKER_KEY } from "../../../../src/node/key-names.ts";
import { CLOSING_BRACE } from "../../../../src/node/lua/constants.ts";
import { markerText } from "../../../../src/node/marker-text.ts";
import { MARKER, SEAL, SlotNode } from "../../support/slot-node.ts";

/** `refused`: the commands that its ACL lacks. */
function admitted(...refused: string[]) {
  const node = new SlotNode("a");
  node.intercept = ([name = ""]) => (refused.includes(name) ? { err: "NOPERM" } : undefined);
  return { node, marker: node.admitSlot(1_000, { declared: "init" })! };
}

const remove = (node: SlotNode) => node.data.entries.delete(SEAL);

function sendAndReturn(node: SlotNode): void {
  const other = new SlotNode("b");
  other.data.take(node.data, () => true);
  node.data.take(other.data, () => true);
}

test.each([[[]], [["SETRANGE"]], [["OBJECT"]], [["ZSCORE"]], [["SETRANGE", "OBJECT", "ZSCORE"]]])(
  "a slot votes and continues while it has its seal, under an ACL without %j",
  (refused) => {
    const { node, marker } = admitted(...refused);
    expect(node.lock("v", 2_000)).toBe("granted");
    expect(node.admitSlot(3_000)?.incarnation).toBe(marker.incarnation);
    remove(node);
    expect(node.lock("v", 4_000)).toBe("unadmitted");
  },
);

test.each([remove, sendAndReturn])("after %o, it votes no more, and a reading shows no seal", (breakSeal) => {
  const { node } = admitted();
  breakSeal(node);
  expect([node.lock("v", 2_000), node.data.textOf(SEAL, 0)]).toEqual(["unadmitted", undefined]);
});

test.each([remove, sendAndReturn])(
  "after %o, the next incarnation has its floor and its ttl, even at an earlier time",
  (breakSeal) => {
    const { node, marker } = admitted();
    node.lock("v", 2_000);
    breakSeal(node);
    const next = node.admitSlot(5);
    expect(next).toMatchObject({ sinceUs: 5, declared: undefined, floor: marker.floor, ttlMs: 1_000 });
    expect(node.lock("w", 2_000_000)).toBe("granted");
  },
);

test("a client that can't see that a seal has traveled doesn't hide it from those that can", () => {
  const { node } = admitted("OBJECT");
  sendAndReturn(node);
  node.admitSlot(2_000);
  node.intercept = () => undefined;
  expect(node.lock("v", 3_000)).toBe("unadmitted");
});

test("VOTE tells a slot's marker from a server's by the end of its name", () => {
  const endsInBrace = (name: string) => name.charCodeAt(name.length - 1) === CLOSING_BRACE;
  expect([MARKER, MARKER_KEY].map(endsInBrace)).toEqual([true, false]);
});

test("the seal of a later incarnation doesn't count for an earlier marker", () => {
  const { node } = admitted();
  const earlier = node.data.entries.get(MARKER)!;
  remove(node);
  node.admitSlot(1_500);
  node.data.entries.set(MARKER, earlier);
  expect(node.lock("v", 2_000)).toBe("unadmitted");
  expect(node.admitSlot(3_000)?.sinceUs).toBe(3_000);
});

test("a marker that was never sealed counts, and keeps its incarnation when it gets one", () => {
  const { node, marker } = admitted();
  const old = { ...marker, options: "nodes=1" };
  node.data.entries.set(MARKER, { value: markerText(old), endMs: Infinity });
  remove(node);
  expect(node.lock("v", 2_000)).toBe("granted");
  const sealed = { incarnation: old.incarnation, declared: "init", options: "nodes=1 lists=sealed" };
  expect([node.admitSlot(3_000), node.admitSlot(3_001)]).toMatchObject([sealed, sealed]);
  expect(node.data.textOf(SEAL, 0)).toBe("1000!");
  remove(node);
  expect(node.lock("v", 4_000)).toBe("unadmitted");
});

test.each(["nodes=1", "nodes=1 lists=sealed"])(
  "a new marker is sealed once, with the options %s",
  (options) => {
    const node = new SlotNode("a");
    expect(node.lock("v", 0)).toBe("unadmitted");
    expect(node.admitSlot(0, { options })?.options).toBe("nodes=1 lists=sealed");
  },
);

test.each([true, false])(
  "the seal isn't taken for the list of records, which is kept: %s",
  (listsRecords) => {
    const { node } = admitted();
    node.listsRecords = listsRecords;
    expect(node.lock("v", 2_000)).toBe("granted");
    expect(node.data.entries.has(MARKER + LIST_SUFFIX)).toBe(listsRecords);
  },
);

const VERSION = `${MARKER}:{version}`;
const isRaw = { isRaw: true, endMs: Infinity };

test.each<[string, (version: number) => Entry | undefined, string]>([
  ["missing", () => undefined, "unadmitted"],
  ["ahead", (version) => ({ ...isRaw, value: `${version + 1}` }), "unadmitted"],
  ["restored", (version) => ({ value: `${version}`, endMs: Infinity }), "unadmitted"],
  [
    "behind, as after a client that knows only the seal",
    (version) => ({ ...isRaw, value: `${version - 1}` }),
    "granted",
  ],
])("a slot whose copy of the version is %s", (_, change, expected) => {
  const { node } = admitted();
  node.lock("v", 2_000);
  const entry = change(Number(node.data.textOf(VERSION, 0)));
  if (entry === undefined) node.data.entries.delete(VERSION);
  else node.data.entries.set(VERSION, entry);
  expect(node.lock("w", 2_000_000)).toBe(expected);
  expect(node.data.textOf(SEAL, 0) === undefined).toBe(expected === "unadmitted");
});
