/** M4: when the replies of Sentinels confirm a primary. */
import { describe, expect, test } from "vitest";

import {
  confirms,
  countListed,
  fieldsIn,
  isSamePrimary,
  type SentinelView,
  tally,
  viewIn,
} from "../../../../src/redis/sentinel/witnesses.ts";

const PRIMARY = { host: "a", port: 6379, epoch: 4 };

function viewOf(id: string | undefined, more: Partial<SentinelView> = {}): SentinelView {
  return { id, primary: PRIMARY, runId: "run", setSize: 3, ...more };
}

describe("a Sentinel's reply", () => {
  const FIELDS = { ip: "a", port: "6379", runid: "run", "config-epoch": "4", "num-other-sentinels": "2" };
  const parse = (more: object = {}) =>
    viewIn("s1", ["a", "6379"], Object.entries({ ...FIELDS, ...more }).flat());

  test("names the primary, its epoch, its process and the number of Sentinels", () => {
    expect(parse()).toEqual(viewOf("s1"));
  });

  test.each([[null], [[]], ["a:6379"]])("names no primary if the address is %j", (address) => {
    expect(viewIn("s1", address, [])).toBeUndefined();
  });

  test.each(["config-epoch", "num-other-sentinels"])("has no id to count without %s", (field) => {
    const primary = { ...PRIMARY, epoch: 0 };
    expect(parse({ [field]: undefined })).toEqual({ id: undefined, primary, runId: undefined, setSize: 1 });
  });

  test.each([{ ip: "b" }, { port: "6380" }])("names no process if its details describe %j", (old) => {
    expect(parse(old)).toEqual(viewOf("s1", { runId: undefined }));
  });

  test("is a flat list of names and values", () => {
    expect(Object.fromEntries(fieldsIn(["a", 1, "b", "c", "d"]))).toEqual({ a: "1", b: "c", d: "" });
    expect(fieldsIn(null).size).toBe(0);
  });
});

test("two primaries are the same only in host, port and epoch together", () => {
  const others = [{ host: "b" }, { port: 1 }, { epoch: 5 }].map((more) => ({ ...PRIMARY, ...more }));
  expect([...others, undefined].filter((other) => isSamePrimary(PRIMARY, other))).toEqual([]);
  expect(isSamePrimary(PRIMARY, { ...PRIMARY })).toBe(true);
});

const NO_BOUNDS = { listed: 1, largest: 0 };

function tallyOf(sizes: readonly number[], bounds: object = {}) {
  const witnesses = sizes.map((setSize, index) => viewOf(`s${index}`, { setSize }));
  return tally(witnesses, { ...NO_BOUNDS, ...bounds });
}

describe("the number of Sentinels", () => {
  const alone = viewOf("s1", { setSize: 1 });

  test.each([
    [[3], 3],
    [[4, 3], 4],
    [[6, 4, 5], 5],
    [[10, 3, 9, 4], 9],
  ])("is the upper median of the witnesses' counts: %j give %d", (sizes, setSize) => {
    expect(tallyOf(sizes).setSize).toBe(setSize);
  });

  test("is the largest that any Sentinel reports if there are fewer than two witnesses", () => {
    const found = [[], [1], [3, 3]].map((sizes) => tallyOf(sizes, { largest: 5 }).setSize);
    expect(found).toEqual([5, 5, 3]);
  });

  test("is at least the number listed, silent and anonymous ones included", () => {
    expect(countListed([alone, undefined, undefined, viewOf(undefined)])).toBe(4);
    expect(tallyOf([2, 2], { listed: 4 }).setSize).toBe(4);
  });

  test("counts two addresses of one Sentinel once", () => {
    expect(countListed([alone, alone])).toBe(1);
  });
});

test.each<[string, number, Partial<SentinelView>]>([
  ["names the same primary", 2, { runId: undefined }],
  ["found the same process at another address", 2, { primary: { ...PRIMARY, host: "b" } }],
  ["found another process at another address", 1, { primary: { ...PRIMARY, host: "b" }, runId: "other" }],
  ["is at another epoch", 1, { primary: { ...PRIMARY, epoch: 3 } }],
  ["has the same id", 1, { id: "s1" }],
  ["has no id", 1, { id: undefined }],
])("with a second Sentinel that %s, %d confirm the primary", (_, count, more) => {
  const witnesses = [viewOf("s1"), viewOf("s2", more)].filter((view) => confirms(view, PRIMARY, "run"));
  expect(tally(witnesses, NO_BOUNDS).count).toBe(count);
});

test("a majority is more than half of the Sentinels", () => {
  const found = [[3], [3, 3], [4, 4], [4, 4, 4]].map((sizes) => tallyOf(sizes).isMajority);
  expect(found).toEqual([false, true, false, true]);
});

test("two disjoint groups are never both a majority, whatever one Sentinel counts and however many dead ones the others do", () => {
  /** Every list of `length` counts from `least` to `least + 2`. */
  const counts = (length: number, least: number): number[][] =>
    length === 0
      ? [[]]
      : counts(length - 1, least).flatMap((rest) => [0, 1, 2].map((dead) => [least + dead, ...rest]));
  for (let a = 2; a <= 5; a++)
    for (let b = 1; b <= 5; b++) {
      // The exception is in A. It counts only itself, and B does not know it.
      const mayA = counts(a - 1, a + b).some((sizes) => tallyOf([1, ...sizes]).isMajority);
      const mayB = counts(b, a + b - 1).some((sizes) => tallyOf(sizes).isMajority);
      expect([mayA, mayB], `${a} and ${b}`).toEqual([a > b, a <= b]);
    }
});
