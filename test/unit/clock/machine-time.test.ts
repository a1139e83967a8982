/** Each reading lies between two readings of Node's own clocks, however slow the machine is. */
import { closeSync, openSync } from "node:fs";
import { uptime } from "node:os";
import { performance } from "node:perf_hooks";

import { expect, onTestFinished, test, vi } from "vitest";

import { isFake, MachineTime, monotonicMs, processMicros, wallMs } from "../../../src/clock/machine-time.ts";

function expectBetween(reference: () => number, read: () => number | undefined): void {
  const [before, value, after] = [reference(), read(), reference()];
  expect(value).toBeGreaterThanOrEqual(before);
  expect(value).toBeLessThanOrEqual(after);
}

test("each clock reports in the expected unit", () => {
  expectBetween(() => performance.now(), monotonicMs);
  expectBetween(() => Date.now(), wallMs);
  expectBetween(() => Math.floor((performance.timeOrigin + performance.now()) * 1_000), processMicros);
});

test("the boot clock can be read repeatedly on Linux until it is closed", () => {
  const time = new MachineTime();
  for (let reading = 0; reading < 2 && process.platform === "linux"; reading++)
    expectBetween(
      () => uptime() * 1_000,
      () => time.bootMs(),
    );
  time.close();
  expect(time.bootMs()).toBeUndefined();
});

test("detects fake timers", () => {
  expect([{ clock: {} }, { _isMockFunction: true }, Date].map(isFake)).toEqual([true, true, false]);
});

test("the wall clock is independent of the monotonic clock, so it reveals a suspend", () => {
  const stopped = vi.spyOn(performance, "now").mockReturnValue(-1e9);
  onTestFinished(() => stopped.mockRestore());
  expectBetween(() => Date.now(), wallMs);
});

test("close() frees the boot clock's file descriptor", () => {
  const before = lowestFreeDescriptor();
  for (let count = 0; count < 100; count++) new MachineTime().close();
  expect(lowestFreeDescriptor()).toBeLessThan(before + 50);
});

function lowestFreeDescriptor(): number {
  const descriptor = openSync(process.execPath, "r");
  closeSync(descriptor);
  return descriptor;
}
