/** One attempt (C1–C7). */
import { describe, expect, test } from "vitest";

import { LuaNode } from "../support/lua-node.ts";
import { attempt as attemptOn } from "../../../src/quorum/attempt.ts";
import { serverOf } from "../support/admission.ts";
import { granted, holders, REQUEST, settle, setUp, TTL_MS } from "../support/attempts.ts";
import { ScriptedNodes, WAITER } from "../support/scripted-nodes.ts";
import { testProtocol } from "../support/test-nodes.ts";
import { NODE_US } from "../support/votes.ts";

describe("an attempt", () => {
  test("an attempt wins with three of five grants in one round trip, despite two silent nodes", async () => {
    const { clock, nodes } = setUp(5);
    for (const node of nodes.slice(0, 2)) node.isMute = true;
    const began = clock.now();
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    expect(clock.now() - began).toBe(2);
    expect(lock.validUntil).toBe(began + TTL_MS - 0.01 * TTL_MS - 2);
  });

  test("a failed attempt leaves no lock behind, even on silent nodes (C5)", async () => {
    const { clock, nodes } = setUp(5);
    for (const node of nodes.slice(0, 3)) node.isMute = true;
    const denial = await settle(testProtocol(nodes, clock).attempt(REQUEST), clock);
    expect(denial).toMatchObject({ kind: "denied", why: "unreachable" });
    await clock.advance(10);
    expect(holders(nodes)).toEqual(nodes.map(() => undefined));
  });

  test("an acquire that arrives after its release leaves no lock behind (R2)", async () => {
    const { clock, nodes } = setUp(3);
    const [late] = nodes;
    for (const node of nodes.slice(1)) node.isMute = true;
    if (late) late.delayMs = 2_000;
    const attempt = testProtocol(nodes, clock).attempt(REQUEST);
    await clock.advance(100);
    if (late) late.delayMs = 1; // The release, sent at the timeout, overtakes the acquire.
    await settle(attempt, clock);
    await clock.advance(5_000);
    expect(late?.asked).toEqual(["acquire", "release"]);
    expect(holders(nodes)).toEqual([undefined, undefined, undefined]);
  });

  test("releases a grant that arrives with too little validity left (C4)", async () => {
    const { clock, nodes } = setUp(3);
    const outcome = testProtocol(nodes, clock).attempt(REQUEST);
    await clock.advance(1);
    clock.skip(TTL_MS - 1_000); // The grants are on their way, and less than minValidity will be left.
    const denial = await settle(outcome, clock);
    expect(denial).toMatchObject({ kind: "denied", why: "slow" });
    await clock.advance(10);
    expect(holders(nodes)).toEqual([undefined, undefined, undefined]);
  });

  test("an adoption with less than minValidityMs left fails, and leaves the lock in place (H1, S6)", async () => {
    const { clock, nodes } = setUp(3);
    const mine = await granted(testProtocol(nodes, clock, "mine").attempt(REQUEST), clock);
    const { nodeKeys, sharedKeys, holder, fence, largestProposal } = mine;
    const there = testProtocol(nodes, clock, "there");
    const adopt = (minValidityMs: number) =>
      there.adopt({ nodeKeys, sharedKeys, holder, fence, largestProposal }, TTL_MS, minValidityMs);
    for (const node of nodes) node.delayMs = 50;
    const late = await settle(adopt(TTL_MS - 150), clock);
    expect(late.kind).toBe("slow");
    expect(late).not.toHaveProperty("lock");
    expect(holders(nodes)).toEqual([holder, holder, holder]);
    expect((await settle(adopt(TTL_MS - 250), clock)).kind).toBe("granted");
  });

  test("a probing attempt asks one node first, and skips the others if it refuses (C7)", async () => {
    const { clock, nodes } = setUp(5);
    const other = await granted(testProtocol(nodes.slice(0, 1), clock, "other").attempt(REQUEST), clock);
    const denial = await settle(testProtocol(nodes, clock).attempt(REQUEST, { breaksTie: true }), clock);
    expect(denial).toMatchObject({ kind: "denied", why: "held" });
    expect(nodes.slice(1).map(({ asked }) => asked)).toEqual([[], [], [], []]);
    await settle(other.release(), clock);
    await granted(testProtocol(nodes, clock).attempt(REQUEST, { breaksTie: true }), clock);
  });

  test("a tiebreak moves to the next node if one is silent or can't vote (C7)", async () => {
    const { clock, nodes } = setUp(5);
    const [gate, next] = nodes;
    const protocol = testProtocol(nodes, clock);
    // A contested attempt measures the round trip.
    const other = await granted(testProtocol(nodes, clock, "other").attempt(REQUEST), clock);
    await settle(protocol.attempt(REQUEST), clock);
    await settle(other.release(), clock);
    await clock.advance(10);
    if (gate) gate.isMute = true;
    if (next) next.state = new LuaNode(serverOf("another:memory"));
    const began = clock.now();
    const lock = await granted(protocol.attempt(REQUEST, { breaksTie: true }), clock);
    expect(clock.now() - began).toBe(3 * 2 + 2 + 3 * 2); // The silent node gets three round trips of 2 ms, 1 ms and a turn; the others one round trip each.
    expect(holders(nodes).slice(2)).toEqual([lock.holder, lock.holder, lock.holder]);
  });

  test("learns a fence that is ahead, and immediately wins with a larger fence (C6)", async () => {
    const { clock, nodes } = setUp(3);
    for (const node of nodes) {
      const proposal = node.nowUs + 900_000;
      node.ask({ op: "release", keys: ["k"], holder: "other#1", proposal, wakes: true }, () => {});
    }
    await clock.advance(1);
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    expect(lock.fence).toBeGreaterThan((nodes[0]?.nowUs ?? 0) + 890_000);
  });
});

