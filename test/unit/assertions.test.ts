/** Assertions stay on in production: a broken internal contract throws instead of producing an unsafe lock. */
import { expect, test } from "vitest";

import { assert } from "../../src/support/assert.ts";
import type { ClockSource } from "../../src/clock/system-clock.ts";
import { SystemClock } from "../../src/clock/system-clock.ts";
import { VirtualClock } from "../../lab/sim/virtual-clock.ts";
import type { LockNode, Request, Vote } from "../../src/node/lock-node.ts";
import { LockPresence } from "../../src/quorum/lock-presence.ts";
import { Quorum } from "../../src/quorum/polling.ts";
import { createShares } from "../../src/redis/requests/limit.ts";
import { Single } from "../../src/single/single.ts";
import { pollOf } from "./support/votes.ts";

const UNKNOWN = { roundTripMs: () => undefined };

const GRANT: Vote = { kind: "granted", nowUs: 0 };

/** The test decides when, and how often, each request gets a reply. */
function answeredNode(): { readonly node: LockNode; readonly answer: () => void } {
  let reply: ((vote: Vote) => void) | undefined;
  const ask = (_request: Request, heard: (vote: Vote) => void) => (reply = heard);
  const node = { name: "n", identity: "n", isHealthy: true, ask } as unknown as LockNode;
  return { node, answer: () => reply?.(GRANT) };
}

test("assert() throws its message only if the condition is false", () => {
  expect(() => assert(true, "unused")).not.toThrow();
  expect(() => assert(false, "a lock is two locks")).toThrow("bug: a lock is two locks");
});

test("throws if an attempt frees a concurrency slot that it never took", () => {
  const limit = createShares(new VirtualClock()).attemptLimit;
  limit.takeSlot();
  limit.freeSlot(0);
  expect(() => limit.freeSlot(0)).toThrow("bug:");
  expect(limit.hasRoom).toBe(true);
});

test.each([-1, 3])("throws on node index %i in a fleet of three", (index) => {
  const presence = new LockPresence(3);
  expect(() => presence.set(index, "holds")).toThrow("bug:");
  expect(() => presence.set(index, "absent")).toThrow("bug:");
  expect(() => presence.of(index)).toThrow("bug:");
  expect(() => presence.recordVote(index, GRANT)).toThrow("bug:");
  expect(presence.possible()).toEqual([]);
});

test.each([
  [0.5, 0],
  [1.1, -1],
  [Number.NaN, 0],
])("the clock rejects a rate of %d with a forward step of %d ms", (pace, lostMs) => {
  const source: ClockSource = {
    monotonicMs: () => 1_000,
    wallMs: () => 1_000,
    bootMs: () => undefined,
    alarm: () => ({ cancel: () => {}, hold: () => {} }),
    close: () => {},
  };
  const clock = new SystemClock(source);
  expect(() => clock.follow(pace, lostMs)).toThrow("bug:");
  expect([clock.pace, clock.now()]).toEqual([1, 1_000]);
});

test("throws if a quorum node replies twice, and counts its vote once", async () => {
  const { node, answer } = answeredNode();
  const other = answeredNode();
  const quorum = new Quorum([node, other.node, answeredNode().node], new VirtualClock(), UNKNOWN);
  const polled = pollOf(quorum);
  answer();
  expect(answer).toThrow("bug:");
  other.answer();
  expect((await polled).won).toBe(true);
});

test("throws if a single node replies twice to one request", async () => {
  const { node, answer } = answeredNode();
  const polled = pollOf(new Single(node, new VirtualClock()));
  answer();
  expect(answer).toThrow("bug:");
  expect((await polled).won).toBe(true);
});
