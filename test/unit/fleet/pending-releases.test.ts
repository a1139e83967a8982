/** Releases a node owes an answer to are asked again, when it makes sense, until they are done for good (rules C5, K5, R2). */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../src/clock/virtual-clock.ts";
import { PendingReleases } from "../../../src/fleet/pending-releases.ts";
import type { Faulted, ReleaseRequest, Vote } from "../../../src/node/lock-node.ts";

const START_US = 1_800_000_000_000_000;
const SILENT: Faulted = { kind: "faulted", reason: "timeout", detail: "no answer", sent: true };

/** A node that answers with what `says` says, and counts. */
function setUp(says: (asked: number, nowUs: number) => Vote) {
  const clock = new VirtualClock();
  const state = { asked: 0, isReachable: true };
  const nowUs = () => START_US + 1_000 * clock.now();
  const ask = (_: ReleaseRequest, reply: (vote: Vote) => void) => {
    const vote = says(++state.asked, nowUs());
    queueMicrotask(() => reply(vote));
  };
  const pending = new PendingReleases(clock, ask, () => state.isReachable);
  return { clock, state, pending };
}

function release(proposal: number): ReleaseRequest {
  return { op: "release", keys: ["k"], holder: "v", proposal, wakes: true };
}

test("retries an unanswered release until the node replies", async () => {
  const { clock, state, pending } = setUp((asked, nowUs) =>
    asked < 3 ? SILENT : { kind: "granted", nowUs },
  );
  const heard: string[] = [];
  pending.ensureReleased(release(START_US), 60_000, (vote) => heard.push(vote.kind));
  await clock.advance(10_000);
  expect(state.asked).toBe(3);
  expect(heard).toEqual(["faulted"]);
  expect([pending.size, clock.pending]).toEqual([0, 0]);
});

test("retries a release one last time after the lock has expired, then gives up", async () => {
  const { clock, state, pending } = setUp(() => SILENT);
  pending.ensureReleased(release(START_US), 600, () => {});
  await clock.advance(10_000);
  expect(state.asked).toBe(4);
  expect([pending.size, clock.pending]).toEqual([0, 0]);
});

test("pauses release retries while disconnected, and resumes on reconnect", async () => {
  const { clock, state, pending } = setUp((asked, nowUs) =>
    asked < 2 ? SILENT : { kind: "granted", nowUs },
  );
  state.isReachable = false;
  pending.ensureReleased(release(START_US), 60_000, () => {});
  await clock.advance(10_000);
  expect(state.asked).toBe(1);
  state.isReachable = true;
  pending.collect();
  await clock.advance(0);
  expect([state.asked, pending.size]).toEqual([2, 0]);
});

test("retries a release until its tombstone is complete (R2)", async () => {
  const owed = (asked: number) => (asked < 4 ? { owesTombstone: true as const } : {});
  const { clock, state, pending } = setUp((asked, nowUs) => ({ kind: "granted", nowUs, ...owed(asked) }));
  pending.ensureReleased(release(START_US), 60_000, () => {});
  await clock.advance(10_000);
  expect(state.asked).toBe(4);
  expect([pending.size, clock.pending]).toEqual([0, 0]);
});

test("retries a large backlog of releases in batches", async () => {
  const { clock, state, pending } = setUp((_, nowUs) => ({ kind: "granted", nowUs, owesTombstone: true }));
  for (let each = 0; each < 2_000; each++) pending.ensureReleased(release(START_US + each), 1_100, () => {});
  await clock.advance(1_000);
  expect(state.asked - 2_000).toBeLessThanOrEqual(4 * 500);
  expect(state.asked - 2_000).toBeGreaterThanOrEqual(3 * 500);
  await clock.advance(10_000);
  expect([pending.size, clock.pending]).toEqual([0, 0]);
});
