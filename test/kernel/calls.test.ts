/** Which requests may share a call, and which replies count. table/ has the calls themselves. */
import { expect, test } from "vitest";

import * as calls from "../../src/table/calls.ts";
import {
  gateKey,
  isReserved,
  mayHoldOwnData,
  scheduleKey,
  semaphoreOf,
  slotIn,
  slotKey,
} from "../../src/table/names.ts";

const LOCK = {
  kind: "lock",
  keys: ["k"],
  shape: "x",
  holder: "a",
  ttlMs: 1,
  fence: 0,
  keeper: "-",
  from: "-",
  wakes: true,
} as const;

test("requests share a call if they have one kind and shape, and new locks also one TTL", () => {
  const others = [{ holder: "b" }, { kind: "extend" }, { shape: "s" }, { ttlMs: 2 }] as const;
  expect(others.map((other) => calls.canShareCall(LOCK, { ...LOCK, ...other }))).toEqual([
    true,
    false,
    false,
    false,
  ]);
  expect(calls.canShareCall({ ...LOCK, kind: "keep" }, { ...LOCK, kind: "keep", ttlMs: 2 })).toBe(true);
});

test("releases share a call if they have the same keepers, and all or none tell waiters", () => {
  const others = [{ holder: "b" }, { keeper: "b" }, { from: "b" }, { wakes: false }];
  expect(others.map((other) => calls.canShareRelease(LOCK, { ...LOCK, ...other }))).toEqual([
    true,
    false,
    false,
    false,
  ]);
});

test("a reply to a vote begins with two whole numbers", () => {
  expect([[1, 2], ["1", 2], [1, "2"], "OK"].map(calls.isTaken)).toEqual([true, false, false, false]);
});

test("a head has its first mark in its name", () => {
  expect(
    ["name@7+42", "name"].map((name) => calls.parseHead(`1|0|process|${name}||new||`)?.firstMark),
  ).toEqual([42, 0]);
});

test.each([
  ["holdfast:key:table", true, true],
  ["holdfast:node:{1}", true, true],
  ["{a}:fence", true, true],
  ["a:line", true, false],
  ["a}:shared-by", true, false],
  ["holdfast:other", false, false],
])("the name %s is reserved: %s, and may hold the library's data: %s", (name, ...verdicts) => {
  expect([isReserved(name), mayHoldOwnData(name)]).toEqual(verdicts);
});

test("a tag may begin with a brace", () => {
  expect(slotKey("{{}a", 1)).toBe("{{}a:permit:1");
});

test("different keys have different schedules and slots, which lead back to them", () => {
  const keys = ["a", "{a}", "{a}b", "b{a}", "{}a", "a}", "{a", "}{a}", "x{}}"];
  expect(keys.map(scheduleKey).map((name) => name.replaceAll("holdfast:key:", "~"))).toEqual(
    ["{a}", "~{a}", "{a}b", "b{a}", "{{}a}", "{a}}", "{{a}", "}{a}", "{x{}}}"].map(
      (name) => `~period:${name}`,
    ),
  );
  expect(keys.map((key) => slotKey(key, 12))).toEqual(
    ["{a}", "{{a}}", "{a}b", "b{a}", "{{}a}", "{a}}", "{{a}", "}{a}", "{x{}}}"].map(
      (name) => `${name}:permit:12`,
    ),
  );
  expect(keys.map((key) => [slotIn(slotKey(key, 12)), semaphoreOf(gateKey(key))])).toEqual(
    keys.map((key) => [{ key, slot: 12 }, key]),
  );
  expect(["a", "a:permit:1", "{}:permit:1", "{a}:permit:01"].map(slotIn)).toEqual(Array(4).fill(undefined));
});

test("a name without its time or its first mark comes before all others", () => {
  expect(calls.parseHead("1|0|process|name||new||")).toMatchObject({ beganUs: 0, firstMark: 0 });
});

test("M8: a plain key's refusal replaces only its own request's grant, and has no details", () => {
  const second = [1, null, null, 5, 2];
  expect(calls.withRefusals([9, 5, null, null, 0, null, null, 5, 2, ...second], ["foreign"])).toEqual([
    9,
    5,
    null,
    null,
    0,
    "foreign",
    null,
    0,
    0,
    ...second,
  ]);
});
