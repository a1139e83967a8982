/** C8, for every order of a few jumps, pauses and slow replies. */
import { expect, test } from "vitest";

import { Reckoning } from "../../next/clock/reckoning.ts";
import { sequencesOf } from "./sequences.ts";

const HORIZON_MS = 1_000;
/** The size of a step, and the ageing of a bound. */
const SLACK_MS = 2;
const EVENTS = [
  ...[3, 200, 5_000].map((jumpMs) => ({ jumpMs })),
  ...[0, 190, 600].map((replyMs) => ({ replyMs })),
  { pauseMs: 900 },
] as { jumpMs?: number; replyMs?: number; pauseMs?: number }[];

test("the reckoned time has no jump of the last horizon, and catches up one horizon after a prompt reply", () => {
  let [earliestMs, latestMs] = [0, 0];
  for (const events of sequencesOf(EVENTS, 6)) {
    let now = 0;
    const jumps: { at: number; ms: number }[] = [];
    const timeMs = (jumpedBy = Infinity) =>
      jumps.reduce((sum, { at, ms }) => sum + (at <= jumpedBy ? ms : 0), now);
    const reckoning = new Reckoning(() => now, HORIZON_MS);
    reckoning.observe(0, 0);
    for (const { jumpMs, replyMs, pauseMs = 0 } of events) {
      if (jumpMs !== undefined) jumps.push({ at: now, ms: jumpMs });
      const readUs = timeMs() * 1_000;
      now += replyMs ?? pauseMs;
      if (replyMs !== undefined) reckoning.observe(readUs, replyMs);
      earliestMs = Math.max(earliestMs, reckoning.nowUs() / 1_000 - timeMs(now - HORIZON_MS));
    }
    reckoning.observe(timeMs() * 1_000, 0);
    now += HORIZON_MS;
    latestMs = Math.max(latestMs, timeMs() - reckoning.nowUs() / 1_000);
  }
  expect(earliestMs).toBeLessThanOrEqual(0);
  expect(latestMs).toBeLessThan(SLACK_MS);
});
