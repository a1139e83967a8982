/** Which other lists of nodes are rivals (G17). Nodes are letters, and times are seconds. */
import { describe, expect, test } from "vitest";

import { rivalInUse, widerLists } from "../../../src/operator/own-list.ts";
import { type ListEntry, readRecord } from "../../../src/fleet/lists/list-record.ts";
import type { OwnList } from "../../../src/fleet/lists/rival-lists.ts";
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
    expect(rivalInUse(own(ours, [entry(theirs, 4)])) !== undefined).toBe(isConflict);
  });

  test("an unused node list conflicts only while its locks may still be held", () => {
    expect(rivalInUse(own("abc", [entry("a", 30)]))).toBeUndefined();
    expect(rivalInUse(own("abc", [entry("a", 30, { maxTtlMs: 60_000 })]))).toMatchObject({
      leftMs: 42_000,
    });
  });

  test("node lists conflict only if their clients can lock the same keys", () => {
    const conflict = (ours: object, theirs: object) =>
      rivalInUse({ ...own("abc", [entry("a", 0, theirs)], { a: marker(1, 50) }), ...ours });
    expect(conflict({ prefix: "shop:" }, { prefix: "mail:" })).toBeUndefined();
    expect(conflict({ shard: "eu" }, { shard: "us" })).toBeUndefined();
    expect(conflict({ prefix: "shop:" }, { prefix: "shop:eu:" })).toBeUndefined();
    expect(conflict({ shard: "eu" }, {})).toBeDefined();
  });

  test("recognizes the same servers under other addresses, even if one is unknown or restarted", () => {
    const aliases = (...ids: (string | undefined)[]) => [
      entry("", 4, { nodes: ids.map((runId, index) => ({ name: `10.0.0.${index}`, runId })) }),
    ];
    expect(rivalInUse(own("abc", aliases("a", "b", "c")))).toBeUndefined();
    expect(rivalInUse(own("abc", aliases("a", "b", undefined)))).toBeUndefined();
    expect(rivalInUse(own("abc", aliases("a", "b", "former"), { c: marker(3, 1) }))).toBeUndefined();
    expect(rivalInUse(own("abc", aliases("a", "b", "other")))).toBeDefined();
  });
});

test("a list is a part of the one that a server saw last, or of its marker's if no client has locked there", () => {
  const sizes = (list: OwnList) => widerLists(list).map(({ text }) => /fleet of (\d)/.exec(text)?.[1]);
  expect(sizes(own("ab", [], { a: marker(3, 900) }))).toEqual(["3"]);
  expect(sizes(own("a", [entry("abc", 500), entry("ab", 800), entry("a", 900)]))).toEqual(["3"]);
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
    otherIds: ["", "x", "x", "x", "x"],
  });
});
