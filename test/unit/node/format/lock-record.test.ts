/** How a record decides whether its lock has ended (N10). */
import { describe, expect, test } from "vitest";

import {
  keySnapshotOf,
  type KeyState,
  keyStateOf,
  parseRecord,
} from "../../../../src/node/format/lock-record.ts";

const LOCK = { holder: "web#17.a b", untilMs: 1_000 };

test.each([
  ["17", { fence: 17, lock: undefined }],
  ["17 1000 web#17.a b", { fence: 17, lock: LOCK }],
  ["17 1000 line\nbreak", { fence: 17, lock: { holder: "line\nbreak", untilMs: 1_000 } }],
])("parses the lock record %j", (text, record) => {
  expect(parseRecord(text)).toEqual(record);
});

test.each(["", " ", "x", "nan", "1e300", "-1", "1.5", "17 ", "17 soon v", "12345678901234567"])(
  "rejects the malformed lock record %j",
  (text) => {
    expect(parseRecord(text)).toBeUndefined();
  },
);

const FREE: KeyState = { holder: undefined, remainingMs: 0 };
const record = { fence: 17, lock: LOCK };

test.each<[string, string | undefined, number, Parameters<typeof keyStateOf>[2], number, KeyState]>([
  ["no lock", undefined, -2, record, 0, FREE],
  [
    "a lock in its last millisecond",
    LOCK.holder,
    9_999,
    record,
    1_000,
    { holder: LOCK.holder, remainingMs: 0 },
  ],
  ["an expired lock", LOCK.holder, 9_999, record, 1_001, FREE],
  ["another library's lock", "theirs", 70, record, 5_000, { holder: "theirs", remainingMs: 70 }],
  ["a lock without a record", "ours", 70, undefined, 5_000, { holder: "ours", remainingMs: 70 }],
  ["a lock without an expiry", "theirs", -1, undefined, 0, { holder: "theirs", remainingMs: -1 }],
])("computes the state of a key with %s", (_, value, pttlMs, text, nowMs, expected) => {
  expect(keyStateOf(value, pttlMs, text, nowMs)).toEqual(expected);
});

describe("a record read with GET and PTTL (N10)", () => {
  test.each([
    ["expires by its record", 9_000, "7 5300 v", { holder: "v", remainingMs: 300, fence: 7 }],
    ["has expired by its record", 9_000, "7 4999 v", { holder: undefined, remainingMs: 0, fence: 7 }],
    ["expired between GET and PTTL", -2, "7 5300 v", { holder: undefined, remainingMs: 0, fence: 7 }],
    ["has no expiry", -1, null, { holder: "v", remainingMs: Infinity, fence: 0 }],
    ["is in its last millisecond", 0, null, { holder: "v", remainingMs: 0, fence: 0 }],
    ["has no PTTL", null, null, { holder: "v", remainingMs: 0, fence: 0 }],
  ])("reads the state of a lock that %s", (_, pttl, record, snapshot) => {
    expect(keySnapshotOf("v", pttl, record, 5_000_999)).toEqual(snapshot);
  });
});
