/** What a node learns from a status and from a reply. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../src/clock/virtual-clock.ts";
import { markerText } from "../../../src/node/marker-text.ts";
import { settle } from "../support/attempts.ts";
import { infoOf, ScriptedNode } from "../support/guarded-nodes.ts";
import { markerOf } from "../support/markers.ts";

const MARKER = markerOf("run:id", 0, { ttlMs: 1_000 });

test("N1: a call before the admission claims nothing", () => {
  const { keys, fields, mayVote } = new ScriptedNode({ restartGuard: "trust" }).send();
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

test("a reply tells the node's time, and that this server was heard (G6)", () => {
  const [clock, observed, seen] = [new VirtualClock(5), [] as number[][], [] as unknown[]];
  const node = new ScriptedNode(
    { nodeTime: { estimateUs: () => 0, observe: (...all) => observed.push(all) } },
    clock,
  );
  const { reply } = node.send();
  clock.skip(2);
  expect(reply("nonsense")).toBe(false);
  expect(reply(900, (votes) => seen.push(...votes))).toBe(true);
  expect([observed, seen]).toEqual([[[0, 900, 5, 7]], [{ kind: "granted", nowUs: 900, tookMs: 2 }]]);
  node.watch.meet({ runId: "other", marker: undefined, askedAt: 8 });
  expect(node.watch.notBeforeUs(10_000, 8)).toBe(9_000);
});

test.each([
  ["its own incarnation", {}, 1, "7"],
  ["another incarnation", { incarnation: "run:id:9" }, 1, "0"],
  ["an earlier session", {}, 2, "0"],
])("a newer marker in a reply of %s", (_, more, session, floor) => {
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
  ["a server that did not report them", "run", undefined, "granted"],
])("G10: the replicas of %s", async (_, runId, replicas, kind) => {
  const node = new ScriptedNode({ waitReplicas: 1 });
  Object.assign(node.transport.replies, { WAIT: 1, INFO: "slave0:state=online" });
  node.read(infoOf({ runId, replicas }));
  node.read(infoOf({ marker: MARKER, replicas: 1 }));
  const { reply, votes } = node.send();
  reply(900);
  expect(await settle(votes, new VirtualClock())).toMatchObject([{ kind }]);
});

test("G10: without waitReplicas, a grant needs no WAIT", async () => {
  const { reply, votes } = new ScriptedNode().send();
  reply(900);
  expect(await votes).toMatchObject([{ kind: "granted" }]);
});

test("a slot of a cluster names its own marker", () => {
  const ownKeys = { marker: "marker{1}", waiting: "waiting{1}", spent: "spent{1}" };
  expect(new ScriptedNode({ ownKeys }).send().keys.slice(0, 2)).toEqual(["marker{1}", "waiting{1}"]);
});

test("G1: infoInScripts: false applies from the first call", () => {
  const { fields } = new ScriptedNode({ infoInScripts: false }).send();
  expect(fields["provenUntilUs"]).toBe(String(Number.MAX_SAFE_INTEGER));
});
