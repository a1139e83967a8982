/** P5: a node's record of its first mandate. */
import { expect, test } from "vitest";

import {
  decodeMandate,
  mandateCall,
  mandateKey,
  mandateText,
  parseMandate,
  recordMandate,
} from "../../../../src/redis/mandate/record.ts";
import { argumentsOf } from "../../../../src/node/wire/commands.ts";
import { STATUS } from "../../../../src/node/wire/opcodes.ts";

const RECORD = { incarnation: "run:id:1", epoch: 3, sinceUs: 500, isFirst: true };
const REQUEST = { incarnation: RECORD.incarnation, epoch: 3, tauUs: 0, clockWindowMs: 0 };

test("each name has its own key", () => {
  expect(mandateKey("primary")).toBe("holdfast:node:{mandate}:primary");
});

test.each([undefined, { ...RECORD, incarnation: "other", isFirst: false }])(
  "an incarnation's first record starts now (earlier record: %j)",
  (old) => {
    expect(recordMandate(old, REQUEST, 900)).toEqual({
      ...RECORD,
      sinceUs: 900,
    });
  },
);

test.each([2, 4])("a record restarts at another epoch (%d), and is no longer the first", (epoch) => {
  const restarted = { ...RECORD, epoch, sinceUs: 900, isFirst: false };
  expect(recordMandate(RECORD, { ...REQUEST, epoch }, 900)).toEqual(restarted);
});

test("a record keeps its start at the same epoch, unless the clock was set back", () => {
  expect(recordMandate(RECORD, REQUEST, 900)).toEqual(RECORD);
  expect(recordMandate(RECORD, REQUEST, 100)).toEqual({
    ...RECORD,
    sinceUs: 100,
  });
});

test.each([
  ["run:id:1|3|500|1", RECORD],
  ["run:id:1|3|500|0", { ...RECORD, isFirst: false }],
])("writes and parses %s", (text, record) => {
  expect([mandateText(record), parseMandate(text)]).toEqual([text, record]);
});

test.each([null, "", "i|3|500", "i|3|500|2", "i|-3|500|1", "i|3|500|1|"])("%j is no record", (text) => {
  expect(parseMandate(text)).toBeUndefined();
});

test("G3: a node writes its time only within W of τ, but returns a record that stands", () => {
  const request = { ...REQUEST, tauUs: 5_000, clockWindowMs: 1 };
  const refusal = decodeMandate(STATUS.clock);
  expect(refusal).toMatchObject({
    kind: "faulted",
    detail: expect.stringContaining("quorum of clocks") as string,
  });
  for (const nowUs of [3_999, 6_001]) expect(recordMandate(undefined, request, nowUs)).toBe(refusal);
  expect(recordMandate(undefined, request, 4_000)).toEqual({ ...RECORD, sinceUs: 4_000 });
  expect(recordMandate(RECORD, request, 499)).toBe(refusal);
  expect(recordMandate(RECORD, request, 500)).toBe(RECORD);
});

test("the call carries τ and W in µs, and its reply is a record", () => {
  const call = mandateCall("primary", { ...REQUEST, tauUs: 7, clockWindowMs: 100 });
  expect(argumentsOf(call)).toEqual([
    "2",
    mandateKey("primary"),
    "holdfast:node",
    "run:id:1",
    "3",
    "7",
    "100000",
  ]);
  expect([decodeMandate(mandateText(RECORD)), decodeMandate("odd")]).toEqual([RECORD, undefined]);
});
