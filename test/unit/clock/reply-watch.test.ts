import { expect, test } from "vitest";

import { ReplyWatch } from "../../../src/clock/running-time.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";

test.each([
  [3, 0, 3],
  [180, 0, 180],
  [0, 300, 20],
  [180, 300, 200],
])("a wait of %d ms and a pause of %d ms count as %d ms", async (waitMs, pauseMs, countedMs) => {
  const clock = new VirtualClock();
  const watch = new ReplyWatch(clock);
  watch.start();
  await clock.advance(waitMs);
  clock.skip(pauseMs);
  expect([watch.stop(0, clock.now()), clock.pending]).toEqual([countedMs, 0]);
});

test("two requests that overlap each get their own round trip", async () => {
  const clock = new VirtualClock();
  const watch = new ReplyWatch(clock);
  watch.start();
  await clock.advance(100);
  watch.start();
  await clock.advance(50);
  expect(watch.stop(0, 150)).toBe(150);
  await clock.advance(100);
  expect([watch.stop(100, 250), clock.pending]).toEqual([150, 0]);
});

test("a request without a reply leaves no timer", async () => {
  const clock = new VirtualClock();
  new ReplyWatch(clock).start();
  await clock.advance(2_000);
  expect(clock.pending).toBe(0);
});
