/** The guard holds even under a node that sends every request. */
import { describe, expect, test, vi } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import type { ServerInfo } from "../../../src/fleet/guard/node-status.ts";
import type { Authority, Confirmation } from "../../../src/redis/mandate/authority.ts";
import type { SafetyTerms } from "../../../src/node/configuration.ts";
import type { Request, Vote } from "../../../src/node/lock-node.ts";
import { markerText } from "../../../src/node/marker-text.ts";
import { READERS } from "../../../src/node/format/readers.ts";
import { settle } from "../support/attempts.ts";
import { admittedAs, infoOf, type Place, safetyOf, ScriptedNode } from "../support/guarded-nodes.ts";
import { markerOf } from "../support/markers.ts";

/** Declared, so that the server needs no mandate for its youth (P1). */
const DECLARED = markerOf("run:id", 0, { declared: "init" });
const SERVER = infoOf({ marker: DECLARED });

function nodeOf(more: Partial<SafetyTerms> = {}, place: Place = {}) {
  const clock = new VirtualClock(0);
  return { clock, node: new ScriptedNode(safetyOf(more), clock, place) };
}

test("N2, G7: a request names the incarnation only while the node may vote", () => {
  const { clock, node } = nodeOf();
  const isNamed = () => node.send().fields["marker"] === DECLARED.incarnation;
  expect(isNamed()).toBe(false);
  node.read(SERVER, { votesFrom: 10, votesUntil: 20 });
  const named = [9, 1, 10, 1].map((ms) => {
    clock.skip(ms);
    return isNamed();
  });
  expect(named).toEqual([false, true, true, false]);
  node.read(SERVER, { votesFrom: 99 });
  expect([isNamed(), isNamed()]).toEqual([false, false]);
  node.read(SERVER);
  expect(isNamed()).toBe(true);
  node.become({ kind: "unreachable", detail: "" });
  expect(isNamed()).toBe(false);
});

test("a demoted server counts as just admitted for as long as its session lasts", () => {
  const { node } = nodeOf();
  const exclude = () => {
    node.become({ kind: "excluded", detail: "a replica", server: SERVER });
    return node.wasJustAdmitted;
  };
  expect([node.wasJustAdmitted, exclude()]).toEqual([false, false]);
  node.read(SERVER);
  expect([exclude(), exclude()]).toEqual([true, true]);
  node.transport.session++;
  expect(exclude()).toBe(false);
});

test.each([
  [false, [], false],
  [true, [], true],
  [false, ["run_id"], true],
])(
  "G1: if the server refuses INFO (%s) or lacks %j, the script skips it: %s",
  (refusesInfo, lacks, skips) => {
    const { node } = nodeOf();
    node.refusesInfo = refusesInfo;
    expect(node.read({ ...SERVER, lacks }).send().fields["provenUntilUs"] !== "0").toBe(skips);
  },
);

test("G11: only a vote on a lock verifies the incarnation, and only for 100 ms", async () => {
  const { clock, node } = nodeOf({ restartGuard: "trust" });
  await node.read(SERVER).granting("release");
  for (const answer of [
    [1, "U"],
    [1, "E", "", "failed"],
    [1, "C"],
  ]) {
    const { fields, reply } = node.send();
    expect(fields["provenUntilUs"]).toBe("0");
    reply(answer);
  }
  clock.skip(99);
  expect(node.send().fields["provenUntilUs"]).toBe("100001");
  clock.skip(1);
  expect(node.send().fields["provenUntilUs"]).toBe("0");
});

test.each([
  [1, 2, ["granted", "granted", "granted"]],
  [1, 1, ["faulted", "granted", "granted"]],
  [0, 2, ["faulted", "faulted", "granted"]],
  ["OK", 2, ["faulted", "faulted", "granted"]],
])(
  "G10: checks grants and extensions against a WAIT reply of %j with %d of 2 replicas online",
  async (WAIT, online, kinds) => {
    const { node } = nodeOf({ waitReplicas: 1 });
    Object.assign(node.transport.replies, { WAIT, INFO: "slave0:state=online\n".repeat(online) });
    const votes = await node.read({ ...SERVER, replicas: 2 }).granting("acquire", "extend", "release");
    expect(votes.map(({ kind }) => kind)).toEqual(kinds);
    expect(node.calls).toEqual(WAIT === 1 ? [] : ["replicas fell short"]);
  },
);

