/** A silent server causes a timeout; a paused client does not. */
import { expect, test } from "vitest";

import { afterRunning } from "../../../src/clock/running-time.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";

function begun(ms: number): { readonly clock: VirtualClock; readonly isOver: () => boolean } {
  const clock = new VirtualClock();
  let isOver = false;
  afterRunning(clock, ms, () => (isOver = true));
  return { clock, isOver: () => isOver };
}

test("the timeout fires on time, at most 20 ms late", async () => {
  const { clock, isOver } = begun(1_000);
  await clock.advance(999);
  expect(isOver()).toBe(false);
  await clock.advance(20);
  expect(isOver()).toBe(true);
});

test("a long process pause doesn't use up the timeout", async () => {
  const { clock, isOver } = begun(1_000);
  for (let pause = 0; pause < 3; pause++) {
    clock.skip(5_000);
    await clock.advance(10);
  }
  expect(isOver()).toBe(false);
  await clock.advance(1_000);
  expect(isOver()).toBe(true);
});

test("a cancelled timeout never fires", async () => {
  const clock = new VirtualClock();
  const timer = afterRunning(clock, 1_000, () => expect.unreachable());
  await clock.advance(500);
  timer.cancel();
  await clock.advance(5_000);
  expect(clock.pending).toBe(0);
});
