/** The rounds of a lock that outlasts its validity (K13), is reclaimed (E5) or is in doubt (E6). Votes: support/votes.ts. */
import { describe, expect, test } from "vitest";

import { adopt } from "../../../src/quorum/adopt.ts";
import { ScriptedNodes, TTL_MS, VALID_MS } from "../support/scripted-nodes.ts";

const LONG_MS = 50_000;
/** The scripted client's first proposal. */
const FENCE = 101;

async function held(votes = "g g g", rules = {}) {
  const nodes = new ScriptedNodes({ horizonMs: TTL_MS, ...rules });
  nodes.setFloors(0, 0, 0);
  const { lock } = await nodes.acquire(votes, { ttlMs: LONG_MS });
  await nodes.clock.advance(10);
  const confirm = async (replies: string, tookMs = 0) =>
    (await nodes.round(lock.extend(0), replies, tookMs)).kind;
  return { nodes, lock, confirm, sent: () => nodes.latest.map((request) => request?.op).join(" ") };
}

describe("K13", () => {
  test("an acquire gives one horizon of validity", async () => {
    const { lock } = await held();
    expect([lock.validUntil, lock.endsAt]).toEqual([VALID_MS, LONG_MS - 2]);
  });

  test("a confirmation moves the validity, and neither the end nor the ttl", async () => {
    const { nodes, lock, confirm } = await held();
    expect(await confirm("g g g")).toBe("renewed");
    expect(nodes.latest[0]).toMatchObject({ op: "extend", ttlMs: LONG_MS - 10 + 1 });
    expect(lock).toMatchObject({ confirmedAt: 10, validUntil: 10 + VALID_MS });
    expect(lock).toMatchObject({ extendedAt: 0, endsAt: LONG_MS - 2, ttlMs: LONG_MS });
  });

  test("the last confirmation reaches the end, and no round follows that", async () => {
    const { nodes, lock, confirm } = await held();
    nodes.clock.skip(LONG_MS - 100);
    await confirm("g g g");
    expect(lock.validUntil).toBe(LONG_MS - 2);
    nodes.clock.skip(88);
    expect(await lock.extend(0)).toEqual({ kind: "lost", cause: "expired" });
  });

  test("a round waits for a busy node no longer than a horizon", async () => {
    const { nodes, confirm } = await held();
    await confirm("g g g");
    expect(nodes.polls.at(-1)).toMatchObject({ longestMs: TTL_MS });
  });
});

describe("E5: a node that lacks the lock in its quarantine", () => {
  test("gets the smallest proposal of its incarnation, and counts from the round after", async () => {
    const { nodes, lock, confirm, sent } = await held();
    nodes.setFloors(500, 600, 0);
    expect([await confirm("M M G"), await confirm("G G G"), sent()]).toEqual([
      "unknown",
      "unknown",
      "acquire acquire extend",
    ]);
    expect(nodes.latest).toMatchObject([
      { proposal: 501, isTopUp: true, validUntil: VALID_MS },
      { proposal: 601 },
      {},
    ]);
    expect([await confirm("G G G"), lock.largestProposal]).toEqual(["renewed", 601]);
  });

  test("counts only once its clock has reached that proposal (K4)", async () => {
    const { nodes, confirm } = await held();
    nodes.setFloors(Number.MAX_SAFE_INTEGER - 1, 0, 0);
    for (const votes of ["M G G", "G G G"]) await confirm(votes);
    expect(await confirm("G G G")).toBe("unknown");
  });

  test("gets none while it isn't admitted", async () => {
    const { nodes, confirm, sent } = await held();
    await confirm("M G G");
    nodes.setFloors(undefined, 0, 0);
    await confirm("f G G");
    expect(sent()).toBe("extend extend extend");
  });

  test.each([
    ["S H G", "lost"],
    ["s h G", "lost"],
    ["S G m", "lost"],
    ["S C G", "unknown"],
    ["G G m", "unknown"],
  ])("has lacked the lock if it refuses that: after %s the lease is %s (E2)", async (votes, kind) => {
    const { confirm } = await held();
    await confirm("M M G");
    expect(await confirm(votes)).toBe(kind);
  });

  test.each([
    [["M M G"], true],
    [["M m G"], true],
    [["M G G", "G M G"], true],
    [["M G G"], false],
    [["M g g", "G g g", "g M g"], false],
  ])("with redlockClients, after %j another library may have had a quorum: %s", async (rounds, isExposed) => {
    const { lock, confirm } = await held("g g g", { redlockClients: true });
    for (const votes of rounds) await confirm(votes);
    expect(lock.isExposed).toBe(isExposed);
    await confirm("g g g");
    expect([await confirm("g g g"), lock.isRestored]).toEqual([isExposed ? "unknown" : "renewed", true]);
  });
});