describe("E4: an extension during a quarantine", () => {
  const marker = markerOf("run:id", 0);
  const REFUSAL: Vote = { kind: "refused", reason: "quarantined", untilUs: 9, nowUs: 0 };
  const BID = { keys: ["k"], holder: "o#1", proposal: 1, tauUs: 0, ttlMs: 1_000 };
  const PERIOD = { quarantineMs: 50_000, votesFrom: 50_000, extendsFrom: 2_000 };

  function quarantined(place: Place = {}) {
    const { clock, node } = nodeOf({}, place);
    node.read(infoOf({ marker }), PERIOD);
    const votes: Vote[] = [];
    const ask = (request: Request) => node.sendInQuarantine(request, REFUSAL, (vote) => votes.push(vote));
    const extend = (validUntil?: number) => ask({ ...BID, op: "extend", validUntil });
    const voteOn = async (reply: unknown) => {
      node.sent.reply(reply);
      await clock.advance(0);
      return votes[0];
    };
    return { clock, node, ask, extend, voteOn };
  }

  test("counts if the lock's validity outlasts every mandate for another primary", async () => {
    const { node, extend, voteOn } = quarantined();
    expect(extend(2_000)).toBe(true);
    expect(node.sent.fields).toMatchObject({ marker: marker.incarnation, votesFromUs: "0", silenceUs: "0" });
    expect(await voteOn(900)).toMatchObject({ kind: "granted", quarantine: REFUSAL });
  });

  test.each([1_999, -Infinity, undefined])("is not sent for a validity until %s", (validUntil) => {
    expect(quarantined().extend(validUntil)).toBe(false);
  });

  test.each([
    ["rival#1", 0, { holder: "rival#1" }],
    [READERS, 0, {}],
    [null, 1, { hasEvicted: true }],
  ])("E5: passes on that the key has %j, after %i evictions", async (holder, evictedKeys, facts) => {
    const { node, extend, voteOn } = quarantined();
    node.read(infoOf({ marker: { ...marker, evictedKeys } }), PERIOD);
    extend(2_000);
    expect(await voteOn([900, "X", "", [0, holder]])).toEqual({ ...REFUSAL, reply: "missing", ...facts });
  });

  test("is not sent before the admission", () => {
    const { node, extend } = quarantined();
    node.read(infoOf());
    expect(extend(2_000)).toBe(false);
  });

  test("lets a top-up through, but no acquire or hand-over", () => {
    const { node, ask } = quarantined();
    const bid = { ...BID, validUntil: Infinity };
    const requests = [
      { op: "acquire" },
      { op: "acquire", isTopUp: true },
      { op: "exchange", from: "o#0" },
    ] as const;
    expect(requests.map((request) => ask({ ...bid, ...request }))).toEqual([false, true, false]);
    expect(node.send("extend").fields["marker"]).toBe("");
  });

  test("leaves the lease its old validity if the node lacks the lock", async () => {
    const { extend, voteOn } = quarantined();
    extend(2_000);
    expect(await voteOn([900, "X", "", [0, null]])).toEqual({ ...REFUSAL, reply: "missing" });
  });

  test("doesn't count without a mandate", async () => {
    const authority: Authority = { kind: "sentinel", confirm: () => Promise.resolve({ fault: "moved" }) };
    const { extend, voteOn } = quarantined({ authority });
    extend(2_000);
    expect(await voteOn(900)).toMatchObject({
      kind: "faulted",
      detail: "granted, but without a mandate: moved",
    });
  });

  test.each([
    ["another primary may have had a later mandate", marker, { extendsFrom: 2_001 }],
    ["a new incarnation has begun", { ...marker, incarnation: "run:id:9" }, {}],
  ])("doesn't count if %s by its reply", async (_, later, period) => {
    const { node, extend, voteOn } = quarantined();
    extend(2_000);
    node.read(infoOf({ marker: later }), { ...PERIOD, ...period });
    expect(await voteOn(900)).toMatchObject({ kind: "faulted", sent: true });
  });

  test("G14: counts once a new INFO has confirmed an old one", async () => {
    const { clock, node, extend, voteOn } = quarantined();
    clock.skip(7_000);
    extend(9_000);
    node.onReread = () => node.read(infoOf({ marker, askedAt: 7_000 }), PERIOD);
    expect(await voteOn(900)).toMatchObject({ kind: "granted" });
  });
});

