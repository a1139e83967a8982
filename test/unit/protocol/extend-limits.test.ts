/** The exact conditions of an extension (E2, K3, K4). */
import { expect, test } from "vitest";

import { extendRequest } from "../../../src/protocol/extend.ts";
import { ScriptedNodes, TTL_MS, VALID_MS } from "../support/scripted-nodes.ts";

async function heldFor(ms: number, votes = "g g g") {
  const nodes = new ScriptedNodes();
  const held = await nodes.acquire(votes);
  nodes.clock.skip(ms);
  return { nodes, ...held };
}

test("in the last ms of the validity, the nodes are asked and get half of it", async () => {
  const { nodes, lock } = await heldFor(VALID_MS - 1);
  expect(await nodes.round(lock.extend(TTL_MS), "g g g")).toMatchObject({ kind: "renewed" });
  expect(nodes.polls.at(-1)).toEqual({ timeoutMs: 0.5, patienceMs: 1 });
});

test("at its end, they are not", async () => {
  const { nodes, lock } = await heldFor(VALID_MS);
  expect(await nodes.round(lock.extend(TTL_MS), "g g g")).toEqual({ kind: "lost", cause: "expired" });
});

test("a quorum at the very end of the validity is too late", async () => {
  const { nodes, lock } = await heldFor(VALID_MS - 1);
  expect(await nodes.round(lock.extend(TTL_MS), "g g g", 1)).toMatchObject({
    kind: "lost",
    cause: "expired",
  });
  expect(lock.validUntil).toBe(VALID_MS);
});

test("Q7: the lock knows the longest queue of its last extension", async () => {
  const { nodes, lock } = await heldFor(10);
  await nodes.round(
    lock.extend(TTL_MS),
    [3, 1].map((waiting) => ({ kind: "granted", nowUs: 0, waiting })),
  );
  expect(lock.waiting).toBe(3);
  await nodes.round(lock.extend(TTL_MS), "g g g");
  expect(lock.waiting).toBe(0);
});

test("E2, K4: a node that gets a top-up has lacked the lock, although it never said so", async () => {
  const { nodes, lock } = await heldFor(10, "g g h");
  expect(await nodes.round(lock.extend(TTL_MS), "- m g")).toMatchObject({ kind: "lost", cause: "gone" });
  expect(nodes.latest[2]).toMatchObject({ op: "acquire", holder: lock.holder, isTopUp: true });
});

test("K3: a quorum after the timeout extends the lease, once", async () => {
  const { nodes, lock, lease } = await heldFor(10);
  const { events } = lease();
  const { kind, tally } = await nodes.round(lock.extend(TTL_MS), "- - -");
  expect(kind).toBe("unknown");
  expect(lock.failure).toBe(tally);
  await nodes.reply("g - -");
  expect(lock.validUntil).toBe(VALID_MS);
  await nodes.reply("- g g");
  expect([lock.validUntil, events]).toEqual([10 + VALID_MS, ["extended at 10"]]);
});

test("K3: but not after the end of the lock or of its lease", async () => {
  const [expired, lost] = [await heldFor(10), await heldFor(10)];
  for (const { nodes, lock } of [expired, lost]) await nodes.round(lock.extend(TTL_MS), "g - -");
  expired.nodes.clock.skip(VALID_MS - 10);
  lost.lease().lose("closed");
  for (const { nodes, lock } of [expired, lost]) {
    await nodes.reply("- g g");
    expect(lock.validUntil).toBe(VALID_MS);
  }
});

test.each([
  ["what is needed until the lease ends", 50_000, 20_010, 20_003],
  ["no less than was promised", 100, Infinity, VALID_MS - 10 + 3],
  ["no more than maxTtlMs", 1e9, Infinity, 100_000],
])("the ttl is %s", async (_, askedMs, until, ttlMs) => {
  const { nodes, lock } = await heldFor(10);
  await nodes.round(lock.extend(askedMs, until), "g g g");
  expect(nodes.latest[0]).toMatchObject({ op: "extend", ttlMs });
});

test("E3: a short extension that is confirmed after a long one shortens nothing", async () => {
  const { nodes, lock } = await heldFor(10);
  const long = lock.extend(50_000);
  nodes.clock.skip(1);
  const short = lock.extend(TTL_MS);
  await nodes.reply("g g g", "oldest");
  await nodes.reply("g g g");
  expect([await long, await short]).toMatchObject([{ kind: "renewed" }, { kind: "renewed" }]);
  lock.releaseEverywhere(true);
  expect([lock.validUntil, nodes.releasesUntil]).toEqual([10 + 49_998, 11 + 50_002]);
});

test("R2: a top-up never lowers the tombstone", async () => {
  const { nodes, lock } = await heldFor(10, "g g h");
  lock.largestProposal = 5_000;
  await nodes.round(lock.extend(TTL_MS), "g g g");
  expect(lock.largestProposal).toBe(5_000);
});

test("a request needs a ttl of at least 1 ms", async () => {
  const { lock } = await heldFor(0);
  const requestFor = (ttlMs: number) => () => extendRequest(lock, ttlMs, 0);
  for (const ttlMs of [0, NaN]) expect(requestFor(ttlMs)).toThrow("no ttl");
  expect(requestFor(1)().ttlMs).toBe(1);
});
