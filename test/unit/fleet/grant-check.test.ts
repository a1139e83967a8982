/** G19: which votes wait for an INFO, and which of them it takes back. */
import { expect, test, vi } from "vitest";

import type { ServerInfo } from "../../../src/fleet/guard/node-status.ts";
import type { SafetyTerms } from "../../../src/node/configuration.ts";
import { firstFloorOf } from "../../../src/node/marker-text.ts";
import { NEUTRAL_ADMISSION } from "../../../src/node/format/admission.ts";
import type { Vote } from "../../../src/node/lock-node.ts";
import { STATUS } from "../../../src/node/wire/opcodes.ts";
import { infoOf, safetyOf, ScriptedNode } from "../support/guarded-nodes.ts";
import { markerOf } from "../support/markers.ts";

const [A, B, C] = ["a", "b", "c"].map((digit) => digit.repeat(40)) as [string, string, string];
const MARKER = markerOf(`${A}:${B}`, 0, { declared: "init", replicationId: B, evictedKeys: 2 });
const EVICTS = { maxMemory: 1, maxMemoryPolicy: "volatile-lru" };
const SKIPS = { infoInScripts: false };

function nodeOf(server: Partial<ServerInfo>, terms: Partial<SafetyTerms>, shown: object = {}) {
  const node = new ScriptedNode(safetyOf(terms));
  const fields = { run_id: A, master_replid: B, evicted_keys: 2, ...shown };
  node.transport.replies["INFO"] = Object.entries(fields)
    .map((field) => field.join(":"))
    .join("\r\n");
  return node.read(infoOf({ runId: A, replicationId: B, evictedKeys: 2, marker: MARKER, ...server }));
}

/** Whether an acquire and an extension count. A release always does. */
test.each<[Partial<ServerInfo>, Partial<SafetyTerms>, object, boolean, boolean]>([
  [{}, {}, { evicted_keys: 3, run_id: C }, true, true],
  [EVICTS, {}, {}, true, true],
  [EVICTS, {}, { evicted_keys: 3 }, false, true],
  [EVICTS, {}, { evicted_keys: 0 }, false, true],
  [EVICTS, {}, { run_id: C }, false, true],
  [EVICTS, {}, { master_replid: C }, true, true],
  [{ hidesEviction: true }, {}, { evicted_keys: 3 }, false, true],
  [EVICTS, { allowEviction: true }, { evicted_keys: 3 }, true, true],
  [EVICTS, SKIPS, { evicted_keys: 3 }, false, true],
  [{}, SKIPS, { evicted_keys: 3 }, true, true],
  [{}, SKIPS, { run_id: C }, false, false],
  [{}, SKIPS, { master_replid: C }, false, false],
  [{ lacks: ["master_replid"] }, {}, { run_id: C }, false, false],
  [EVICTS, { ...SKIPS, restartGuard: "trust" }, { run_id: C, evicted_keys: 3 }, true, true],
])(
  "on a server with %j and the options %j, after an INFO with %j",
  async (server, terms, shown, ...counts) => {
    const node = nodeOf(server, terms, shown);
    const votes = await node.granting("acquire", "extend", "release");
    expect(votes.map(({ kind }) => kind === "granted")).toEqual([...counts, true]);
    expect(node.calls).toEqual(counts[0] ? [] : ["reread"]);
  },
);

test("the INFO is sent only after the script's reply", async () => {
  const node = nodeOf(EVICTS, {});
  const { reply, votes } = node.send();
  await Promise.resolve();
  node.transport.replies["INFO"] = "evicted_keys:3";
  reply(1);
  expect(await votes).toMatchObject([{ kind: "faulted", sent: true }]);
});

test("an INFO of another session confirms nothing, and neither does one that fails", async () => {
  const [moved, broken] = [nodeOf(EVICTS, {}), nodeOf(EVICTS, {})];
  broken.transport.call = () => Promise.reject(new Error("ended"));
  const votes = [moved.granting(), broken.granting()];
  moved.transport.session++;
  expect((await Promise.all(votes)).flat()).toMatchObject([
    { kind: "faulted", sent: true },
    { kind: "faulted", sent: true },
  ]);
});

test.each([
  [2, null, "refused"],
  [3, null, "faulted"],
  [3, "rival#1", "refused"],
])("with evicted_keys %i, an extension that finds the holder %j is %s", async (count, holder, kind) => {
  const { reply, votes } = nodeOf(EVICTS, {}, { evicted_keys: count }).send("extend");
  reply([1, STATUS.missing, "", [0, holder]]);
  expect(await votes).toMatchObject([{ kind }]);
});

