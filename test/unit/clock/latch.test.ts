import { getEventListeners } from "node:events";

import { expect, test } from "vitest";

import { Latch, sleep, within } from "../../../src/clock/latch.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";

test("waits share one listener on a signal, and leave no listener or timer behind", async () => {
  const [clock, abort] = [new VirtualClock(), new AbortController()];
  const waits = [10, 1_000, Infinity].map((ms) => sleep(clock, ms, [abort.signal, undefined]));
  new Latch(clock, 1_000, [abort.signal]).settle();
  await clock.advance(10);
  await waits[0];
  expect([clock.pending, getEventListeners(abort.signal, "abort").length]).toEqual([1, 1]);
  abort.abort();
  await Promise.all(waits);
  expect([clock.pending, getEventListeners(abort.signal, "abort").length]).toEqual([0, 0]);
});

test("within() settles with its promise, unless a timeout or abort comes first", async () => {
  const clock = new VirtualClock();
  expect(await within(clock, 10, Promise.resolve(1))).toBe(1);
  await expect(within(clock, 10, Promise.reject(new Error("failed")))).rejects.toThrow("failed");
  expect(await within(clock, 10, Promise.resolve(1), [AbortSignal.abort()])).toBeUndefined();
  expect(clock.pending).toBe(0);
  const late = within(clock, 10, new Promise(() => {}));
  await clock.advance(10);
  expect(await late).toBeUndefined();
});
