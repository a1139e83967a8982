/** C8, for every order of a few jumps, pauses and slow replies. */
import { expect, test } from "vitest";

import { type Reckoned, Reckoning } from "../../src/clock/reckoning.ts";
import { sequencesOf } from "./sequences.ts";

const TERMS = { horizonMs: 1_000, driftFactor: 0.085 };
/** The size of a step, and the ageing of a bound. */
const SLACK_MS = 2;
type Event = { jumpMs?: number; replyMs?: number; pauseMs?: number };
const JUMPS = [3, 200, 5_000].map((jumpMs) => ({ jumpMs }));
const WAITS = [...[0, 190, 600].map((replyMs) => ({ replyMs })), { pauseMs: 900 }];

/** As in the script. */
function timeBy({ nowUs, slackUs, doubtUs }: Reckoned, serverMs: number): number {
  return (Math.abs(serverMs * 1_000 - nowUs) > slackUs ? nowUs - doubtUs : nowUs) / 1_000;
}

/** `pace`: of the client's clock. Returns by how much the server's reckoning is ever ahead, and by how much it is behind in the end. */
function play(events: readonly Event[], pace: number): { aheadMs: number; behindMs: number } {
  let [now, aheadMs] = [0, 0];
  const jumps: { at: number; ms: number }[] = [];
  const timeMs = (jumpedBy = Infinity) =>
    jumps.reduce((sum, { at, ms }) => sum + (at <= jumpedBy ? ms : 0), now);
  const reckoning = new Reckoning(TERMS);
  // An entry ends only once both have passed it.
  const reckonedMs = () => Math.min(timeMs(), timeBy(reckoning.at(now * pace) as Reckoned, timeMs()));
  reckoning.observe(0, 0, 0);
  for (const { jumpMs, replyMs, pauseMs = 0 } of events) {
    if (jumpMs !== undefined) jumps.push({ at: now, ms: jumpMs });
    const readUs = timeMs() * 1_000;
    now += replyMs ?? pauseMs;
    if (replyMs !== undefined) reckoning.observe(readUs, replyMs * pace, now * pace);
    aheadMs = Math.max(aheadMs, reckonedMs() - timeMs(now - TERMS.horizonMs / pace));
  }
  reckoning.observe(timeMs() * 1_000, 0, now * pace);
  now += TERMS.horizonMs;
  return { aheadMs, behindMs: timeMs() - reckonedMs() };
}

test("the reckoned time has no jump of the last horizon, and catches up one horizon after a prompt reply", () => {
  for (const events of sequencesOf<Event>([...JUMPS, ...WAITS], 6)) {
    const { aheadMs, behindMs } = play(events, 1);
    if (aheadMs > 0 || behindMs >= SLACK_MS) expect.fail(JSON.stringify({ events, aheadMs, behindMs }));
  }
});

test("without a fault, the reckoned time is the server's, however long the client has been quiet", () => {
  const reckoning = new Reckoning(TERMS);
  reckoning.observe(0, 0.2, 0.2);
  expect(timeBy(reckoning.at(285_000) as Reckoned, 285_000 * 1.000_1)).toBeCloseTo(285_000, 0);
});

test.each([1.02, 1.085])(
  "a client whose clock runs at %f is ahead only by what it gains in one horizon",
  (pace) => {
    // No sum of these is what the clock gains in any of the sequences. No client could tell that from right clocks.
    const jumps = [{ jumpMs: 1_111 }, { jumpMs: 50_000 }];
    for (const events of sequencesOf<Event>([...jumps, ...WAITS, { pauseMs: 250_000 }], 6)) {
      const { aheadMs } = play(events, pace);
      if (aheadMs > SLACK_MS + (pace - 1) * TERMS.horizonMs) expect.fail(JSON.stringify({ events, aheadMs }));
    }
  },
);
