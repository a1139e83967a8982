/** K3: one request extends several locks, and each has its own votes. */
import { expect, test } from "vitest";

import type { Vote } from "../../../src/node/lock-node.ts";
import { extendTogether } from "../../../src/quorum/extend-together.ts";
import { ScriptedNodes, TTL_MS, VALID_MS } from "../support/scripted-nodes.ts";
import { NODE_US, votesOf } from "../support/votes.ts";

/** One node's votes on the locks. */
const each = (picture: string): Vote => ({
  kind: "granted",
  nowUs: NODE_US,
  each: votesOf(picture) as Vote[],
});

async function twoLocksAfter(ms: number) {
  const nodes = new ScriptedNodes();
  const locks = [(await nodes.acquire()).lock, (await nodes.acquire("g g g", { nodeKeys: ["l"] })).lock];
  nodes.clock.skip(ms);
  return { nodes, locks, gains: () => locks.map(({ validUntil }) => validUntil - VALID_MS) };
}

test.each([
  [VALID_MS - 1, TTL_MS, VALID_MS - 1],
  [VALID_MS, TTL_MS, 0],
  [10, TTL_MS - 9, 1],
  [10, TTL_MS - 11, 0],
])(
  "a batched extension after %d ms with a %d ms TTL gains %d ms, and is sent only if it gains time",
  async (ms, ttlMs, gain) => {
    const { nodes, locks, gains } = await twoLocksAfter(ms);
    await nodes.round(extendTogether(locks, ttlMs), "g g g");
    expect([gains(), nodes.latest[0]?.op]).toEqual([[gain, gain], gain > 0 ? "extend" : "acquire"]);
  },
);

test.each([
  [0, "g g", 10],
  [1, "g g", 0],
  [1, "g m", 0],
])(
  "K4: if one lock had a top-up %d µs ahead of a node, its votes %s gain the first lock %d ms",
  async (aheadUs, votes, gain) => {
    const { nodes, locks, gains } = await twoLocksAfter(10);
    locks[1]?.presence.noteTopUp(0, NODE_US + aheadUs);
    await nodes.round(extendTogether(locks, TTL_MS), [each(votes), each("g g")]);
    expect(gains()[0]).toBe(gain);
  },
);

test("in a batched extension, one lock's grants don't count for another", async () => {
  const { nodes, locks, gains } = await twoLocksAfter(10);
  await nodes.round(extendTogether(locks, TTL_MS), [each("g m"), each("g g")]);
  expect(gains()).toEqual([10, 0]);
});

test("in a batched extension, one lock's late grants don't count for another", async () => {
  const { nodes, locks, gains } = await twoLocksAfter(10);
  await nodes.round(extendTogether(locks, TTL_MS), "g - -");
  await nodes.reply([undefined, each("g m")]);
  expect([gains(), locks.map(({ needsRestoring }) => needsRestoring)]).toEqual([
    [10, 0],
    [false, true],
  ]);
});

test("a batched extension skips a lock that every node lacks, and extends the rest", async () => {
  const { nodes, locks, gains } = await twoLocksAfter(10);
  await nodes.round(extendTogether(locks, TTL_MS), [each("g m"), each("g m"), each("g m")]);
  expect(gains()).toEqual([10, 0]);
});

test("a batched extension leaves out locks that are ended or of several keys", async () => {
  const nodes = new ScriptedNodes();
  const locks = [(await nodes.acquire()).lock, (await nodes.acquire("g g g", { nodeKeys: ["k", "l"] })).lock];
  locks[0]?.end("ended");
  nodes.clock.skip(10);
  expect(await nodes.round(extendTogether(locks, TTL_MS), "- - -")).toEqual({});
});

test.each([
  ["all nodes have", [], 0b111],
  ["one node lacks", ["m g g"], 0b011],
  ["another node lacks", ["g g m"], 0b110],
  ["only one node has confirmed", ["u u g"], undefined],
  ["may have been released by force", ["m - -"], undefined],
  ["a quorum has lacked in turn", ["M M g", "H g -", "g - O"], undefined],
])("K3: the batch of a lock that %s", async (_, rounds, batch) => {
  const nodes = new ScriptedNodes();
  nodes.setFloors(1, 1, 1);
  const { lock } = await nodes.acquire();
  for (const votes of rounds) await nodes.round(lock.extend(TTL_MS), votes);
  expect(lock.batch).toBe(batch);
});

test("K3: a batch asks only the nodes that have confirmed all its locks", async () => {
  const { nodes, locks, gains } = await twoLocksAfter(10);
  await nodes.round(extendTogether(locks, TTL_MS), [each("g m"), each("g g"), each("g g")]);
  nodes.clock.skip(10);
  await nodes.round(extendTogether(locks, TTL_MS), "- g g");
  expect([gains(), nodes.requests.map(({ length }) => length)]).toEqual([
    [20, 20],
    [3, 4, 4],
  ]);
});

test("E5: a node that awaits its reclaim still counts as emptied after a batch has won without it", async () => {
  const { nodes, locks } = await twoLocksAfter(10);
  await nodes.round(extendTogether(locks, TTL_MS), "M g g");
  expect(locks[0]?.presence.wasEmptied).toBe(false);
  await nodes.round(extendTogether(locks, TTL_MS), "- M g");
  expect(locks[0]?.presence.wasEmptied).toBe(true);
});

test("a late refusal of a whole batch counts for each lock in it", async () => {
  const { nodes, locks } = await twoLocksAfter(10);
  await nodes.round(extendTogether(locks, TTL_MS), "g g -");
  await nodes.reply("- - u");
  expect(locks.map(({ needsRestoring }) => needsRestoring)).toEqual([true, true]);
});

test.each([
  ["g g -", false],
  ["g - -", true],
])(
  "E4: after the votes %s on a batch, a late word that a lock is missing may mean its release: %s",
  async (votes, may) => {
    const { nodes, locks } = await twoLocksAfter(10);
    await nodes.round(extendTogether(locks, TTL_MS), votes);
    await nodes.reply([undefined, undefined, each("m m")]);
    expect(locks.map(({ presence }) => presence.mayBeReleased)).toEqual([may, may]);
  },
);

test("a batched extension throws unless every node supports batching", async () => {
  const { nodes, locks } = await twoLocksAfter(10);
  Object.assign(nodes.context.voters.nodes[2] ?? {}, { extendsTogether: false });
  const outcome = extendTogether(locks, TTL_MS).catch(String);
  expect(await nodes.round(outcome, "g g g")).toEqual(expect.stringContaining("only one lock"));
});

test("E4: a batched extension carries the validity that ends first", async () => {
  const { nodes, locks } = await twoLocksAfter(10);
  const later = (await nodes.acquire("g g g", { nodeKeys: ["m"] })).lock;
  await nodes.round(extendTogether([later, ...locks], TTL_MS), "g g g");
  expect([later.validUntil, nodes.latest[0]]).toMatchObject([VALID_MS + 10, { validUntil: VALID_MS }]);
});
