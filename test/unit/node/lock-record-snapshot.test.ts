/** N10, as a client reads it from GET and PTTL. */
import { expect, test } from "vitest";

import { keySnapshotOf } from "../../../src/node/memory/lock-record.ts";

test.each([
  ["ends by its record", 9_000, "7 5300 v", { holder: "v", remainingMs: 300, fence: 7 }],
  ["has ended by its record", 9_000, "7 4999 v", { holder: undefined, remainingMs: 0, fence: 7 }],
  ["expired between the two commands", -2, "7 5300 v", { holder: undefined, remainingMs: 0, fence: 7 }],
  ["has no expiry", -1, null, { holder: "v", remainingMs: Infinity, fence: 0 }],
  ["is in its last ms", 0, null, { holder: "v", remainingMs: 0, fence: 0 }],
  ["has no PTTL", null, null, { holder: "v", remainingMs: 0, fence: 0 }],
])("a lock that %s", (_, pttl, record, snapshot) => {
  expect(keySnapshotOf("v", pttl, record, 5_000_999)).toEqual(snapshot);
});