describe("what a node learns from a status or reply", () => {
  const MARKER = markerOf("run:id", 0, { ttlMs: 1_000 });

  test("N1: a request sent before admission carries no marker and can't win a vote", () => {
    const { keys, fields, mayVote } = nodeOf({ restartGuard: "trust" }).node.send();
    expect(keys).toContain("holdfast:node");
    expect(fields).toMatchObject({
      marker: "",
      floor: "0",
      votesFromUs: "0",
      silenceUs: "0",
      provenUntilUs: "0",
    });
    expect(mayVote).toBe(false);
  });

  test("an unreachable node keeps its last reading, and remembers that it was admitted", () => {
    const [node, server] = [new ScriptedNode(), infoOf({ marker: MARKER })];
    node.read(infoOf());
    expect(node.wasAdmitted).toBe(false);
    node.read(server);
    node.become({ kind: "unreachable", detail: "" });
    expect([node.server, node.wasAdmitted]).toEqual([server, true]);
  });

  test("a reply updates the node's clock estimate and the time of last contact (G6)", () => {
    const [clock, observed, seen] = [new VirtualClock(5), [] as number[][], [] as unknown[]];
    const node = new ScriptedNode(safetyOf(), clock, {
      nodeTime: { estimateUs: () => 0, nodeUs: () => 0, observe: (...all) => observed.push(all) },
    });
    const { reply } = node.send();
    clock.skip(2);
    expect(reply("nonsense")).toBe(false);
    expect(reply(900, (votes) => seen.push(...votes))).toBe(true);
    expect([observed, seen]).toEqual([[[0, 900, 5, 7]], [{ kind: "granted", nowUs: 900, tookMs: 2 }]]);
    node.watch.noteReading({ runId: "other", marker: undefined, askedAt: 8 });
    expect(node.watch.notBeforeUs(10_000, 8)).toBe(9_000);
  });

  test.each([
    ["release", 0, 7_000],
    ["release", 1, 0],
    ["acquire", 1, 7_000],
  ] as const)(
    "G6: a granted %s, %i sessions after the last reading, dates the former server at %i µs",
    (op, later, us) => {
      const clock = new VirtualClock(0);
      const node = new ScriptedNode(safetyOf(), clock).read(infoOf({ marker: MARKER }));
      node.watch.noteReading({ runId: "run", marker: MARKER, askedAt: 0 });
      node.watch.needsMandate = false;
      node.transport.session += later;
      clock.skip(7);
      node.send(op).reply(900);
      node.watch.noteReading({ runId: "other", marker: undefined, askedAt: 8 });
      expect(node.watch.notBeforeUs(8_000, 8)).toBe(us);
    },
  );

  test.each([
    ["the same incarnation raises the floor", {}, 1, "7"],
    ["another incarnation is ignored", { incarnation: "run:id:9" }, 1, "0"],
    ["an earlier connection is ignored", {}, 2, "0"],
  ])("a newer marker in a reply from %s", (_, more, session, floor) => {
    const node = new ScriptedNode();
    node.read(infoOf({ marker: MARKER }));
    const { reply } = node.send();
    node.transport.session = session;
    expect(reply([900, "G", markerText({ ...MARKER, floor: 7, ...more })])).toBe(true);
    expect(node.send().fields["floor"]).toBe(floor);
  });

  test.each([
    ["the same server", "run", 2, "faulted"],
    ["another server", "other", 2, "granted"],
    ["a server without a replica count", "run", undefined, "granted"],
  ])(
    "G10: a drop in the replica count blocks new locks only on the same server (earlier reading from %s)",
    async (_, runId, replicas, kind) => {
      const node = nodeOf({ waitReplicas: 1 }).node;
      Object.assign(node.transport.replies, { WAIT: 1, INFO: "slave0:state=online" });
      node.read(infoOf({ runId, replicas }));
      node.read(infoOf({ marker: MARKER, replicas: 1 }));
      const { reply, votes } = node.send();
      reply(900);
      expect(await settle(votes, new VirtualClock())).toMatchObject([{ kind }]);
    },
  );

  test("G10: a grant doesn't count if its WAIT fails", async () => {
    const { node } = nodeOf({ waitReplicas: 1 });
    node.transport.call = () => Promise.reject(new Error("reset"));
    expect(await node.read(SERVER).granting()).toMatchObject([{ kind: "faulted", detail: "ended" }]);
  });

  test("G10: a grant doesn't count if its session ends before its WAIT", async () => {
    const { node } = nodeOf({ waitReplicas: 1 });
    node.transport.server.replicas.wait = () => Promise.resolve(undefined);
    const faultOf = vi.spyOn(node.host, "faultOf");
    expect(await node.granting()).toMatchObject([{ kind: "faulted", detail: "ended" }]);
    expect(faultOf).toHaveBeenCalledExactlyOnceWith();
  });

  test("a grant that needs no mandate and no WAIT is delivered with its reply", async () => {
    const { reply, votes } = new ScriptedNode().send();
    reply(900);
    expect(await Promise.race([votes, Promise.resolve("later")])).toMatchObject([{ kind: "granted" }]);
  });

  test("G2: a node takes the database at its index", () => {
    expect(nodeOf({ databases: [3, 5] }, { index: 1 }).node.database).toBe(5);
  });

  test("G10: without waitReplicas, a grant needs no WAIT", async () => {
    const { reply, votes } = new ScriptedNode().send();
    reply(900);
    expect(await votes).toMatchObject([{ kind: "granted" }]);
  });

  test("requests for a cluster slot use that slot's marker key", () => {
    const ownKeys = { marker: "marker{1}", waiting: "waiting{1}" };
    expect(nodeOf({}, { ownKeys }).node.send().keys.slice(0, 2)).toEqual(["marker{1}", "waiting{1}"]);
    const lastKeys = (forgetAfterMs: number) =>
      nodeOf({}, { ownKeys, forgetAfterMs }).node.send().keys.slice(-4);
    expect(lastKeys(1_000)).toEqual([
      "marker{1}:{records}",
      "marker{1}:{version}",
      "marker{1}:{seal}",
      "marker{1}:{ledger}",
    ]);
    expect(lastKeys(Infinity)).toEqual([
      expect.not.stringContaining("records"),
      "marker{1}:{version}",
      "marker{1}:{seal}",
      "marker{1}:{ledger}",
    ]);
    const { node } = nodeOf({}, { ownKeys, forgetAfterMs: 1_000 });
    node.sessionWithoutList = node.transport.session;
    expect(node.send().keys[0]).toBe("marker{1}");
    expect(node.send().keys).not.toContain("marker{1}:{records}");
  });

  test("G1: infoInScripts: false applies from the first call", () => {
    const { fields } = nodeOf({ infoInScripts: false }).node.send();
    expect(fields["provenUntilUs"]).toBe(String(Number.MAX_SAFE_INTEGER));
  });
});

