/** One round on nodes whose replies the test controls. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import type { LockNode, Request, Vote } from "../../../src/node/lock-node.ts";
import { Quorum } from "../../../src/quorum/polling.ts";
import { pollOf } from "../support/votes.ts";

/** No round trip is known. */
const UNKNOWN = { roundTripMs: () => undefined };

/** Nodes whose server and replies the test controls. */
function nodes(...servers: string[]): {
  list: LockNode[];
  leads: string[];
  answer: (index: number, vote?: Vote) => void;
} {
  const leads = [...servers];
  const waiting: (((vote: Vote) => void) | undefined)[] = [];
  const list = servers.map(
    (name, index) =>
      ({
        name,
        isHealthy: true,
        get identity() {
          return leads[index];
        },
        ask: (_request: Request, reply: (vote: Vote) => void) => (waiting[index] = reply),
      }) as unknown as LockNode,
  );
  const answer = (index: number, vote: Vote = { kind: "granted", nowUs: 0 }) => waiting[index]?.(vote);
  return { list, leads, answer };
}

test("G2: a server reached under a second name during a round gets no second vote", async () => {
  const { list, leads, answer } = nodes("a", "b", "c");
  const quorum = new Quorum(list, new VirtualClock(), UNKNOWN);
  const polled = pollOf(quorum, { breaksTie: true });
  leads[1] = "a"; // while the vote of "a" is under way
  answer(0);
  answer(1);
  let isSettled = false;
  void polled.then(() => (isSettled = true));
  await new VirtualClock().advance(0);
  expect(isSettled).toBe(false);
  answer(2);
  const ballot = await polled;
  expect(ballot.won).toBe(true);
  expect(ballot.votes[1]).toMatchObject({ reason: "excluded", sent: false });
});

test("G2: a second name of the tiebreak server is excluded only once, even if all nodes are asked twice", async () => {
  const { list, leads, answer } = nodes("a", "b", "c");
  const clock = new VirtualClock();
  const quorum = new Quorum(list, clock, { roundTripMs: () => 1 });
  quorum.stragglers.quorumTookMs = 1;
  quorum.stragglers.late.add(1).add(2); // Only the first node is asked for the tiebreak.
  let ballot: { readonly won: boolean } | undefined;
  void pollOf(quorum, { breaksTie: true }).then((tally) => (ballot = tally));
  leads[1] = "a";
  await clock.advance(10); // The tiebreak node is late: all are asked. Its grant then asks all again.
  answer(0);
  await clock.advance(0);
  expect(ballot).toBeUndefined();
  answer(2);
  await clock.advance(0);
  expect(ballot?.won).toBe(true);
});

test.each([
  ["an attempt gives up early on a silent node, since a retry may win without it", true],
  ["an extension waits for a silent node until the timeout", false],
])("C3: %s", async (_, isAttempt) => {
  const { list, answer } = nodes("a", "b", "c");
  const clock = new VirtualClock();
  let isSettled = false;
  void pollOf(new Quorum(list, clock, { roundTripMs: () => 1 }), { isAttempt }).then(
    () => (isSettled = true),
  );
  answer(0);
  answer(1, { kind: "refused", reason: "stale", fence: 1, nowUs: 0 });
  await clock.advance(50);
  expect(isSettled).toBe(isAttempt);
  await clock.advance(60);
  expect(isSettled).toBe(true);
});

test.each([
  ["a lost attempt listens for a vote that could show a holder", true, "bob#2", false],
  ["it doesn't once a quorum names one", true, "ann#1", true],
  ["a lost extension never does", false, "bob#2", true],
])("C10: %s", async (_, isAttempt, second, endsAtOnce) => {
  const { list, answer } = nodes("a", "b", "c");
  const clock = new VirtualClock();
  let isSettled = false;
  void pollOf(new Quorum(list, clock, { roundTripMs: () => 1 }), { isAttempt }).then(
    () => (isSettled = true),
  );
  for (const [index, holder] of ["ann#1", second].entries())
    answer(index, { kind: "refused", reason: "held", key: 0, holder, remainingMs: 9, fence: 1, nowUs: 0 });
  await clock.advance(0);
  expect(isSettled).toBe(endsAtOnce);
  await clock.advance(5); // Three round trips.
  expect(isSettled).toBe(true);
});

test.each<[string, Vote, boolean]>([
  ["skips a node that can't vote", { kind: "refused", reason: "quarantined", untilUs: 1, nowUs: 0 }, true],
  ["stops at a node that refuses the key", { kind: "refused", reason: "stale", fence: 1, nowUs: 0 }, false],
])("C7: a tiebreak %s", async (_, vote, won) => {
  const { list, answer } = nodes("a", "b", "c");
  const quorum = new Quorum(list, new VirtualClock(), UNKNOWN);
  const polled = pollOf(quorum, { breaksTie: true });
  answer(0, vote);
  answer(1);
  answer(2);
  expect((await polled).won).toBe(won);
});

const WINDOW_US = 100_000;

test.each<[string, number[], boolean]>([
  ["two grants win if their clocks agree", [0, WINDOW_US], true],
  ["two grants don't win if their clocks disagree", [0, WINDOW_US + 1], false],
  ["a third grant wins if its clock agrees with one of the first two", [0, 2 * WINDOW_US, WINDOW_US], true],
  ["three grants don't win if no two clocks agree", [0, 2 * WINDOW_US, 4 * WINDOW_US], false],
])("C4: %s", async (_, times, won) => {
  const { list, answer } = nodes("a", "b", "c");
  const clock = new VirtualClock();
  const quorum = new Quorum(list, clock, UNKNOWN);
  const polled = pollOf(quorum, {}, WINDOW_US / 1_000);
  times.forEach((nowUs, index) => answer(index, { kind: "granted", nowUs }));
  await clock.advance(101);
  expect((await polled).won).toBe(won);
});

test("G2: a second tiebreak doesn't ask the same server under another name", async () => {
  const { list, leads, answer } = nodes("a", "b", "c");
  const clock = new VirtualClock();
  const quorum = new Quorum(list, clock, { roundTripMs: () => 1 });
  quorum.stragglers.quorumTookMs = 1;
  const polled = pollOf(quorum, { breaksTie: true });
  leads[1] = "a";
  await clock.advance(6); // The first tiebreak is late.
  answer(0);
  answer(1);
  await clock.advance(200);
  expect((await polled).won).toBe(false);
});

test.each([
  [true, "no vote in time, although it is replying: this process or the server is busy"],
  [false, "no answer within 100 ms"],
])("L12: a timeout says whether the server was replying meanwhile (%s)", async (isReplying, detail) => {
  const { list } = nodes("a");
  const clock = new VirtualClock();
  Object.defineProperty(list[0], "heardAt", { get: () => (isReplying ? clock.now() : 0) });
  const polled = pollOf(new Quorum(list, clock, UNKNOWN), { longestMs: 1_000 });
  await clock.advance(1_100);
  expect((await polled).timeout?.detail).toContain(detail);
});
