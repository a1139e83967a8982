import { expect, test } from "vitest";

import { argumentsOf } from "../../../../src/node/wire/commands.ts";
import { encodeRequest } from "../../../../src/node/wire/script-codec.ts";
import {
  decodeEntry,
  decodeSpent,
  forgetCall,
  noOpFor,
  spentCall,
} from "../../../../src/node/wire/upkeep-codec.ts";
import { wireOf } from "../../../../src/node/wire/wire.ts";

test("a probe only leaves the queue of the request's first key", () => {
  const release = { op: "release", keys: ["a", "b"], holder: "me", proposal: 1, wakes: true } as const;
  expect(noOpFor(encodeRequest(release, 0))).toEqual(
    encodeRequest({ op: "leave", keys: ["a"], waiter: "probe" }, 0),
  );
});

test("SPENT gets its list, and the limits in order", () => {
  const call = spentCall({ tauUs: 1, keysMax: 2, keptUs: 3, keptIfShortUs: 4 }, "list");
  expect(argumentsOf(call)).toEqual(["1", "list", "1", "2", "3", "4"]);
});

test("a reply of SPENT has the due entries, and any other reply has none", () => {
  expect(decodeSpent([1, "7", ["a"]])).toEqual({
    isShort: true,
    atUs: 7,
    entries: [{ text: "a", keys: ["a"] }],
  });
  for (const reply of [[0, 0, []], "OK", ["7", 1]])
    expect(decodeSpent(reply)).toMatchObject({ isShort: false, entries: [] });
});

test("FORGET gets the locks, their records and their readers in the same order (N11)", () => {
  const call = (isShort: boolean) =>
    argumentsOf(forgetCall({ keys: ["a", "b"], floor: 9, isShort }, "m")).join(" ");
  expect(call(true)).toBe("8 m m:{records} a b {a}:fence {b}:fence {a}:shared-by {b}:shared-by 9 1");
  expect(call(false)).toMatch(/ 9 0$/);
});

test("FORGET gets names of any alphabet, and the entries last", () => {
  const call = forgetCall({ keys: ["鍵", "{é}x"], floor: 9, entries: ["a|,b", "c"].map(decodeEntry) }, "m");
  const names = ["鍵", "{é}x", "{鍵}:fence", "{é}x:fence", "{鍵}:shared-by", "{é}x:shared-by"];
  expect(call).toEqual(wireOf([8, "m", "m:{records}", ...names, 9, 0, "a|,b", 2, "c", 1]));
});

test("an entry's names may contain what separates them", () => {
  expect(decodeEntry("a|,b").keys).toEqual(["a", "b"]);
  expect(decodeEntry("a|.,b|.|,|..").keys).toEqual(["a|,b|", "|."]);
});