describe("G14: a grant for a request that was sent more than 6 s after the last INFO", () => {
  const marker = DECLARED;

  function sentAfter(ms: number) {
    const clock = new VirtualClock(0);
    const node = new ScriptedNode(safetyOf(), clock);
    node.read(infoOf({ marker }));
    clock.skip(ms);
    const heard = vi.spyOn(node.watch, "heard");
    const { reply, votes } = node.send();
    const voteAfter = async (...readings: (() => unknown)[]) => {
      node.onReread = () => readings.shift()?.();
      reply(900);
      return (await votes)[0];
    };
    const reads = (more: Partial<ServerInfo>) => () => node.read(infoOf({ marker, askedAt: ms, ...more }));
    return { node, heard, voteAfter, reads };
  }

  const UNCOUNTED = { kind: "faulted", reason: "not-admitted", sent: true };

  test("does not include one at 6 s", async () => {
    const { node, heard, voteAfter } = sentAfter(6_000);
    expect(await voteAfter()).toMatchObject({ kind: "granted" });
    expect([node.calls, heard.mock.calls.length]).toEqual([[], 1]);
  });

  test("is asked for together with a new INFO, and counts if that agrees", async () => {
    const { node, heard, voteAfter, reads } = sentAfter(6_001);
    expect(node.calls).toEqual(["reread"]);
    const readAgain = vi.fn<() => void>();
    expect(await voteAfter(reads({}), readAgain)).toMatchObject({ kind: "granted" });
    expect(heard).toHaveBeenCalledOnce();
    expect(readAgain).not.toHaveBeenCalled();
  });

  test("includes any after a quiet time", async () => {
    const { node } = nodeOf();
    node.read(SERVER).outdateReading();
    expect(await node.granting()).toMatchObject([UNCOUNTED]);
  });

  test("waits for a second INFO if the first was as old", async () => {
    const { voteAfter, reads } = sentAfter(6_001);
    expect(await voteAfter(reads({ askedAt: 0 }), reads({}))).toMatchObject({ kind: "granted" });
  });

  test.each([
    ["is old too", { askedAt: 0 }],
    ["finds no marker", { marker: undefined }],
    ["finds another incarnation", { marker: { ...marker, incarnation: "other" } }],
  ])("does not count if the new INFO %s", async (_, reading) => {
    const { heard, voteAfter, reads } = sentAfter(6_001);
    expect(await voteAfter(reads(reading))).toMatchObject(UNCOUNTED);
    expect(heard).not.toHaveBeenCalled();
  });

  test("does not count if the new INFO came from another session", async () => {
    const { node, voteAfter, reads } = sentAfter(6_001);
    node.transport.session++;
    expect(await voteAfter(reads({}))).toMatchObject(UNCOUNTED);
  });

  test("does not count if the node is in quarantine again", async () => {
    const { node, voteAfter, reads } = sentAfter(6_001);
    const quarantines = () => {
      reads({})();
      node.become(admittedAs(infoOf(), marker, { quarantineMs: 1, votesFrom: Infinity }));
    };
    expect(await voteAfter(quarantines)).toMatchObject(UNCOUNTED);
  });

  test.each([
    ["a replica", { replicas: 1 }, "faulted"],
    [
      "a new replication id, but no backlog",
      { replicationId: "new", marker: { ...marker, replicationId: "new" } },
      "faulted",
    ],
    ["no sign of a replica", {}, "granted"],
  ])("P1: without a mandate, if the new INFO shows %s", async (_, reading, kind) => {
    const clock = new VirtualClock(0);
    const authority: Authority = { kind: "address", confirm: () => Promise.resolve({ fault: "moved" }) };
    const node = new ScriptedNode(safetyOf(), clock, { authority });
    const known = { marker, replicationId: marker.replicationId };
    node.read(infoOf(known));
    clock.skip(7_000);
    const { reply, votes } = node.send();
    node.onReread = () => node.read(infoOf({ ...known, askedAt: 7_000, ...reading }));
    reply(900);
    expect(await votes).toMatchObject([{ kind }]);
  });

  test("does not include a release", async () => {
    const { clock, node } = nodeOf();
    node.read(SERVER);
    clock.skip(7_000);
    expect(await node.granting("release")).toMatchObject([{ kind: "granted" }]);
    expect(await node.granting("release", "extend")).toMatchObject([{ kind: "granted" }, UNCOUNTED]);
  });
});

