/** A quorum's extensions while nodes are in quarantine (E4), and the rounds that restore a lock (K4). Votes: support/votes.ts. */
import { describe, expect, test } from "vitest";

import { prospectOfWinning } from "../../../src/lease/prospect.ts";
import { adopt } from "../../../src/quorum/adopt.ts";
import { reportsOfTally } from "../../../src/quorum/report.ts";
import { ScriptedNodes, TTL_MS, VALID_MS } from "../support/scripted-nodes.ts";

async function held(votes = "g g g") {
  const nodes = new ScriptedNodes();
  const { lock } = await nodes.acquire(votes);
  await nodes.clock.advance(10);
  const extend = async (replies: string) => (await nodes.round(lock.extend(TTL_MS), replies)).kind;
  const restore = (replies: string, tookMs = 0) => nodes.round(lock.restore(), replies, tookMs);
  return { nodes, lock, extend, restore, sent: () => nodes.latest.map((request) => request?.op).join(" ") };
}

describe("E4: an extension", () => {
  test.each(["G G G", "G G g", "g G G", "G g g", "g g q", "g g -"])(
    "counts with the votes %s",
    async (votes) => {
      expect(await (await held()).extend(votes)).toBe("renewed");
    },
  );

  test.each(["G G -", "G g -", "G g f", "g G q", "G G M", "m G g"])(
    "doesn't count with the votes %s",
    async (votes) => expect(await (await held()).extend(votes)).toBe("unknown"),
  );

  test.each([
    ["G G -", false],
    ["G g -", false],
    ["G f -", true],
    ["q G -", true],
  ])("after the votes %s, is given up at once: %s", async (votes, isGivenUp) => {
    const { nodes, lock } = await held();
    let hasEnded = false;
    void lock.extend(TTL_MS).then(() => (hasEnded = true));
    await nodes.reply(votes);
    expect(hasEnded).toBe(isGivenUp);
  });

  test.each([
    ["G g C", true],
    ["C C c", true],
    ["g c f", true],
    ["G c M", true],
    ["g C f", false],
    ["G c f", false],
    ["g C q", false],
  ])("after the votes %s, is worth another round (C6): %s", async (votes, isWorth) => {
    const { nodes, lock } = await held();
    const results = [await nodes.round(lock.extend(TTL_MS), votes)];
    const servers = votes.split(" ").map((vote) => ({
      standing: () => ({ kind: /[A-Zq]/.test(vote) ? "quarantined" : "votes" }) as const,
    }));
    expect(prospectOfWinning({ results, nodes: servers, restores: true }).kind).toBe(
      isWorth ? "corrected" : "hopeless",
    );
  });

  test("that fails names the quarantine of the nodes that granted it", async () => {
    const { lock, extend } = await held();
    await extend("G g f");
    const reasons = reportsOfTally(lock.failure, lock.nodeKeys).map(({ reason }) => reason);
    expect(reasons).toEqual(["quarantined", "granted", "error"]);
  });

  test.each([
    ["O O g", "lost"],
    ["O m g", "lost"],
    ["O M g", "unknown"],
  ])("with the votes %s, which name another holder in quarantine, is %s", async (votes, kind) => {
    expect(await (await held()).extend(votes)).toBe(kind);
  });

  test("E2: counts with a topped-up node that votes, beside one in quarantine that lacks the lock", async () => {
    const { extend } = await held("h g g");
    expect([await extend("g M g"), await extend("g M g")]).toEqual(["unknown", "renewed"]);
  });

  test("is not sent into a quarantine from when a node that votes lacks the lock until a round has won", async () => {
    const { nodes, extend } = await held();
    const hasValidity = () =>
      nodes.latest.map((request) => request && "validUntil" in request && request.validUntil !== undefined);
    await extend("m G G");
    await extend("g g g");
    expect(hasValidity()).toEqual([false, false, false]);
    await extend("g g g");
    expect(hasValidity()).toEqual([true, true, true]);
  });

  test.each([
    ["- g g", true],
    ["- - g", false],
  ])(
    "after %s and a late word that the lock is missing, is sent into a quarantine: %s",
    async (votes, is) => {
      const { nodes, extend } = await held();
      await extend(votes);
      await nodes.reply("m - -");
      await extend("g g g");
      expect(nodes.latest[2]).toMatchObject({ validUntil: is ? (expect.any(Number) as number) : undefined });
    },
  );

  test("takes another refusal in quarantine for no sign that the lock is gone", async () => {
    const { extend, sent } = await held();
    for (const votes of ["q g g", "u g g"]) await extend(votes);
    expect(sent()).toBe("extend extend extend");
  });
});

describe("K4: a round that restores a lock", () => {
  test("asks for the validity that is left, and moves none", async () => {
    const { nodes, lock, restore } = await held();
    await restore("g g g");
    expect(nodes.latest[0]).toMatchObject({ op: "extend", ttlMs: TTL_MS - 10 + 1 });
    expect([lock.validUntil, lock.extendedAt, lock.ttlMs]).toEqual([VALID_MS, 0, TTL_MS]);
  });

  test("never exceeds maxTtlMs", async () => {
    const nodes = new ScriptedNodes();
    const { lock } = await nodes.acquire("g g g", { ttlMs: 100_000 });
    await nodes.round(lock.restore(), "g g g");
    expect(nodes.latest[0]).toMatchObject({ ttlMs: 100_000 });
  });

  test.each([
    ["wins", "g g g", 0, true],
    ["fails", "g g f", 0, false],
    ["wins as the validity ends", "g g g", VALID_MS - 10, false],
  ])(
    "E2: forgets that a node has lacked the lock only if it wins in time: %s",
    async (_, votes, tookMs, isForgotten) => {
      const { lock, restore } = await held();
      await restore("m g g");
      await restore(votes, tookMs);
      expect(lock.presence.isOnAllNodes).toBe(isForgotten);
    },
  );

  test("is sent in the last ms of the validity", async () => {
    const { nodes, restore } = await held();
    nodes.clock.skip(VALID_MS - 11);
    expect((await restore("g g g")).tally?.won).toBe(true);
  });

  test.each<[string, (lease: Awaited<ReturnType<typeof held>>) => unknown]>([
    ["its validity has ended", ({ nodes }) => nodes.clock.skip(VALID_MS - 10)],
    ["it is released", ({ lock }) => lock.end("ended")],
    ["a quorum has lacked it", ({ restore }) => restore("m m g")],
  ])("isn't sent once %s", async (_, happen) => {
    const lease = await held();
    await happen(lease);
    const before = lease.nodes.requests.flat().length;
    expect([await lease.restore("g g g"), lease.nodes.requests.flat().length]).toEqual([{}, before]);
  });
});

test.each([
  [false, ["extend", "extend", undefined]],
  [true, ["extend", "extend", "extend"]],
])(
  "H1: if the first holder's node is in quarantine (%s), an adoption sends %j",
  async (isQuarantined, sent) => {
    const nodes = new ScriptedNodes();
    Object.assign(nodes.context.voters.nodes[0] ?? {}, { isQuarantined });
    nodes.holders = ["v", "v", "v"];
    const detached = { nodeKeys: ["k"], holder: "v", fence: 1, largestProposal: 1, sharedKeys: undefined };
    await nodes.round(adopt(nodes.context, detached, TTL_MS, 1), "g g g");
    expect(nodes.latest.map((request) => request?.op)).toEqual(sent);
  },
);

test("a round that fails to restore a lock keeps its votes for the error", async () => {
  const { lock, restore } = await held();
  expect((await restore("m m g")).tally).toBe(lock.failure);
});