test.each<[Partial<ServerInfo>, string]>([
  [{}, "1500"],
  [EVICTS, "1000"],
  [{ hidesEviction: true }, "1000"],
])("N10: on a server with %j, Redis keeps a lock for %s ms", (server, lockTtlMs) => {
  expect(nodeOf(server, { lingerMs: 500 }).send().fields["lockTtlMs"]).toBe(lockTtlMs);
});

test.each([
  [{ evicted_keys: 3 }, "evicted keys"],
  [{ run_id: C }, "has changed"],
])(
  "after an INFO with %j, the vote says why, and the next grant waits for a new reading",
  async (shown, why) => {
    const node = nodeOf(EVICTS, {}, shown);
    const read = vi.spyOn(node.transport, "read");
    expect(await node.granting()).toMatchObject([{ detail: expect.stringContaining(why) }]);
    expect([read.mock.calls.length, node.isReadingOldAt(0)]).toEqual([1, true]);
  },
);

test("a failed INFO is the vote's cause, and a node that wasn't admitted gets none", async () => {
  const [broken, unadmitted] = [nodeOf(EVICTS, {}), nodeOf({ ...EVICTS, marker: undefined }, {})];
  broken.transport.call = () => Promise.reject(new Error("ended"));
  expect(await broken.granting()).toMatchObject([{ detail: expect.stringContaining("ended") }]);
  expect([await unadmitted.granting(), broken.calls]).toMatchObject([[{ kind: "faulted" }], []]);
});

test("G1: only an ADMIT that skips INFO carries all of this client's facts", () => {
  const request = { ...NEUTRAL_ADMISSION, incarnation: `${A}:${B}` };
  const facts = (terms: Partial<SafetyTerms>): unknown =>
    JSON.parse(nodeOf({}, terms).admitCall(request).name)[2];
  expect([facts({}), facts(SKIPS)]).toEqual([{ isAll: false }, { isAll: true, evictedKeys: 2 }]);
});

test("E6: a server that the Sentinels have named again begins a term one lead after that", () => {
  const node = nodeOf({}, { leadMs: 7 });
  vi.spyOn(node.mandate, "namedAgainUs").mockReturnValue(5_000_000);
  expect([node.firstFloor, node.fleetSize]).toEqual([5_007_000, 1]);
});

test("A2: the first floor is one lead after the admission, however far the floor has risen since", () => {
  expect(firstFloorOf({ ...MARKER, incarnation: `${A}:${B}:5000000`, floor: 9e9 }, 7)).toBe(5_007_000);
});

function checkInSlot(node: ScriptedNode, evictedKeys: number | undefined): Promise<readonly Vote[]> {
  const acquire = node.encode({
    op: "acquire",
    keys: ["k"],
    holder: "v",
    proposal: 1,
    tauUs: 0,
    ttlMs: 1_000,
  });
  const marker = evictedKeys === undefined ? undefined : { ...MARKER, evictedKeys };
  return new Promise((answer) =>
    node.checksOfSlot([acquire], false)([{ kind: "granted", nowUs: 1 }], marker, answer),
  );
}

test.each([
  [3, "granted"],
  [1, "faulted"],
  [undefined, "faulted"],
])("D4: with 3 evicted keys, a grant under a slot's marker that has %s is %s", async (evictedKeys, kind) => {
  expect(await checkInSlot(nodeOf(EVICTS, {}, { evicted_keys: 3 }), evictedKeys)).toMatchObject([{ kind }]);
});

test("D4, G14: a slot's grant counts once a new INFO has confirmed its primary", async () => {
  const node = nodeOf({}, {});
  node.outdateReading();
  node.onReread = () => node.noteReading(infoOf({ runId: A, replicationId: B, marker: MARKER }));
  expect(await checkInSlot(node, 2)).toMatchObject([{ kind: "granted" }]);
  expect(node.calls).toContain("reread");
});

test("D4: a call in an unknown slot names the present process, and the usual quarantine after a failover", () => {
  const node = nodeOf({}, { quarantineTtlMs: 500 });
  expect(node.anySlotHead).toEqual(node.headFor(A, 500 + 2_000));
  node.read(infoOf({ runId: C }));
  expect(node.anySlotHead).toEqual(node.headFor(C, 500 + 2_000));
});
