/** Releases a node owes an answer to are asked again, when it makes sense, until they are done for good (rules C5, K5, R2). */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { PendingReleases, RETRIES_MAX } from "../../../src/fleet/schedule/pending-releases.ts";
import type { Faulted, ReleaseRequest, Vote } from "../../../src/node/lock-node.ts";

const START_US = 1_800_000_000_000_000;
const SILENT: Faulted = { kind: "faulted", reason: "timeout", detail: "no answer", sent: true };

/** A node that answers with what `says` says, and counts. */
function setUp(says: (asked: number, nowUs: number) => Vote) {
  const clock = new VirtualClock();
  const state = { asked: 0, firsts: 0 };
  const nowUs = () => START_US + 1_000 * clock.now();
  const ask = (_: ReleaseRequest, reply: (vote: Vote) => void) => {
    const vote = says(++state.asked, nowUs());
    queueMicrotask(() => reply(vote));
  };
  const pending = new PendingReleases(clock, { ask }, () => state.firsts++);
  /** Repeats them every 250 ms, as the schedule does. */
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 250) {
      await clock.advance(250);
      pending.collect(RETRIES_MAX);
    }
  };
  return { pass, state, pending };
}

function release(proposal: number): ReleaseRequest {
  return { op: "release", keys: ["k"], holder: "v", proposal, wakes: true };
}

test("retries an unanswered release until the node replies", async () => {
  const { pass, state, pending } = setUp((asked, nowUs) => (asked < 3 ? SILENT : { kind: "granted", nowUs }));
  const heard: string[] = [];
  pending.ensureReleased(release(START_US), 60_000, (vote) => heard.push(vote.kind));
  await pass(10_000);
  expect(state.asked).toBe(3);
  expect(heard).toEqual(["faulted"]);
  expect(pending.size).toBe(0);
});

test("retries a release one last time after the lock has expired, then gives up", async () => {
  const { pass, state, pending } = setUp(() => SILENT);
  pending.ensureReleased(release(START_US), 600, () => {});
  await pass(10_000);
  expect(state.asked).toBe(4);
  expect(pending.size).toBe(0);
});

test("reports only the first of the releases that it keeps", async () => {
  const { state, pending } = setUp(() => SILENT);
  for (const each of [0, 1, 2]) pending.ensureReleased(release(START_US + each), 60_000, () => {});
  await Promise.resolve();
  expect([pending.size, state.firsts]).toEqual([3, 1]);
});

test("retries a release until its tombstone is complete (R2)", async () => {
  const owed = (asked: number) => (asked < 4 ? { owesTombstone: true as const } : {});
  const { pass, state, pending } = setUp((asked, nowUs) => ({ kind: "granted", nowUs, ...owed(asked) }));
  pending.ensureReleased(release(START_US), 60_000, () => {});
  await pass(10_000);
  expect(state.asked).toBe(4);
  expect(pending.size).toBe(0);
});

test("retries a large backlog of releases in batches", async () => {
  const { pass, state, pending } = setUp((_, nowUs) => ({ kind: "granted", nowUs, owesTombstone: true }));
  for (let each = 0; each < 2_000; each++) pending.ensureReleased(release(START_US + each), 1_100, () => {});
  await pass(1_000);
  expect(state.asked - 2_000).toBeLessThanOrEqual(4 * 500);
  expect(state.asked - 2_000).toBeGreaterThanOrEqual(3 * 500);
  await pass(10_000);
  expect(pending.size).toBe(0);
});
