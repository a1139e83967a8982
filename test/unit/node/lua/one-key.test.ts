/** Each step of ONE_KEY (D6). */
import { describe, expect, test } from "vitest";

import { ONE_KEY_SCRIPT } from "../../../../src/node/scripts.ts";
import { wireOf } from "../../../../src/node/wire/wire.ts";
import { START_US, SteppedNode } from "../../support/stepped-node.ts";

const [RECORD, READERS] = ["{k}:fence", "{k}:shared-by"];
const START_MS = START_US / 1_000;

/** `v` has the key for 1 s. Redis keeps the lock for 2 s, and the other keys for 101 s. */
function setUp(take: "acquire" | "read") {
  const node = new SteppedNode({ lingerMs: 1_000 });
  node[take]("v");
  const step = (...words: (string | number)[]) =>
    node.state.run(ONE_KEY_SCRIPT, wireOf([1, ...words]), node.nowUs);
  return { node, step };
}

test.each([
  ["acquire", "k", "extend lock"],
  ["acquire", "k", "release lock"],
  ["acquire", RECORD, "extend record"],
  ["acquire", RECORD, "check fence"],
  ["acquire", "absent", "extend record"],
  ["read", READERS, "extend reader"],
  ["read", READERS, "release reader"],
] as const)("after %s, another holder changes nothing in %s by '%s'", (take, key, name) => {
  const { node, step } = setUp(take);
  const before = node.state.data.copy();
  expect(step(key, name, "w", 5_000, 500_000)).toBe(0);
  expect(node.state.data.entries).toEqual(before.entries);
});

describe.each([
  ["acquire", "k", "extend lock", 2_000],
  ["acquire", RECORD, "extend record", 101_000],
  ["read", READERS, "extend reader", 101_000],
] as const)("E3: after %s, the expiry of %s", (take, key, name, expiryMs) => {
  test.each([-1, 0, 1])(`moves only later by '${name}' (%d ms)`, (moreMs) => {
    const { node, step } = setUp(take);
    expect(step(key, name, "v", 1_000, expiryMs + moreMs)).toBe(1);
    expect(node.expiryMs(key)).toBe(expiryMs + Math.max(0, moreMs));
  });
});

describe.each([
  ["acquire", RECORD, "extend record"],
  ["read", READERS, "extend reader"],
] as const)("after %s, the end in %s", (take, key, name) => {
  test.each([
    [0, 10, 1, 1_000],
    [1_000, 10, 1, 1_010],
    [1_001, 10, 0, 1_000],
  ])("E1, E3: after %d ms, an extension by %d ms replies %d and leaves %d", (ms, ttlMs, reply, endMs) => {
    const { node, step } = setUp(take);
    node.pass(ms);
    expect(step(key, name, "v", ttlMs, 1)).toBe(reply);
    if (take === "read") expect(node.state.scoreOf(READERS, "v", node.nowUs)).toBe(START_MS + endMs);
    else expect(node.text(RECORD)).toBe(`${START_US} ${START_MS + endMs} v`);
  });
});

test("R1: a release deletes the holder's lock", () => {
  const { node, step } = setUp("acquire");
  expect([step("k", "release lock", "v"), node.text("k")]).toEqual([1, undefined]);
});

test("R2: the fence must be the whole tombstone already", () => {
  const { node, step } = setUp("acquire");
  const before = node.text(RECORD);
  expect([0, 1].map((aheadUs) => step(RECORD, "check fence", "v", START_US + aheadUs))).toEqual([1, 0]);
  expect(node.text(RECORD)).toBe(before);
});

test("J4: a released reader leaves its tombstone", () => {
  const { node, step } = setUp("read");
  expect(step(READERS, "release reader", "v", START_US)).toBe(1);
  expect(node.state.scoreOf(READERS, "v", node.nowUs)).toBe(-START_US);
});

test.each([
  ["acquire", "k", "extend lock"],
  ["acquire", "k", "release lock"],
  ["acquire", RECORD, "extend record"],
  ["read", READERS, "extend reader"],
  ["read", READERS, "release reader"],
] as const)("after %s, a full server still changes %s by '%s'", (take, key, name) => {
  const { node, step } = setUp(take);
  node.state.refuses = "growth";
  expect(step(key, name, "v", 5_000, 1)).toBe(1);
});
