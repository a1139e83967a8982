import { expect, test } from "vitest";

import { argumentsOf } from "../../../../src/node/wire/commands.ts";
import { encodeRequest } from "../../../../src/node/wire/script-codec.ts";
import { decodeSpent, forgetCall, probeOf, spentCall } from "../../../../src/node/wire/upkeep-codec.ts";

test("a probe only leaves the queue of the request's first key", () => {
  const release = { op: "release", keys: ["a", "b"], holder: "me", proposal: 1, wakes: true } as const;
  expect(probeOf(encodeRequest(release, 0))).toEqual(
    encodeRequest({ op: "leave", keys: ["a"], waiter: "probe" }, 0),
  );
});

test("SPENT gets the released keys as one text, and their age in µs", () => {
  expect(argumentsOf(spentCall(["a"], 2, "spent"))).toEqual(["1", "spent", '["a"]', "2000"]);
  expect(argumentsOf(spentCall([], Infinity, "spent"))).toEqual([
    "1",
    "spent",
    "",
    `${Number.MAX_SAFE_INTEGER}`,
  ]);
});

test("a reply of SPENT counts only if it has a list of keys", () => {
  expect(decodeSpent(["7", '["a"]'])).toEqual({ atUs: 7, keys: ["a"] });
  for (const reply of [[], ["7", "foreign"], ["7", 1]]) expect(decodeSpent(reply)).toBeUndefined();
});

test("FORGET gets each lock right before its own fence (N11)", () => {
  const call = forgetCall({ keys: ["a", "b"], floor: 9 }, "marker");
  expect(argumentsOf(call)).toEqual(["5", "marker", "a", "{a}:fence", "b", "{b}:fence", "9"]);
});
