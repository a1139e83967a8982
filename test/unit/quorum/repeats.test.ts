/** K3, L12: a process that pauses with an extension in flight repeats it. */
import { expect, test } from "vitest";

import type { Vote } from "../../../src/node/lock-node.ts";
import { extendTogether } from "../../../src/quorum/extend-together.ts";
import { ScriptedNodes, TTL_MS, VALID_MS } from "../support/scripted-nodes.ts";
import { NODE_US, votesOf } from "../support/votes.ts";

const PAUSE_MS = 2_000;

/** One node's votes on the locks of a batch. */
const each = (picture: string): Vote => ({
  kind: "granted",
  nowUs: NODE_US,
  each: votesOf(picture) as Vote[],
});

async function pause(nodes: ScriptedNodes, ms = PAUSE_MS): Promise<void> {
  await nodes.clock.advance(0);
  nodes.clock.skip(ms);
  await nodes.clock.advance(0);
}

async function leased(nodes: ScriptedNodes, key = "k", votes = "g g g") {
  const { lock, lease } = await nodes.acquire(votes, { nodeKeys: [key] });
  return { lock, lease: lease() };
}

/** An extension that was sent at 100 ms, and has no reply yet. */
async function inFlight(votes = "g g g", ttlMs = TTL_MS, until = Infinity) {
  const nodes = new ScriptedNodes();
  const { lock, lease } = await leased(nodes, "k", votes);
  nodes.clock.skip(100);
  const extending = lock.extend(ttlMs, until);
  const repeats = () => (nodes.requests[0]?.length ?? 0) - 2;
  return { nodes, lock, lease, extending, repeats };
}

test.each([
  [VALID_MS / 12, 0],
  [VALID_MS / 6 + 20, 1],
  [0.9 * VALID_MS, 1],
  [VALID_MS, 0],
])("a pause of %d ms is followed by %d repeats", async (ms, count) => {
  const { nodes, repeats } = await inFlight();
  await pause(nodes, ms);
  expect(repeats()).toBe(count);
});

test("each pause has its repeat, and a slow server alone has none", async () => {
  const { nodes, repeats } = await inFlight();
  await nodes.clock.advance(PAUSE_MS);
  expect(repeats()).toBe(0);
  await pause(nodes);
  await pause(nodes);
  expect(repeats()).toBe(2);
});

test("no repeat follows the verdict", async () => {
  const { nodes, repeats } = await inFlight();
  await nodes.reply("g g -");
  await pause(nodes);
  expect(repeats()).toBe(0);
});

test.each([
  ["g g -", PAUSE_MS + 100],
  ["g m -", 0],
])("the votes %s on a repeat gain %d ms, counted from the repeat", async (votes, gainMs) => {
  const { nodes, lock } = await inFlight();
  await pause(nodes);
  await nodes.reply(votes);
  expect(lock.validUntil).toBe(VALID_MS + gainMs);
});

test("votes on the first request that come after those on its repeat take nothing back", async () => {
  const { nodes, lock, extending } = await inFlight();
  await pause(nodes);
  await nodes.reply("g g g");
  await nodes.reply("g g g");
  const repeatedAt = PAUSE_MS + 100;
  expect([(await extending).kind, lock.confirmedAt, lock.validUntil]).toEqual([
    "renewed",
    repeatedAt,
    repeatedAt + VALID_MS,
  ]);
});

test("a repeat has its own time, restores no lock and passes no quarantine", async () => {
  const { nodes, lock } = await inFlight("g g h");
  await pause(nodes);
  const repeat = { op: "extend", tauUs: 1_000 * (PAUSE_MS + 100), ttlMs: TTL_MS, validUntil: undefined };
  expect([nodes.latest, nodes.requests[2]?.length]).toMatchObject([[repeat, repeat, { isTopUp: true }], 2]);
  await nodes.reply("g - g");
  expect(lock.validUntil).toBe(VALID_MS);
});