describe("E6: a round in doubt", () => {
  async function inDoubt(votes?: string) {
    const lease = await held(votes);
    lease.nodes.clock.skip(VALID_MS - 10);
    return lease;
  }

  test.each([
    ["g g g", [0, 0, 0], "renewed"],
    ["g g f", [FENCE - 1, FENCE - 1, FENCE], "renewed"],
    ["g g f", [0, FENCE, 0], "unknown"],
    ["g g f", [0, undefined, 0], "unknown"],
    ["G G g", [0, 0, 0], "unknown"],
  ])("with the votes %s and the first floors %j is %s", async (votes, floors, kind) => {
    const { nodes, confirm } = await inDoubt();
    nodes.setFloors(...floors);
    expect(await confirm(votes)).toBe(kind);
  });

  test("counts once a late vote has completed the quorum that vouches", async () => {
    const { nodes, lock, confirm } = await inDoubt();
    nodes.setFloors(FENCE, 0, 0);
    await confirm("g g -");
    await nodes.reply("- - g");
    expect(lock.validUntil).toBe(2 * VALID_MS);
  });

  test("is one whose replies come after the validity, too", async () => {
    const { nodes, confirm } = await held();
    nodes.setFloors(FENCE, FENCE, FENCE);
    expect(await confirm("g g g", VALID_MS - 10)).toBe("unknown");
  });

  test("stays one if an earlier round's late votes continue the validity meanwhile", async () => {
    const { nodes, lock, confirm } = await held();
    await confirm("- - -");
    nodes.clock.skip(VALID_MS - 10);
    const second = lock.extend(0);
    await nodes.reply("g g g", "oldest");
    expect([(await nodes.round(second, "G G G")).kind, lock.validUntil]).toEqual(["unknown", 10 + VALID_MS]);
  });

  test("that is read after its own validity moves the end, but leaves the lease in doubt (K8)", async () => {
    const { nodes, lock } = await held();
    const { kind } = await nodes.round(lock.extend(LONG_MS), "g g g", VALID_MS);
    expect([kind, lock.endsAt]).toEqual(["unknown", 10 + LONG_MS - 2]);
  });

  test("counts the incarnations that have granted a round under the valid lease, and no later one", async () => {
    const { nodes, confirm } = await held();
    nodes.setFloors(500, 500, 600);
    await confirm("g g f");
    nodes.clock.skip(VALID_MS);
    expect([await confirm("f g g"), await confirm("g g f")]).toEqual(["unknown", "renewed"]);
  });

  test("sends no top-up, but a reclaim, which never counts", async () => {
    const { nodes, lock, confirm, sent } = await inDoubt("g g h");
    await confirm("M f f");
    expect([await confirm("G f f"), sent()]).toEqual(["unknown", "acquire extend extend"]);
    expect(nodes.latest[0]).toMatchObject({ validUntil: lock.endsAt });
    expect(await confirm("g g f")).toBe("unknown");
  });

  test.each([
    ["g g -", "unknown"],
    ["g - g", "renewed"],
  ])(
    "counts a top-up only if a round has counted after its grant: after %s it is %s",
    async (votes, kind) => {
      const { nodes, confirm } = await held("g g h");
      await confirm(votes);
      if (kind === "renewed") await confirm("g g -");
      else await nodes.reply("- - g");
      nodes.clock.skip(VALID_MS);
      expect(await confirm("g f g")).toBe(kind);
    },
  );
});

describe("H1, E6: an adoption", () => {
  async function adopted(floors: (number | undefined)[], horizonMs: number, later = floors) {
    const nodes = new ScriptedNodes({ horizonMs });
    nodes.setFloors(...floors);
    nodes.holders = ["v", "v", "v"];
    const detached = { nodeKeys: ["k"], holder: "v", fence: 7, largestProposal: 7, sharedKeys: undefined };
    const adoption = adopt(nodes.context, detached, LONG_MS, 1);
    await nodes.clock.advance(0);
    nodes.setFloors(...later);
    return nodes.round(adoption, "g g g");
  }

  test.each([
    [[6, 6, 6], TTL_MS, "granted"],
    [[7, 6, 6], TTL_MS, "granted"],
    [[7, 7, 6], TTL_MS, "lost"],
    [[7, 7, 7], Infinity, "granted"],
  ])("on nodes with the first floors %j and a horizon of %d ms is %s", async (floors, horizonMs, kind) => {
    expect((await adopted(floors, horizonMs)).kind).toBe(kind);
  });

  test("doesn't count a node that has lost its data since it was read", async () => {
    expect((await adopted([6, 6, 6], TTL_MS, [7, 6, 6])).kind).toBe("unknown");
  });

  test("gives one horizon of validity", async () => {
    expect(await adopted([6, 6, 6], TTL_MS)).toMatchObject({
      lock: { validUntil: VALID_MS, endsAt: LONG_MS - 2 },
    });
  });
});