describe("P1: a grant from a server that needs a mandate", () => {
  const marker = DECLARED;

  /** The address gives these answers in turn, and confirms the server afterwards. */
  function behindAddress(replicas: number, ...answers: Confirmation[]) {
    const asked: string[] = [];
    const confirm = (runId: string) => {
      asked.push(runId);
      return Promise.resolve(answers.shift() ?? { epoch: 0 });
    };
    const { clock, node } = nodeOf({}, { authority: { kind: "address", confirm } });
    node.read(infoOf({ marker, replicas }));
    const vote = async (answer: unknown = 900) => {
      const { reply, votes } = node.send();
      reply(answer);
      return (await votes)[0];
    };
    return { clock, node, asked, vote };
  }

  const uncounted = (why: string) => ({
    kind: "faulted",
    reason: "not-admitted",
    detail: `granted, but without a mandate: ${why}`,
    sent: true,
  });

  test("waits for a mandate, which covers later grants for 2 s", async () => {
    const { clock, node, asked, vote } = behindAddress(1);
    expect([node.needsMandate, node.mandateState()]).toEqual([true, "lapsed"]);
    expect(await vote()).toMatchObject({ kind: "granted" });
    clock.skip(2_000);
    expect([await vote(), node.mandateState(), asked]).toMatchObject([{ kind: "granted" }, "held", ["run"]]);
    clock.skip(1);
    expect(node.mandateState()).toBe("lapsed");
    expect([await vote(), asked]).toMatchObject([{ kind: "granted" }, ["run", "run"]]);
  });

  test("doesn't count if the address leads elsewhere", async () => {
    const { node, asked, vote } = behindAddress(1, { fault: "moved" });
    expect([await vote(), asked, node.mandateState()]).toMatchObject([uncounted("moved"), ["run"], "denied"]);
  });

  test.each(["address", "sentinel", "cluster"] as const)(
    "by %s, doesn't count if the mandate covered the request, but not the reply",
    async (kind) => {
      const answers: Confirmation[] = [{ epoch: 0 }];
      const confirm = () => Promise.resolve(answers.shift() ?? { fault: "moved" });
      const { clock, node } = nodeOf({}, { authority: { kind, confirm } });
      await node.read({ ...SERVER, replicas: 1 }).askAuthority();
      const { reply, votes } = node.send();
      clock.skip(2_001);
      reply(900);
      expect(await votes).toMatchObject([uncounted("moved")]);
    },
  );

  test("tells its host whether the authority has refused a mandate that the server needs", async () => {
    const moved = { fault: "moved" };
    const { node, asked } = behindAddress(1, moved);
    const isRefused = (asker = node) => asker.askAuthority().then(() => asker.isMandateRefused);
    expect([await isRefused(), await isRefused()]).toEqual([true, false]);
    expect(await isRefused(behindAddress(0, moved).node)).toBe(false);
    const asking = isRefused();
    node.become({ kind: "unreachable", detail: "" });
    expect([await asking, await isRefused(), asked.length]).toEqual([false, false, 3]);
    expect(node.changes).toBe(2);
  });

  test("P5: has the server read again if its mandate lacks a record", async () => {
    const { node } = behindAddress(0);
    await node.askAuthority();
    expect(node.calls).toEqual([]);
    await node.read(infoOf({ marker, wasReplica: true })).askAuthority();
    expect(node.calls).toEqual(["reread"]);
  });

  test("G6: a first reading that shows a replica is no use of the server", () => {
    const { node } = nodeOf();
    node.noteReading(infoOf({ replicas: 1 }));
    node.watch.noteReading({ runId: "run", marker: undefined, askedAt: 1_000 });
    node.watch.noteReading({ runId: "other", marker: undefined, askedAt: 2_000 });
    expect([node.watch.notBeforeUs(2_000_000, 2_000), node.watch.askedAt]).toEqual([0, 2_000]);
  });

  test("doesn't count under the mandate of a later session", async () => {
    const { node } = behindAddress(1);
    const { reply, votes } = node.send();
    node.transport.session++;
    reply(900);
    expect(await votes).toMatchObject([uncounted("the primary has changed")]);
  });

  test("asks again if the question in flight was too old to cover it", async () => {
    const { clock, node, asked, vote } = behindAddress(1);
    await node.mandate.renew("run");
    clock.skip(3_000);
    vi.spyOn(node.mandate, "renew").mockResolvedValueOnce(true);
    expect([await vote(), asked]).toMatchObject([{ kind: "granted" }, ["run", "run"]]);
  });

  test("a server that never had a replica needs none", async () => {
    const { node, asked, vote } = behindAddress(0);
    expect(await vote([900, "G", markerText(marker)])).toMatchObject({ kind: "granted" });
    expect([node.needsMandate, asked]).toEqual([false, []]);
  });

  test("a node needs none before its admission", () => {
    expect(new ScriptedNode().needsMandate).toBe(false);
  });

  test("an unreadable marker in a reply is no sign of a replica", async () => {
    const { asked, vote } = behindAddress(0);
    expect([await vote([900, "G", "nonsense"]), asked]).toMatchObject([{ kind: "granted" }, []]);
  });

  test("tells its host once when a reply makes an earlier refusal count", async () => {
    const { node, vote } = behindAddress(0, { fault: "moved" }, { fault: "moved" }, { fault: "moved" });
    await node.askAuthority();
    const changesAfter = async (replicationId: string) => {
      const before = node.changes;
      await vote([900, "G", markerText({ ...marker, replicationId })]);
      return node.changes - before;
    };
    expect([
      await changesAfter(marker.replicationId),
      await changesAfter("new"),
      await changesAfter("new"),
    ]).toEqual([0, 1, 0]);
  });

  test("a new replication id in a reply makes that grant and all later ones need one", async () => {
    const moved = { fault: "moved" };
    const { vote } = behindAddress(0, moved, moved);
    const reply = [900, "G", markerText({ ...marker, replicationId: "new" })];
    expect([await vote(reply), await vote()]).toMatchObject([uncounted("moved"), uncounted("moved")]);
  });

  test.each([
    ["address", 0, 3_000],
    ["sentinel", 0, 0],
    ["sentinel", 1_000, 1_000],
    ["sentinel", 2_500, 2_000],
    ["cluster", 0, 0],
    ["cluster", 1_000, 1_000],
    ["cluster", 2_500, 2_000],
  ] as const)(
    "G6: after a mandate (%s) at 2,000 ms, a server that last replied at %i ms was in use until %i ms",
    async (kind, repliedAt, usedUntil) => {
      const clock = new VirtualClock(0);
      const authority = { kind, confirm: () => Promise.resolve({ epoch: 0 }) };
      const node = new ScriptedNode(safetyOf(), clock, { authority }).read(infoOf({ marker }));
      node.watch.noteReading({ runId: "run", marker, askedAt: repliedAt });
      clock.skip(2_000);
      await node.askAuthority();
      node.watch.noteReading({ runId: "other", marker: undefined, askedAt: 3_000 });
      expect(node.watch.notBeforeUs(4_000_000, 3_000)).toBe((1_000 + usedUntil) * 1_000);
    },
  );

  test("G6: the server was last in use at its last mandate, not at its last reply", async () => {
    const { clock, node, vote } = behindAddress(1);
    clock.skip(1_000);
    await vote();
    clock.skip(1_000);
    await vote();
    node.watch.noteReading({ runId: "other", marker: undefined, askedAt: 3_000 });
    expect(node.watch.notBeforeUs(3_000_000, 3_000)).toBe(1_000_000);
  });
});

test("P1: the guard tells its renewals the time, and how long a mandate lasts", () => {
  const { clock, node } = nodeOf({ driftFactor: 0.25 });
  clock.skip(7);
  expect([node.now, node.mandateMs]).toEqual([7, 1_500]);
});
