/** Which other lists of nodes a client warns of. Nodes are letters, and times are seconds. */
import { describe, expect, test } from "vitest";

import { type ListEntry, readRecord } from "../../../src/fleet/lists/list-record.ts";
import {
  conflictingList,
  mayAdmitterRun,
  mayBeDisjoint,
  nextEntry,
  type OwnList,
  widerLists,
} from "../../../src/fleet/lists/other-lists.ts";
import type { Marker } from "../../../src/node/lock-node.ts";

const NOW = 100_000;
const us = (secondsAgo: number): number => (NOW - secondsAgo) * 1_000_000;
const nodesOf = (letters: string) => letters.split("").map((name) => ({ name, runId: name }));

function entry(letters: string, secondsAgo: number, more: Partial<ListEntry> = {}): ListEntry {
  const [firstUs, lastUs] = [us(secondsAgo), us(secondsAgo)];
  return {
    nodes: nodesOf(letters),
    prefix: "",
    shard: "",
    maxTtlMs: 1_000,
    firstUs,
    lastUs,
    confirmedUs: 0,
    ...more,
  };
}

function marker(size: number, secondsAgo: number): Marker {
  const sinceUs = us(secondsAgo);
  const ttls = { ttlMs: 60_000, earlierTtlMs: 0, turnUs: 0, forgotTtlMs: undefined };
  const server = { replicationId: "r", history: "", evictedKeys: 0, contactUs: 0, floor: 0 };
  const options = `restartGuard=strict nodes=${size}`;
  return { ...ttls, ...server, incarnation: `r:r:${sinceUs}`, sinceUs, declared: undefined, options };
}

/** Each server has the entries that name it. Unless `markers` says otherwise, this list admitted it long ago. */
function own(letters: string, entries: readonly ListEntry[], markers: Record<string, Marker> = {}): OwnList {
  const nodes = nodesOf(letters).map((node) => ({
    ...node,
    sighting: {
      nowUs: us(0),
      notes: [],
      marker: markers[node.name] ?? marker(letters.length, 90_000),
      entries: entries.filter((each) => each.nodes.some(({ runId }) => runId === node.runId)),
    },
  }));
  return { nodes, prefix: "", shard: "" };
}

test("mayBeDisjoint is true exactly if two node lists have non-overlapping majorities", () => {
  const bits = (set: number) => set.toString(2).replaceAll("0", "").length;
  const sets = Array.from({ length: 63 }, (_, index) => index + 1);
  const majorities = (list: number) =>
    sets.filter((set) => (set & list) === set && 2 * bits(set) > bits(list));
  for (const one of sets)
    for (const other of sets) {
      const isDisjoint = majorities(one).some((a) => majorities(other).some((b) => (a & b) === 0));
      expect(mayBeDisjoint(bits(one), bits(other), bits(one & other))).toBe(isDisjoint);
    }
});

describe("conflicts between recorded node lists", () => {
  test.each([
    ["abc", "a", true],
    ["a", "abc", true],
    ["abc", "abd", true],
    ["abcde", "abc", true],
    ["abc", "cba", false],
    ["a", "ab", false],
    ["abc", "ab", false],
    ["abc", "abcd", false],
  ])("the node lists %s and %s conflict: %s", (ours, theirs, isConflict) => {
    expect(conflictingList(own(ours, [entry(theirs, 4)])) !== undefined).toBe(isConflict);
  });

  test("an unused node list conflicts only while its locks may still be held", () => {
    expect(conflictingList(own("abc", [entry("a", 30)]))).toBeUndefined();
    expect(conflictingList(own("abc", [entry("a", 30, { maxTtlMs: 60_000 })]))).toMatchObject({
      names: ["a"],
    });
  });

  test("a stepwise migration clears a node list last used before startup, but not after", () => {
    const list = own("abc", [entry("a", 4), entry("ab", 3)]);
    expect(conflictingList(list, 1_000)).toBeUndefined();
    expect(conflictingList(list, 5_000)).toMatchObject({ node: "a", size: 1 });
  });

  test("a replacement in steps clears the old list, and one in a single step doesn't", () => {
    const conflict = (...steps: ListEntry[]) => conflictingList(own("abd", [entry("abc", 8), ...steps]));
    expect(conflict(entry("abcd", 4))).toBeUndefined();
    expect(conflict(entry("ab", 4))).toBeUndefined();
    expect(conflict()).toBeDefined();
    expect(conflict(entry("ab", 500))).toBeDefined();
    expect(conflict(entry("ad", 4))).toBeDefined();
    expect(conflictingList(own("abd", [entry("abc", 8), entry("ab", 4)]), 9_000)).toBeDefined();
  });

  test("node lists conflict only if their clients can lock the same keys", () => {
    const conflict = (ours: object, theirs: object) =>
      conflictingList({ ...own("abc", [entry("a", 0, theirs)], { a: marker(1, 50) }), ...ours });
    expect(conflict({ prefix: "shop:" }, { prefix: "mail:" })).toBeUndefined();
    expect(conflict({ shard: "eu" }, { shard: "us" })).toBeUndefined();
    expect(conflict({ prefix: "shop:" }, { prefix: "shop:eu:" })).toBeDefined();
    expect(conflict({ shard: "eu" }, {})).toBeDefined();
  });

  test("recognizes the same servers under other addresses, even if one is unknown or restarted", () => {
    const aliases = (...ids: (string | undefined)[]) => [
      entry("", 4, { nodes: ids.map((runId, index) => ({ name: `10.0.0.${index}`, runId })) }),
    ];
    expect(conflictingList(own("abc", aliases("a", "b", "c")))).toBeUndefined();
    expect(conflictingList(own("abc", aliases("a", "b", undefined)))).toBeUndefined();
    expect(conflictingList(own("abc", aliases("a", "b", "former"), { c: marker(3, 1) }))).toBeUndefined();
    expect(conflictingList(own("abc", aliases("a", "b", "other")))).toBeDefined();
  });
});

