import { expect, test } from "vitest";

import { argumentsOf } from "../../../../src/node/wire/commands.ts";
import { encodeRequest } from "../../../../src/node/wire/script-codec.ts";
import { decodeSpent, forgetCall, noOpFor, spentCall } from "../../../../src/node/wire/upkeep-codec.ts";

test("a probe only leaves the queue of the request's first key", () => {
  const release = { op: "release", keys: ["a", "b"], holder: "me", proposal: 1, wakes: true } as const;
  expect(noOpFor(encodeRequest(release, 0))).toEqual(
    encodeRequest({ op: "leave", keys: ["a"], waiter: "probe" }, 0),
  );
});

test("SPENT gets the list of its marker, and the limits in order", () => {
  const call = spentCall({ tauUs: 1, keysMax: 2, keptUs: 3, keptIfShortUs: 4 }, "marker");
  expect(argumentsOf(call)).toEqual(["1", "marker:{records}", "1", "2", "3", "4"]);
});

test("a reply of SPENT has the due keys, and any other reply has none", () => {
  expect(decodeSpent([1, "7", ["a"]])).toEqual({ isShort: true, atUs: 7, keys: ["a"] });
  for (const reply of [[0, 0, []], "OK", ["7", 1]])
    expect(decodeSpent(reply)).toMatchObject({ isShort: false, keys: [] });
});

test("FORGET gets each lock right before its own record and readers (N11)", () => {
  const call = (isShort: boolean) =>
    argumentsOf(forgetCall({ keys: ["a", "b"], floor: 9, isShort }, "m")).join(" ");
  expect(call(true)).toBe("8 m m:{records} a {a}:fence {a}:shared-by b {b}:fence {b}:shared-by 9 1");
  expect(call(false)).toMatch(/ 9 0$/);
});
