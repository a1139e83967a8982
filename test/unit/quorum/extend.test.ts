/** Extensions, alone and together (E2, K3, K4). */
import { describe, expect, test } from "vitest";

import { extendRequest } from "../../../src/quorum/extend.ts";
import { granted, holders, REQUEST, settle, setUp, TTL_MS } from "../support/attempts.ts";
import { ScriptedNodes, VALID_MS } from "../support/scripted-nodes.ts";
import { testProtocol } from "../support/test-nodes.ts";

describe("an extension", () => {
  test("a node that lost the lock counts toward an extension only from the round after its top-up (E2, K4)", async () => {
    const { clock, nodes } = setUp(3);
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    await clock.advance(10);
    nodes[0]?.forget();
    if (nodes[1]) nodes[1].isMute = true;
    // One node that held it all along has answered: not a quorum.
    expect(await settle(lock.extend(TTL_MS), clock)).toMatchObject({ kind: "unknown" });
    // The empty node gets a top-up, which does not count in that round either.
    expect(await settle(lock.extend(TTL_MS), clock)).toMatchObject({ kind: "unknown" });
    expect(holders(nodes)).toEqual([lock.holder, lock.holder, lock.holder]);
    // From the next round on it counts.
    expect(await settle(lock.extend(TTL_MS), clock)).toMatchObject({ kind: "renewed" });
  });

  test("a node that never had the lock counts toward extensions after a top-up (K4)", async () => {
    const { clock, nodes } = setUp(3);
    const [late, , dead] = nodes;
    if (late) late.isMute = true;
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    await clock.advance(10);
    late?.forget();
    if (late) late.isMute = false;
    if (dead) dead.isMute = true;
    const kinds: string[] = [];
    for (let round = 0; round < 4; round++) kinds.push((await settle(lock.extend(TTL_MS), clock)).kind);
    expect(kinds.slice(-2)).toEqual(["renewed", "renewed"]);
  });

  test.each([
    ["if that vote is prompt", 1],
    ["even if the first node was topped up before it arrived", 400],
  ])("detects a lost lock from the second node's vote, %s (E2)", async (_, delayMs) => {
    const { clock, nodes } = setUp(3);
    const [first, second, third] = nodes;
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    await clock.advance(10);
    first?.forget();
    second?.forget();
    if (third) third.isMute = true;
    if (second) second.delayMs = delayMs;
    const kinds: string[] = [];
    for (let round = 0; round < 4 && kinds.at(-1) !== "lost"; round++) {
      kinds.push((await settle(lock.extend(TTL_MS), clock)).kind);
      await clock.advance(100);
    }
    expect(kinds).not.toContain("renewed");
    expect(await settle(lock.extend(TTL_MS), clock)).toMatchObject({ kind: "lost", cause: "gone" });
  });

  test("restores a multi-key lock on nodes that lose it one after another (K4)", async () => {
    const { clock, nodes } = setUp(3);
    const request = { ...REQUEST, nodeKeys: ["k", "l"] };
    const lock = await granted(testProtocol(nodes, clock).attempt(request), clock);
    for (const node of nodes) {
      node.forget();
      // Three rounds: missing, topped up without counting (E2), counted.
      for (let round = 0; round < 3; round++)
        expect((await settle(lock.extend(TTL_MS), clock)).kind).toBe("renewed");
      expect([node.holder("k"), node.holder("l")]).toEqual([lock.holder, lock.holder]);
    }
  });

  test("restores a multi-key lock on a node that lost one key, once the other key expires there (N5)", async () => {
    const { clock, nodes } = setUp(3);
    const request = { ...REQUEST, nodeKeys: ["k", "l"] };
    const lock = await granted(testProtocol(nodes, clock).attempt(request), clock);
    const [node] = nodes;
    node?.ask({ op: "release", keys: ["l"], holder: lock.holder, proposal: 1, wakes: false }, () => {});
    const seen: (string | undefined)[] = [];
    // After a refused top-up the client extends again, in case a wrong clock had hidden the lock.
    for (let round = 0; round < 5; round++) {
      await clock.advance(0.4 * TTL_MS);
      expect((await settle(lock.extend(TTL_MS), clock)).kind).toBe("renewed");
      seen.push(node?.holder("l"));
    }
    expect(seen).toEqual([undefined, undefined, undefined, lock.holder, lock.holder]);
    await settle(lock.release(), clock);
    await clock.advance(10);
    expect(nodes.map((each) => [each.holder("k"), each.holder("l")])).toEqual(
      nodes.map(() => [undefined, undefined]),
    );
  });

  test("an extension reports the lock as gone if a quorum of nodes lacks it", async () => {
    const { clock, nodes } = setUp(3);
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    await clock.advance(10);
    for (const node of nodes.slice(0, 2)) node.forget();
    expect(await settle(lock.extend(TTL_MS), clock)).toMatchObject({ kind: "lost", cause: "gone" });
  });

  test("an extension waits for a slow node whose vote decides the result (C3)", async () => {
    const { clock, nodes } = setUp(3);
    const [foreign, , slow] = nodes;
    foreign?.ask(
      { op: "acquire", keys: ["k"], holder: "other#1", proposal: foreign.nowUs, tauUs: 0, ttlMs: TTL_MS },
      () => {},
    );
    await clock.advance(2);
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    await clock.advance(10);
    if (slow) slow.delayMs = 60;
    expect(await settle(lock.extend(TTL_MS), clock)).toMatchObject({ kind: "renewed" });
  });

  test("an extension that completes after the old validity doesn't count (K3)", async () => {
    const { clock, nodes } = setUp(3);
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    const { validUntil } = lock;
    const extension = lock.extend(TTL_MS);
    await clock.advance(1);
    clock.skip(TTL_MS);
    expect(await settle(extension, clock)).toMatchObject({ kind: "lost", cause: "expired" });
    expect(lock.validUntil).toBe(validUntil);
  });

  test("a batched extension doesn't count for a lease that expired meanwhile (K3)", async () => {
    const { clock, nodes } = setUp(1);
    for (const node of nodes) Object.assign(node, { extendsTogether: true });
    const protocol = testProtocol(nodes, clock);
    const lock = await granted(protocol.attempt(REQUEST), clock);
    const { validUntil } = lock;
    const extension = protocol.extendTogether?.(() => [lock], TTL_MS);
    await clock.advance(1);
    clock.skip(TTL_MS);
    await settle(Promise.resolve(extension), clock);
    expect(lock.validUntil).toBe(validUntil);
  });

  test("a batched extension notices a node that lost the lock, and the next extension restores it (K4)", async () => {
    const { clock, nodes } = setUp(3);
    for (const node of nodes) Object.assign(node, { extendsTogether: true });
    const protocol = testProtocol(nodes, clock);
    const lock = await granted(protocol.attempt(REQUEST), clock);
    await clock.advance(10);
    nodes[0]?.forget();
    await settle(Promise.resolve(protocol.extendTogether?.(() => [lock], TTL_MS)), clock);
    expect(lock.needsRestoring).toBe(true);
    await settle(lock.extend(TTL_MS), clock);
    expect(holders(nodes)).toEqual([lock.holder, lock.holder, lock.holder]);
  });

  test("a batched extension needs a quorum per lock, and doesn't restore a lost lock (K3, E2)", async () => {
    const { clock, nodes } = setUp(3);
    const protocol = testProtocol(nodes, clock);
    const kept = await granted(protocol.attempt(REQUEST), clock);
    const gone = await granted(protocol.attempt({ ...REQUEST, nodeKeys: ["l"] }), clock);
    await clock.advance(10);
    const missing = { kind: "refused", reason: "missing", key: 0, holder: undefined, nowUs: 0 } as const;
    const vote = { ...missing, each: [{ kind: "granted", nowUs: 0 }, missing] } as const;
    const asked: string[] = [];
    for (const node of nodes) {
      Object.assign(node, { extendsTogether: true });
      node.ask = ({ op }, reply) => {
        asked.push(op);
        clock.at(clock.now() + 1, () => reply(vote));
      };
    }
    const expected = [clock.now(), gone.extendedAt];
    await settle(Promise.resolve(protocol.extendTogether?.(() => [kept, gone], TTL_MS)), clock);
    expect([kept.extendedAt, gone.extendedAt]).toEqual(expected);
    expect(await settle(gone.extend(TTL_MS), clock)).toMatchObject({ kind: "lost", cause: "gone" });
    expect(asked).toEqual(["extend", "extend", "extend"]);
  });

  test("a batched extension leaves out leases released before it is sent (K3, K5)", async () => {
    const { clock, nodes } = setUp(1);
    for (const node of nodes) Object.assign(node, { extendsTogether: true });
    const protocol = testProtocol(nodes, clock);
    const lock = await granted(protocol.attempt(REQUEST), clock);
    const [node] = nodes;
    await settle(Promise.resolve(protocol.extendTogether?.(() => [], TTL_MS)), clock);
    expect(node?.asked).toEqual(["acquire"]);
    await settle(Promise.resolve(protocol.extendTogether?.(() => [lock], TTL_MS)), clock);
    expect(node?.asked).toEqual(["acquire", "extend"]);
  });

  test.each([1, 3])(
    "extension replies that arrive after the node timeout still count (K3): %i nodes",
    async (size) => {
      const { clock, nodes } = setUp(size);
      const protocol = testProtocol(nodes, clock);
      const lock = await granted(protocol.attempt(REQUEST), clock);
      const askedAt = clock.now();
      for (const node of nodes) node.delayMs = 400;
      expect(await settle(lock.extend(TTL_MS), clock)).toMatchObject({ kind: "unknown" });
      await clock.advance(1_000);
      expect(lock.validUntil).toBeGreaterThan(askedAt + 0.98 * TTL_MS);
    },
  );

  test("extension replies after the old validity don't count, even before a timer has run (K3)", async () => {
    const { clock, nodes } = setUp(3);
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    const { validUntil } = lock;
    for (const node of nodes) node.delayMs = 400;
    const extension = lock.extend(TTL_MS);
    await settle(extension, clock);
    await clock.advance(200); // The nodes have executed it, and their answers are on their way.
    clock.skip(TTL_MS);
    await clock.advance(1_000);
    expect(lock.validUntil).toBe(validUntil);
  });

  test("late extension replies don't count if a quorum lost the lock meanwhile (E2)", async () => {
    const { clock, nodes } = setUp(3);
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    const { validUntil } = lock;
    await clock.advance(10);
    for (const node of nodes) node.delayMs = 400;
    const extension = lock.extend(TTL_MS);
    await clock.advance(420); // The nodes have executed it, and their answers are on their way.
    for (const node of nodes.slice(0, 2)) {
      node.forget();
      node.delayMs = 1;
    }
    await settle(extension, clock);
    await settle(lock.extend(TTL_MS), clock);
    await clock.advance(1_000);
    expect(lock.validUntil).toBe(validUntil);
  });

  test("an extension never shortens the lock or changes its fence", async () => {
    const { clock, nodes } = setUp(3);
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    const { validUntil, fence } = lock;
    expect(await settle(lock.extend(500), clock)).toMatchObject({ kind: "renewed" });
    expect(lock.validUntil).toBeGreaterThanOrEqual(validUntil);
    await clock.advance(lock.validUntil - clock.now());
    expect(holders(nodes)).toEqual([lock.holder, lock.holder, lock.holder]);
    expect(lock.fence).toBe(fence);
  });
});