describe("a marker with a different node count", () => {
  const single = { a: marker(1, 9_000) };

  test("a marker with a different node count conflicts during our list's first hour", () => {
    const since = (seconds: number) => [entry("abc", 1, { firstUs: us(seconds) })];
    expect(conflictingList(own("abc", [], single))).toMatchObject({ node: "a", size: 1, names: undefined });
    expect(conflictingList(own("abc", since(3_500), single))).toBeDefined();
    expect(conflictingList(own("abc", since(3_700), single))).toBeUndefined();
  });

  test("a marker with a different node count conflicts if it is newer than our list's last use", () => {
    const list = own("abc", [entry("abc", 9_500)], single);
    const sighting = list.nodes[0]?.sighting;
    expect(conflictingList(list)).toBeDefined();
    expect(sighting && nextEntry(list, sighting, 1_000).firstUs).toBe(us(0));
  });

  test("a marker with a different node count doesn't conflict after a stepwise migration", () => {
    expect(conflictingList(own("abc", [entry("ab", 500)], single))).toBeUndefined();
    expect(conflictingList(own("abc", [], { ...single, b: marker(2, 500) }))).toBeUndefined();
    expect(conflictingList(own("abc", [entry("ab", 9_500)], single))).toBeDefined();
    expect(conflictingList(own("abcde", [entry("ab", 500)], single))).toBeDefined();
  });

  test("a marker with a different node count doesn't conflict once an operator confirms the list", () => {
    const confirmed = (letters: string) => [entry(letters, 5, { confirmedUs: us(5) })];
    expect(conflictingList(own("abc", confirmed("abc"), single))).toBeUndefined();
    expect(conflictingList(own("abc", confirmed("abc"), { a: marker(1, 2) }))).toBeDefined();
  });
});

test("the client that admitted a server counts while its note or its entry is recent, or nothing shows that it has gone", () => {
  const mayRun = (admittedAgo: number, entries: ListEntry[], notedAgo?: number) => {
    const admitted = marker(1, admittedAgo);
    const notes =
      notedAgo === undefined
        ? []
        : [{ kind: "guard", text: `${admitted.options} maxTtlMs=1`, value: us(notedAgo) } as const];
    return mayAdmitterRun(own("abc", entries), { nowUs: us(0), marker: admitted, entries, notes });
  };
  expect([mayRun(1, [], 500), mayRun(900, [], 4), mayRun(900, [], 500)]).toEqual([true, true, false]);
  expect([mayRun(900, [entry("a", 4)]), mayRun(900, [entry("a", 500)])]).toEqual([true, false]);
  expect([mayRun(900, []), mayRun(900, [entry("ab", 500)])]).toEqual([true, false]);
});

test("detects a partial node list from a marker or the most recently used list", () => {
  const sizes = (list: OwnList) => widerLists(list).map(({ size }) => size);
  expect(sizes(own("ab", [entry("ab", 50)], { a: marker(3, 900) }))).toEqual([3]);
  expect(sizes(own("a", [entry("abc", 500), entry("ab", 800), entry("a", 900)]))).toEqual([3]);
  expect(sizes(own("a", [entry("a", 50), entry("ab", 500)], { a: marker(3, 900) }))).toEqual([]);
  expect(sizes(own("abc", [entry("a", 0)]))).toEqual([]);
});

test("skips malformed node list entries", async () => {
  const good = entry("ab", 1);
  const lines = [
    "",
    "x\t{",
    "x\tnull",
    `x\t${JSON.stringify({ ...good, nodes: [7] })}`,
    `x\t${JSON.stringify(good)}`,
  ];
  expect(await readRecord({ call: () => Promise.resolve([lines.join("\n")]) })).toEqual({
    entries: [good],
    notes: [],
  });
});
