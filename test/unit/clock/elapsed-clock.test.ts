/** Noise, pauses and small jumps of the machine's clocks. */
import * as fc from "fast-check";
import { expect, test } from "vitest";

import { ElapsedClock } from "../../../src/clock/elapsed-clock.ts";

/** What a jump of each clock gains, since it may be measured that much too short. */
const [WALL_NOISE, BOOT_NOISE] = [2, 12];

class BareClock extends ElapsedClock {
  protected arm(): void {}
}

/** `wall` and `boot` are offsets. A reading of either clock first takes the next of its pauses. */
function machine(hasBoot = true) {
  const time = { ms: 0, wall: 0, boot: 0, wallPauses: [] as number[], bootPauses: [] as number[] };
  const events: (number | string)[] = [];
  const source = {
    monotonicMs: () => time.ms,
    wallMs: () => (time.ms += time.wallPauses.shift() ?? 0) + time.wall,
    bootMs: () => (hasBoot ? (time.ms += time.bootPauses.shift() ?? 0) + time.boot : undefined),
  };
  const clock = new BareClock(
    source,
    (jumpMs) => events.push(jumpMs),
    (why) => events.push(why),
  );
  /** How far the clock is ahead after a reading of all clocks. */
  const ahead = () => {
    time.ms += 250;
    clock.now();
    return clock.coarseNow() - time.ms;
  };
  ahead();
  return { time, events, ahead };
}

test("detects a 3 ms wall clock step on a machine without a boot clock", () => {
  const { time, events, ahead } = machine(false);
  time.wall = 2;
  expect(ahead()).toBe(0);
  time.wall = 3;
  expect([ahead(), events]).toEqual([3 + WALL_NOISE, [3 + WALL_NOISE]]);
});

test("a pause between two clock readings counts as a jump only if it happens three times in a row", () => {
  const { time, ahead } = machine();
  time.wallPauses = [5, 5];
  expect(ahead()).toBe(0);
  time.wallPauses = [5, 5, 5];
  expect(ahead()).toBe(5 + WALL_NOISE);
});

test("reads the boot clock up to three times if the process pauses", () => {
  const { time, ahead } = machine();
  Object.assign(time, { boot: 13, bootPauses: [5, 5, 5] });
  expect(ahead()).toBe(0);
  time.bootPauses = [5, 5];
  expect(ahead()).toBe(13 + BOOT_NOISE);
});

test("ignores boot clock noise, but adds up short suspends", () => {
  const { time, events, ahead } = machine();
  const aheadAt = (boot: number) => Object.assign(time, { boot }) && ahead();
  expect([1, 12, 13].map(aheadAt)).toEqual([0, 0, 13 + BOOT_NOISE]);
  expect(events).toEqual([13 + BOOT_NOISE]);
});

test("doesn't repeat a clock reading that had no pause", () => {
  const { time, ahead } = machine();
  time.wallPauses = [0, 5, 5];
  expect([ahead(), time.wallPauses]).toEqual([0, [5, 5]]);
});

test("ignores an infinite wall clock reading", () => {
  const { time, ahead } = machine();
  time.wall = Infinity;
  expect(ahead()).toBe(0);
});

test("keeps the boot clock after short suspends that the wall clock saw", () => {
  const { time, ahead } = machine();
  // 15 ms in all, of which the boot clock's grid first hides 5.
  Object.assign(time, { wall: 15, boot: 10 });
  ahead();
  time.boot = 15;
  const before = ahead();
  // The wall clock is set back during a long suspend, so only the boot clock shows that.
  Object.assign(time, { wall: -60_000, boot: 5_015 });
  expect(ahead() - before).toBe(5_000 + BOOT_NOISE);
});

test("a suspend never counts as shorter than it was, even if the wall clock is set back during it", async () => {
  const microseconds = (min: number, max: number) => fc.integer({ min, max }).map((us) => us / 1_000);
  const suspends = fc.tuple(microseconds(0, 20_000), microseconds(25_000, 90_000), fc.constantFrom(0, 500));
  await fc.assert(
    fc.property(suspends, ([startMs, suspendedMs, setBackMs]) => {
      let [realMs, wallErrorMs] = [startMs, 0];
      const source = {
        monotonicMs: () => startMs,
        wallMs: () => Math.floor(realMs - wallErrorMs),
        bootMs: () => Math.floor(realMs / 10) * 10,
      };
      const clock = new BareClock(source, undefined, (why) => expect.unreachable(why));
      const before = clock.now();
      [realMs, wallErrorMs] = [startMs + suspendedMs, setBackMs];
      expect(clock.now() - before).toBeGreaterThanOrEqual(suspendedMs);
    }),
  );
});

test("no series of suspends makes a client drop a sound boot clock, or lose more than 3 ms", async () => {
  const microseconds = (max: number) => fc.integer({ min: 0, max }).map((us) => us / 1_000);
  const turns = fc.array(fc.tuple(microseconds(20_000), fc.oneof(fc.constant(0), microseconds(15_000))), {
    minLength: 40,
    maxLength: 60,
  });
  await fc.assert(
    fc.property(turns, (series) => {
      let [runMs, realMs] = [0, 0];
      const source = {
        monotonicMs: () => runMs,
        wallMs: () => Math.floor(realMs),
        bootMs: () => Math.floor(realMs / 10) * 10,
      };
      const clock = new BareClock(source, undefined, (why) => expect.unreachable(why));
      clock.now();
      for (const [ms, suspendedMs] of series) {
        runMs += ms;
        realMs += ms + suspendedMs;
        expect(realMs - clock.now()).toBeLessThanOrEqual(3.001);
      }
    }),
  );
});
