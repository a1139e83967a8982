/** The tombstone of a release (R2). */
import { expect, test } from "vitest";

import { OTHER_TYPE } from "../../../../src/node/format/lock-record.ts";
import { LIST_SUFFIX, MARKER_KEY } from "../../../../src/node/key-names.ts";
import { START_US, SteppedNode } from "../../support/stepped-node.ts";

const RECORD = "{k}:fence";

test.each(["12 monkeys", OTHER_TYPE])("another program's data in place of the record stays: %s", (value) => {
  const node = new SteppedNode();
  node.state.setIfAbsent(RECORD, value, 1_000, node.nowUs);
  const before = node.state.data.copy();
  expect(node.release("v")).toEqual(node.granted({ owesTombstone: true }));
  expect(node.state.data.entries).toEqual(before.entries);
});

test("a tombstone that is cut short never lowers the fence", () => {
  const node = new SteppedNode();
  node.release("v");
  node.pass(-5_000);
  expect(node.release("w", { proposal: START_US + 1 })).toEqual(node.granted({ owesTombstone: true }));
  expect(node.text(RECORD)).toBe(`${START_US}`);
});

test("a record that names an expired lock stays for fenceTtlMs", () => {
  const node = new SteppedNode({ lingerMs: 10_000 });
  node.acquire("crashed");
  node.pass(5_000);
  node.release("v");
  expect(node.expiryMs(RECORD)).toBe(100_000);
});

test("N11: a tombstone or a reader lists its key only if that had no record", () => {
  const node = new SteppedNode();
  node.release("v", { keys: ["known"], proposal: START_US - 1 });
  node.state.listsRecords = true;
  node.release("v", { keys: ["known", "a", "b"] });
  node.read("v");
  const listed = node.state.data.setOf(MARKER_KEY + LIST_SUFFIX, node.nowUs)?.members;
  expect(listed?.map(([entry]) => entry)).toEqual(["|#", "k", "a|,b"]);
});

test("a fence of fewer digits than a time is a tombstone too", () => {
  const node = new SteppedNode();
  node.command("SET", RECORD, "7 1000 w");
  expect([node.release("v", { proposal: 5 }), node.text(RECORD)]).toEqual([node.granted(), "7 1000 w"]);
});