describe("the proven fence is just above the first floors of the nodes that have counted", () => {
  test("after a round, for which a node without a floor adds nothing", async () => {
    const { nodes, lock, confirm } = await held();
    nodes.setFloors(undefined, undefined, undefined);
    await confirm("g g g");
    expect(lock.provenFence).toBe(FENCE);
    nodes.setFloors(500, 400, undefined);
    await confirm("g g g");
    expect(lock.provenFence).toBe(501);
  });

  test("after the adoption of another library's lock, which has no fence (H1)", async () => {
    const nodes = new ScriptedNodes({ horizonMs: TTL_MS });
    nodes.setFloors(500, 500, 500);
    nodes.holders = ["v", "v", "v"];
    const detached = { nodeKeys: ["k"], holder: "v", fence: 0, largestProposal: 0, sharedKeys: undefined };
    const adoption = await nodes.round(adopt(nodes.context, detached, LONG_MS, 1), "g g g");
    expect(adoption).toMatchObject({ kind: "granted", lock: { provenFence: 501 } });
  });
});

test("K4: a reclaim counts from the time of its own proposal", async () => {
  const { nodes, lock, confirm } = await held();
  nodes.setFloors(500, 0, 0);
  for (const votes of ["M G G", "G G G"]) await confirm(votes);
  expect(lock.presence.countsFromUs()?.[0]).toBe(501);
});

test("E2: a node that names a rival in its quarantine has lacked the lock, and gets it back only as a top-up", async () => {
  const { lock, confirm } = await held();
  expect([await confirm("O g g"), lock.presence.of(0)]).toEqual(["renewed", "ended"]);
  const other = await held();
  expect(await other.confirm("O O g")).toBe("lost");
});

test("E5: a read that misses the lock on nodes in quarantine proves nothing, and goes on", async () => {
  const { nodes, lock } = await held();
  for (const node of nodes.context.voters.nodes) Object.assign(node, { isQuarantined: true });
  const findings = [];
  for (const holders of [
    ["", "", lock.holder],
    ["", lock.holder, lock.holder],
  ]) {
    nodes.holders = holders;
    findings.push(await lock.verify());
  }
  expect(findings).toEqual(["unknown", "held"]);
});

describe("a lock refuses", () => {
  const granted = () => new ScriptedNodes({ horizonMs: TTL_MS }).acquire();

  test("to drop its limits under a valid lease, and a lease after that (O1)", async () => {
    const [leased, free] = [await granted(), await granted()];
    leased.lease();
    expect(() => leased.lock.outliveLease()).toThrow("no marker records");
    free.lock.outliveLease();
    expect(() => free.lease()).toThrow("no marker records");
  });

  test("a lease that would outlast the quarantine (K13)", async () => {
    const { lock, lease } = await granted();
    lock.validUntil = TTL_MS + 1;
    expect(() => lease()).toThrow("outlast the quarantine");
  });

  test("a thread's times while it has rounds of its own, and a second thread (H2)", async () => {
    const { lock } = await granted();
    expect(() => lock.followKeeper(lock)).toThrow("own rounds");
    lock.entrust();
    expect(() => lock.entrust()).toThrow("two owners");
  });
});

test("K4: a lone node's reclaim counts whatever its clock shows", async () => {
  const { nodes, lock, confirm } = await held();
  nodes.setFloors(500, 0, 0);
  await confirm("M G G");
  (nodes.context.voters.nodes as unknown[]).length = 1;
  await confirm("G");
  expect([nodes.latest[0], lock.presence.countsFromUs()?.[0]]).toMatchObject([{ proposal: 501 }, 0]);
});

test("E2: a node that has named a rival has lacked the lock, even if it takes it back", async () => {
  const { lock, confirm } = await held();
  await confirm("O f f");
  lock.presence.set(0, "holds");
  await confirm("t m t");
  expect(lock.isGone).toBe(true);
});
