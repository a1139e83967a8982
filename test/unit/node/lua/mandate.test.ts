/** MANDATE (P5). */
import { expect, test } from "vitest";

import { MANDATE_SCRIPT } from "../../../../src/node/scripts.ts";
import * as record from "../../../../src/redis/mandate/record.ts";
import { START_US, SteppedNode } from "../../support/stepped-node.ts";

const KEY = record.mandateKey("name");

function setUp() {
  const node = new SteppedNode();
  const present = node.state.marker!.incarnation;
  const write = (more: Partial<record.RecordRequest> = {}) => {
    const request = { incarnation: present, epoch: 1, tauUs: node.nowUs, clockWindowMs: 1, ...more };
    return record.decodeMandate(
      node.state.run(MANDATE_SCRIPT, record.mandateCall("name", request), node.nowUs),
    );
  };
  return { node, present, write, stored: () => record.parseMandate(node.text(KEY)) };
}

test("the first record of an incarnation stands, whatever the client's time", () => {
  const { node, present, write, stored } = setUp();
  const first = { incarnation: present, epoch: 1, sinceUs: START_US, isFirst: true };
  expect([write(), stored()]).toEqual([first, first]);
  node.pass(5);
  expect([write({ tauUs: 0 }), stored()]).toEqual([first, first]);
});

test("another epoch begins a record that is not the first", () => {
  const { node, write, stored } = setUp();
  write();
  node.pass(5);
  write({ epoch: 2 });
  expect(stored()).toMatchObject({ epoch: 2, sinceUs: node.nowUs, isFirst: false });
});

test("a start in the future moves to the present", () => {
  const { node, write, stored } = setUp();
  write();
  node.nowUs -= 1;
  write();
  expect(stored()).toMatchObject({ sinceUs: START_US - 1, isFirst: true });
});

test.each([
  [1, 1_000, true],
  [1, 1_001, false],
  [1, -1_001, false],
  [0, 1e9, true],
])(
  "G3: with a window of %d ms, a client that is %d µs off writes a record: %s",
  (clockWindowMs, offUs, writes) => {
    const { write, stored } = setUp();
    expect(write({ clockWindowMs, tauUs: START_US + offUs })).toHaveProperty(writes ? "sinceUs" : "detail");
    expect(stored() !== undefined).toBe(writes);
  },
);

test("a request for another incarnation replaces any record but that of the present one", () => {
  const { present, write, stored } = setUp();
  const kept = ["early", "later", present, "late"].map((incarnation) => {
    expect(write({ incarnation })).toMatchObject({ incarnation, isFirst: true });
    return stored()?.incarnation;
  });
  expect(kept).toEqual(["early", "later", present, present]);
});

test("a node without a marker takes its first record", () => {
  const { node, write, stored } = setUp();
  node.state.data.entries.clear();
  expect(write()).toEqual(stored());
});