describe("requests of an attempt (C1, C5, C6, X1)", () => {
  test("an acquire request carries the time estimate, the waiter and the shared keys", async () => {
    const nodes = new ScriptedNodes();
    nodes.clock.skip(7);
    const { grant, lock } = await nodes.acquire("g g g", { sharedKeys: ["k"] });
    expect(nodes.latest[0]).toEqual({
      op: "acquire",
      keys: ["k"],
      holder: lock.holder,
      proposal: lock.fence,
      tauUs: 7_000,
      ttlMs: TTL_MS,
      waiter: WAITER,
      shared: ["k"],
    });
    expect(grant.tally).toMatchObject({ t0: 7, tauUs: 7_000 });
  });

  test.each([
    [5_000, { kind: "granted" }],
    [5_001, { why: "slow" }],
  ])("C4: a grant after %d ms must leave at least minValidityMs: %j", async (tookMs, outcome) => {
    const nodes = new ScriptedNodes();
    expect(await nodes.round(nodes.attempt({ minValidityMs: 4_998 }, "slow"), "g g g", tookMs)).toMatchObject(
      outcome,
    );
  });

  test.each([
    ["held", false],
    ["split", false],
    ["slow", true],
    ["unreachable", true],
  ] as const)("C5: the cleanup after a '%s' attempt notifies waiters: %s", async (why, wakes) => {
    const nodes = new ScriptedNodes();
    await nodes.round(nodes.attempt({}, why), "g h h");
    expect(nodes.latest).toMatchObject([{ op: "release", wakes }, { op: "acquire" }, { op: "acquire" }]);
  });

  test("C6: learns the fence from STALE but not from HELD (Q9), and retries a stale attempt once", async () => {
    const nodes = new ScriptedNodes();
    const outcome = nodes.attempt({}, "stale");
    await nodes.reply("s h c");
    await nodes.reply("c c c");
    expect(nodes.polls).toHaveLength(2);
    expect(await outcome).toEqual({ why: "stale" });
    expect(nodes.learned).toEqual([NODE_US + 1]);
  });

  test.each([
    ["g", []],
    ["s", [2]],
  ])(
    "X1, X2: after a handover with the late vote %s, releases the old lock on nodes %j",
    async (late, remains) => {
      const nodes = new ScriptedNodes();
      const { lock } = await nodes.acquire();
      await nodes.round(nodes.attempt({}, "held", lock), "g g -");
      expect(nodes.latest[0]).toMatchObject({ op: "exchange", from: lock.holder, proposal: lock.fence + 1 });
      await nodes.reply(`- - ${late}`);
      expect(lock.releaseEverywhere(false)).toEqual(remains);
    },
  );
});

test("C6: only the second round is diagnosed as a repeat", async () => {
  const nodes = new ScriptedNodes();
  const repeats: boolean[] = [];
  const deny = (_: unknown, isRepeat: boolean) => (repeats.push(isRepeat), { why: "stale" as const });
  const call = { nodeKeys: ["k"], owner: "me", ttlMs: TTL_MS, minValidityMs: 1 };
  const denial = attemptOn(nodes.context, call, { timeoutMs: 250, waiter: undefined, deny, end: (it) => it });
  await nodes.round(Promise.resolve(), "- - -");
  await nodes.round(denial, "- - -");
  expect(repeats).toEqual([false, true]);
});