describe("conditions of an extension (E2, K3, K4)", () => {
  async function heldFor(ms: number, votes = "g g g") {
    const nodes = new ScriptedNodes();
    const held = await nodes.acquire(votes);
    nodes.clock.skip(ms);
    return { nodes, ...held };
  }

  test("an extension in the last millisecond of validity is still sent, with half of it as the timeout", async () => {
    const { nodes, lock } = await heldFor(VALID_MS - 1);
    expect(await nodes.round(lock.extend(TTL_MS), "g g g")).toMatchObject({ kind: "renewed" });
    expect(nodes.polls.at(-1)).toEqual({ timeoutMs: 0.5, longestMs: 1 });
  });

  test("an extension at the end of the validity fails as expired", async () => {
    const { nodes, lock } = await heldFor(VALID_MS);
    expect(await nodes.round(lock.extend(TTL_MS), "g g g")).toEqual({ kind: "lost", cause: "expired" });
  });

  test("an extension whose quorum arrives exactly at the end of the validity is too late", async () => {
    const { nodes, lock } = await heldFor(VALID_MS - 1);
    expect(await nodes.round(lock.extend(TTL_MS), "g g g", 1)).toMatchObject({
      kind: "lost",
      cause: "expired",
    });
    expect(lock.validUntil).toBe(VALID_MS);
  });

  test("Q7: a lock reports the longest queue seen in its last extension", async () => {
    const { nodes, lock } = await heldFor(10);
    await nodes.round(
      lock.extend(TTL_MS),
      [3, 1].map((waiting) => ({ kind: "granted", nowUs: 0, waiting })),
    );
    expect(lock.waiting).toBe(3);
    await nodes.round(lock.extend(TTL_MS), "g g g");
    expect(lock.waiting).toBe(0);
  });

  test("E2, K4: a node that needs a top-up counts as having lacked the lock", async () => {
    const { nodes, lock } = await heldFor(10, "g g h");
    expect(await nodes.round(lock.extend(TTL_MS), "- m g")).toMatchObject({ kind: "lost", cause: "gone" });
    expect(nodes.latest[2]).toMatchObject({ op: "acquire", holder: lock.holder, isTopUp: true });
  });

  test.each(["g", "-"])(
    "K4: after a top-up with the reply %s, a node counts once its time has reached the proposal",
    async (reply) => {
      const { nodes, lock } = await heldFor(10, "g g h");
      await nodes.round(lock.extend(TTL_MS), `g g ${reply}`);
      await nodes.round(lock.extend(TTL_MS), "g g g");
      const extendAt = async (nowUs: number) =>
        (
          await nodes.round(lock.extend(TTL_MS), [
            { kind: "granted", nowUs: 1 },
            undefined,
            { kind: "granted", nowUs },
          ])
        ).kind;
      expect([await extendAt(lock.largestProposal - 1), await extendAt(lock.largestProposal)]).toEqual([
        "unknown",
        "renewed",
      ]);
    },
  );

  test("K3: a quorum that arrives after the timeout extends the lease, once", async () => {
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

  test("K3: a late quorum doesn't extend an expired or lost lease", async () => {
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
    ["that lasts just until the lease's limit", 50_000, 20_010, 20_003],
    ["no shorter than the remaining validity", 100, Infinity, VALID_MS - 10 + 3],
    ["no longer than maxTtlMs", 1e9, Infinity, 100_000],
  ])("an extension requests a TTL %s", async (_, askedMs, until, ttlMs) => {
    const { nodes, lock } = await heldFor(10);
    await nodes.round(lock.extend(askedMs, until), "g g g");
    expect(nodes.latest[0]).toMatchObject({ op: "extend", ttlMs });
  });

  test("E3: a short extension confirmed after a long extension doesn't shorten the lease", async () => {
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

  test("R2: a top-up never lowers the fence that the release uses as its tombstone", async () => {
    const { nodes, lock } = await heldFor(10, "g g h");
    lock.largestProposal = 5_000;
    await nodes.round(lock.extend(TTL_MS), "g g g");
    expect(lock.largestProposal).toBe(5_000);
  });

  test("an extension request needs a TTL of at least 1 ms", async () => {
    const { lock } = await heldFor(0);
    const requestFor = (ttlMs: number) => () => extendRequest(lock, ttlMs, 0);
    for (const ttlMs of [0, NaN]) expect(requestFor(ttlMs)).toThrow("no ttl");
    expect(requestFor(1)().ttlMs).toBe(1);
  });
});
