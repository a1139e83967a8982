/** A silent server causes a timeout; a paused client does not. */
import { expect, test } from "vitest";

import { patiently } from "../../../src/clock/patiently.ts";
import { VirtualClock } from "../../../src/clock/virtual-clock.ts";

function begun(ms: number): { readonly clock: VirtualClock; readonly isOver: () => boolean } {
  const clock = new VirtualClock();
  let isOver = false;
  patiently(clock, ms, () => (isOver = true));
  return { clock, isOver: () => isOver };
}

test("it ends after its time, and hardly later", async () => {
  const { clock, isOver } = begun(1_000);
  await clock.advance(999);
  expect(isOver()).toBe(false);
  await clock.advance(20);
  expect(isOver()).toBe(true);
});

test("a process that stood still for longer than all of it goes on listening", async () => {
  const { clock, isOver } = begun(1_000);
  for (let pause = 0; pause < 3; pause++) {
    clock.skip(5_000);
    await clock.advance(10);
  }
  expect(isOver()).toBe(false);
  await clock.advance(1_000);
  expect(isOver()).toBe(true);
});

test("a cancelled one never ends", async () => {
  const clock = new VirtualClock();
  const timer = patiently(clock, 1_000, () => expect.unreachable());
  await clock.advance(500);
  timer.cancel();
  await clock.advance(5_000);
  expect(clock.pending).toBe(0);
});