test("K4: a repeat's grant from before a top-up's proposal doesn't count", async () => {
  const nodes = new ScriptedNodes();
  const { lock } = await leased(nodes);
  lock.presence.noteTopUp(0, NODE_US + 1);
  void lock.extend(TTL_MS);
  await pause(nodes);
  await nodes.reply("g g -");
  expect(lock.validUntil).toBe(VALID_MS);
});

test.each([
  { ttlMs: 0, until: Infinity },
  { ttlMs: TTL_MS, until: VALID_MS },
])("a repeat of $ttlMs ms until $until asks only for the time that is left", async ({ ttlMs, until }) => {
  const { nodes } = await inFlight("g g g", ttlMs, until);
  await pause(nodes);
  expect(nodes.latest[0]).toMatchObject({ ttlMs: TTL_MS - PAUSE_MS - 100 + 1 }); // A TTL is rounded up.
});

test("K13: the repeat of a confirmation moves no end", async () => {
  const { nodes, lock } = await inFlight("g g g", 0);
  await pause(nodes);
  await nodes.reply("g g g");
  expect([lock.confirmedAt, lock.endsAt]).toEqual([PAUSE_MS + 100, VALID_MS]);
});

test("a release is retried until a repeat's lock has expired", async () => {
  const untils = [];
  for (const pauseMs of [0, PAUSE_MS]) {
    const { nodes, lock, lease } = await inFlight();
    await pause(nodes, pauseMs);
    await nodes.reply("g g g", "oldest");
    lease.end();
    lock.releaseEverywhere(false);
    untils.push(nodes.releasesUntil ?? NaN);
  }
  expect(untils[1]).toBe(untils[0]! + PAUSE_MS);
});

test("a batch is repeated as one, and one lock's grants don't count for another", async () => {
  const nodes = new ScriptedNodes();
  const locks = [(await leased(nodes)).lock, (await leased(nodes, "l")).lock];
  void extendTogether(locks, TTL_MS);
  await pause(nodes);
  await nodes.reply([each("g m"), each("g g")]);
  expect([nodes.latest[0], locks.map(({ validUntil }) => validUntil - VALID_MS)]).toMatchObject([
    { others: { length: 2 }, ttlMs: TTL_MS, validUntil: undefined },
    [PAUSE_MS, 0],
  ]);
});

test("the repeat of a batch leaves out a released lease, and its votes go to the others", async () => {
  const nodes = new ScriptedNodes();
  const [released, held] = [await leased(nodes), await leased(nodes, "l")];
  void extendTogether([released.lock, held.lock], TTL_MS);
  released.lease.end();
  await pause(nodes);
  await nodes.reply([each("g"), each("g")]);
  expect([nodes.latest[0], held.lock.confirmedAt, released.lock.askedUntil]).toMatchObject([
    { others: [{ nodeKeys: ["l"] }] },
    PAUSE_MS,
    TTL_MS,
  ]);
});

test("K7: an ended lease has no repeat", async () => {
  const { nodes, lease, repeats } = await inFlight();
  lease.end();
  await pause(nodes);
  expect(repeats()).toBe(0);
});

test("O1: a lock without a lease has no repeat, which would move its end", async () => {
  const nodes = new ScriptedNodes();
  void (await nodes.acquire()).lock.extend(TTL_MS);
  await pause(nodes);
  expect(nodes.requests[0]?.map(({ op }) => op)).toEqual(["acquire", "extend"]);
});

test.each([
  [VALID_MS - 1, 1],
  [VALID_MS, 0],
])("E6: %d ms after its last confirmation, a long lock has %d repeats", async (ms, count) => {
  const nodes = new ScriptedNodes({ horizonMs: TTL_MS });
  const { lock, lease } = await nodes.acquire("g g g", { ttlMs: 6 * TTL_MS });
  lease();
  void lock.extend(0);
  await pause(nodes, ms);
  expect(nodes.requests[0]).toHaveLength(2 + count);
});

test("O1: a lock knows the latest end that a request has asked for, even if that hasn't counted", async () => {
  const { nodes, lock } = await inFlight();
  await pause(nodes);
  await nodes.reply("g g g", "oldest");
  expect([lock.extendedAt, lock.askedUntil]).toEqual([100, 100 + PAUSE_MS + TTL_MS]);
});
