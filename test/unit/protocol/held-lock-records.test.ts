/** What a lock remembers of its votes. */
import { expect, test } from "vitest";

import { Grant, VotedLock } from "../../../src/protocol/held-lock.ts";
import { Tally } from "../../../src/protocol/tally.ts";
import { granted, REQUEST, setUp } from "../support/attempts.ts";
import { ScriptedNodes, TTL_MS } from "../support/scripted-nodes.ts";
import { testProtocol } from "../support/test-nodes.ts";

test("a lock has no validity without a quorum", () => {
  const { context } = new ScriptedNodes();
  const lock = new VotedLock(context, { nodeKeys: ["k"] }, "me#1", 1);
  expect(() => new Grant(lock, new Tally(context, 0, 0), TTL_MS, TTL_MS)).toThrow("without a quorum");
  expect(lock).toMatchObject({ validUntil: -Infinity, ttlMs: 0, waiting: 0 });
});

test.each([
  ["g g g", false],
  ["g g h", true],
])("the grant of %s keeps its votes for reports: %s", async (votes, isKept) => {
  const { grant } = await new ScriptedNodes().acquire(votes);
  grant.compact();
  expect(grant.tally !== undefined).toBe(isKept);
});

test("J6: a downgrade reaches the nodes with the next extension", async () => {
  const nodes = new ScriptedNodes();
  const { lock } = await nodes.acquire();
  lock.share();
  await nodes.round(lock.extend(TTL_MS), "g g g");
  expect(nodes.latest[0]).toMatchObject({ op: "extend", shared: ["k"] });
});

test("Q6: a release notes whether any node notified a waiter", async () => {
  const nodes = new ScriptedNodes();
  const { lock } = await nodes.acquire();
  lock.releaseEverywhere(true);
  await nodes.reply("g f -");
  expect(lock.hasNotifiedWaiter).toBe(false);
  await nodes.reply([undefined, undefined, { kind: "granted", nowUs: 0, woke: true }]);
  expect(lock.hasNotifiedWaiter).toBe(true);
});

test("R2: a release is repeated until even an unconfirmed extension has expired", async () => {
  const nodes = new ScriptedNodes();
  const { lock } = await nodes.acquire("g g g", { ttlMs: 100 });
  nodes.clock.skip(50);
  await nodes.round(lock.extend(500), "- - -");
  lock.releaseEverywhere(true);
  expect(nodes.releasesUntil).toBe(50 + 500 + 2);
});

test("one node of a fleet grants no lease", async () => {
  const { clock, nodes } = setUp(1);
  for (const node of nodes) Object.assign(node, { fleetSize: 3 });
  const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
  const lease = { isHeld: () => true, isOpenAt: () => true, onLateExtension: () => {} };
  expect(() => lock.attach(lease)).toThrow("part of a fleet");
});

test("K8: a release that is confirmed at the end of the validity is uncertain", async () => {
  const nodes = new ScriptedNodes();
  const { lock } = await nodes.acquire();
  nodes.clock.skip(lock.validUntil);
  expect(lock.report(0, true).outcome).toBe("uncertain");
});

test("nothing ends a lock under a valid lease, or releases a detached one", async () => {
  const nodes = new ScriptedNodes();
  const [leased, detached] = [await nodes.acquire(), await nodes.acquire()];
  leased.lease();
  detached.lock.end("detached");
  const bid = { op: "acquire", keys: ["k"], holder: "next", proposal: 1, tauUs: 0, ttlMs: 1 } as const;
  expect(() => leased.lock.exchangeFor(bid)).toThrow("under a valid lease");
  expect(() => leased.lock.releaseEverywhere(true)).toThrow("under a valid lease");
  expect(() => detached.lock.releaseEverywhere(true)).toThrow("released and detached");
});
