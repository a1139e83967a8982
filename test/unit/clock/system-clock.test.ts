/** The elapsed clock is never behind the monotonic, the wall or the boot clock, whatever any of them does. */
import * as fc from "fast-check";
import { expect, test } from "vitest";

import type { Alarm, ClockSource } from "../../../src/clock/system-clock.ts";
import { SystemClock } from "../../../src/clock/system-clock.ts";

class Clocks implements ClockSource {
  monotonic = 1_000;
  wall = 1.8e12;
  boot: number | undefined = 5_000;
  /** Replaces the reading of the boot clock. */
  lie: ((bootMs: number | undefined) => number | undefined) | undefined;
  readonly alarms: { readonly delayMs: number; readonly ring: () => void; isCancelled: boolean }[] = [];

  monotonicMs(): number {
    return this.monotonic;
  }
  wallMs(): number {
    return this.wall;
  }
  bootReadings = 0;
  isHeld = false;

  bootMs(): number | undefined {
    this.bootReadings++;
    return this.lie === undefined ? this.boot : this.lie(this.boot);
  }
  alarm(delayMs: number, ring: () => void): Alarm {
    const alarm = { delayMs, ring, isCancelled: false };
    this.alarms.push(alarm);
    this.isHeld = true;
    return { cancel: () => (alarm.isCancelled = true), hold: (isNeeded) => (this.isHeld = isNeeded) };
  }
  close(): void {}

  pass(ms: number): void {
    this.monotonic += ms;
    this.suspend(ms);
  }
  suspend(ms: number): void {
    this.wall += ms;
    if (this.boot !== undefined) this.boot += ms;
  }
}

interface Setting {
  readonly clocks: Clocks;
  readonly clock: SystemClock;
  readonly jumps: number[];
  readonly dropped: string[];
}

/** What a jump of each clock gains, since it may be measured that much too short. */
const [WALL_NOISE, BOOT_NOISE] = [2, 12];

function setUp(clocks = new Clocks()): Setting {
  const [jumps, dropped]: [number[], string[]] = [[], []];
  const clock = new SystemClock(
    clocks,
    (jump) => jumps.push(jump),
    (detail) => dropped.push(detail),
  );
  return { clocks, jumps, dropped, clock };
}

test("elapsed time follows the monotonic clock", () => {
  const { clocks, clock, jumps } = setUp();
  const before = clock.now();
  clocks.pass(250);
  expect(clock.now() - before).toBe(250);
  expect(jumps).toEqual([]);
});

test("a forward step of the wall clock counts as elapsed time and is reported", () => {
  const { clocks, clock, jumps } = setUp();
  const before = clock.now();
  clocks.pass(100);
  clocks.wall += 3_600_000;
  expect(clock.now() - before).toBe(3_600_100 + WALL_NOISE);
  expect(jumps).toEqual([3_600_000 + WALL_NOISE]);
});

test("ignores a backward step of the wall clock", () => {
  const { clocks, clock } = setUp();
  const before = clock.now();
  clocks.wall -= 3_600_000;
  clocks.pass(100);
  expect(clock.now() - before).toBe(100);
  clocks.pass(100);
  expect(clock.now() - before).toBe(200);
});

test("time keeps advancing after the wall clock steps forward and back", () => {
  const { clocks, clock } = setUp();
  clocks.wall += 60_000;
  const stepped = clock.now();
  clocks.wall -= 60_000;
  clocks.pass(500);
  expect(clock.now() - stepped).toBe(500);
});

test("detects a suspend within 10 ms even if a backward wall clock step hides it", () => {
  const { clocks, clock } = setUp();
  const before = clock.now();
  clocks.suspend(10_000);
  clocks.wall -= 10_037;
  clocks.pass(10);
  expect(clock.now() - before).toBeGreaterThanOrEqual(10_000 - 12);
});

test("a suspend between the readings of two clocks counts once", () => {
  const { clocks, clock, jumps, dropped } = setUp();
  clocks.pass(10);
  const before = clock.now();
  clocks.pass(250);
  clocks.lie = (boot) => {
    clocks.lie = undefined;
    clocks.suspend(60_000);
    return (boot ?? 0) + 60_000;
  };
  expect(clock.now() - before).toBe(60_250 + BOOT_NOISE);
  expect([jumps, dropped]).toEqual([[60_000 + BOOT_NOISE], []]);
});

/** Observed and plausible faults of /proc/uptime in containers. */
const LIES: Readonly<Record<string, (boot: number | undefined, reading: number) => number | undefined>> = {
  "fails (lxcfs was restarted)": () => {
    throw Object.assign(new Error("ENOTCONN: socket is not connected, read"), { code: "ENOTCONN" });
  },
  "throws a non-Error": () => {
    // oxlint-disable-next-line typescript/only-throw-error -- what it may be
    throw null;
  },
  "returns NaN": () => Number.NaN,
  "returns Infinity": () => Infinity,
  "jumps by an hour": (boot = 0) => boot + 3_600_000,
  "jumps by half a second": (boot = 0) => boot + 500,
  "goes backward": (boot = 0) => boot - 4_000,
  "is frozen": () => 5_000,
  "counts in seconds": (boot = 0) => Math.floor(boot / 1_000) * 1_000,
  "counts in minutes": (boot = 0) => Math.floor(boot / 60_000) * 60_000,
  "alternates between two clocks": (boot = 0, reading) => boot + (reading % 2) * 90_000,
};

test.each(Object.keys(LIES))("drops a boot clock that %s, reports it once and keeps correct time", (name) => {
  const { clocks, clock, jumps, dropped } = setUp();
  const before = clock.now();
  let readings = 0;
  clocks.lie = (boot) => LIES[name]?.(boot, ++readings);
  for (let ms = 0; ms < 120_000; ms += 20) {
    clocks.pass(20);
    clock.now();
  }
  expect(clock.now() - before).toBe(120_000);
  expect([jumps, dropped.length]).toEqual([[], 1]);
  const last = readings;
  clocks.suspend(30_000);
  expect(clock.now() - before).toBe(150_000 + WALL_NOISE);
  expect([jumps, readings]).toEqual([[30_000 + WALL_NOISE], last]);
});

test("drops a boot clock that returns NaN from the start", () => {
  const clocks = new Clocks();
  clocks.lie = () => Number.NaN;
  const { clock, dropped } = setUp(clocks);
  const before = clock.now();
  clocks.pass(100);
  expect(clock.now() - before).toBe(100);
  expect(dropped).toEqual(["its reading is not a time"]);
});

test("tolerates a wall clock that temporarily returns NaN", () => {
  const { clocks, clock, jumps } = setUp();
  const before = clock.now();
  const { wall } = clocks;
  clocks.wall = Number.NaN;
  clocks.monotonic += 100;
  expect(clock.now() - before).toBe(100);
  clocks.wall = wall + 100;
  clocks.suspend(5_000);
  expect(clock.now() - before).toBe(5_100 + WALL_NOISE);
  expect(jumps).toEqual([5_000 + WALL_NOISE]);
});

test("tolerates a wall clock that returns NaN at startup", () => {
  const clocks = new Clocks();
  const { wall } = clocks;
  clocks.wall = Number.NaN;
  const { clock, jumps } = setUp(clocks);
  clocks.wall = wall;
  const before = clock.now();
  clocks.suspend(5_000);
  expect(clock.now() - before).toBe(5_000 + BOOT_NOISE);
  expect(jumps).toEqual([5_000 + BOOT_NOISE]);
});

test("keeps the boot clock after a 13 ms discrepancy, and still detects a later hidden suspend", () => {
  const { clocks, clock, dropped } = setUp();
  clock.now();
  clocks.boot = (clocks.boot ?? 0) + 13;
  clocks.pass(10_000);
  clock.now();
  expect(dropped).toEqual([]);
  const before = clock.now();
  clocks.suspend(5_000);
  clocks.wall -= 60_000;
  clocks.pass(10);
  expect(clock.now() - before).toBeGreaterThanOrEqual(5_000 - 12);
});

test("scales a suspend by the corrected clock rate", () => {
  const { clocks, clock } = setUp();
  clock.follow(1.1, 0);
  const before = clock.now();
  clocks.suspend(1_000);
  expect(clock.now() - before).toBeCloseTo(1.1 * (1_000 + BOOT_NOISE), 6);
});

test("a rate change applies to elapsed time and reschedules pending timers", () => {
  const { clocks, clock } = setUp();
  const before = clock.now();
  clock.at(before + 625, () => {});
  clock.follow(1.25, 0);
  expect(clock.now()).toBeCloseTo(before, 6);
  expect(clocks.alarms.map(({ delayMs, isCancelled }) => [delayMs, isCancelled])).toEqual([
    [625, true],
    [500, false],
  ]);
  clocks.pass(100);
  expect(clock.now() - before).toBeCloseTo(125, 6);
  clock.follow(1, 40);
  expect(clock.coarseNow() - before).toBeCloseTo(165, 6);
  clocks.pass(100);
  expect(clock.now() - before).toBeCloseTo(265, 6);
});

test("re-arms a lost timer on the next use of the clock", () => {
  const { clocks, clock } = setUp();
  const rang: string[] = [];
  clock.at(clock.now() + 100, () => rang.push("first"));
  clocks.pass(400); // A fake timer took it.
  clock.now();
  expect(clocks.alarms.map(({ delayMs, isCancelled }) => [delayMs, isCancelled])).toEqual([
    [100, false],
    [0, false],
  ]);
  clocks.pass(400); // The next one, too.
  clock.at(clock.coarseNow() + 10_000, () => {});
  expect(clocks.alarms).toHaveLength(3);
  clocks.alarms[2]?.ring();
  expect(rang).toEqual(["first"]);
  expect(clocks.alarms.map(({ isCancelled }) => isCancelled)).toEqual([true, true, true, false]);
});

test("an alarm that is due rings although the clock is read after each long step", () => {
  const { clocks, clock } = setUp();
  const rang: string[] = [];
  clock.at(clock.now() + 100, () => rang.push("due"));
  clocks.pass(400);
  clock.now();
  // The event loop turns before a new alarm's millisecond has passed.
  const [first] = clocks.alarms;
  if (first?.isCancelled === false) first.ring();
  expect(rang).toEqual(["due"]);
  expect(clocks.alarms.filter(({ isCancelled }) => !isCancelled)).toEqual([]);
});

test("a timer lost while idle doesn't delay the next timer", () => {
  const { clocks, clock } = setUp();
  clock.at(clock.now() + 100, () => {}).cancel();
  for (let second = 0; second < 3; second++) {
    clocks.pass(1_000);
    clock.now();
  }
  clock.at(clock.now() + 500, () => {});
  expect(clocks.alarms.map(({ delayMs, isCancelled }) => [delayMs, isCancelled])).toEqual([
    [100, true],
    [500, false],
  ]);
});

test("doesn't re-arm a timer that is only slightly late", () => {
  const { clocks, clock } = setUp();
  clock.at(clock.now() + 100, () => {});
  clocks.pass(200);
  clock.now();
  clock.at(clock.coarseNow() + 10_000, () => {});
  expect(clocks.alarms).toHaveLength(1);
});

test("reads the boot clock once for many calls, and all clocks in the process still see a suspend", () => {
  const { clocks, clock } = setUp();
  const others = Array.from({ length: 100 }, () => setUp(clocks).clock);
  const all = [clock, ...others];
  const before = all.map((each) => each.now());
  const readings = clocks.bootReadings;
  clocks.pass(250);
  for (let i = 0; i < 100; i++) clock.now();
  expect(clocks.bootReadings).toBe(readings + 1);
  clocks.pass(5);
  clocks.suspend(1_000);
  expect(all.map((each, index) => each.now() - (before[index] ?? 0))).toEqual(
    all.map(() => 1_255 + BOOT_NOISE),
  );
});

test("elapsed time never goes backward or lags any system clock by more than its noise", async () => {
  const happening = fc.oneof(
    fc.record({ kind: fc.constant("pass" as const), ms: fc.integer({ min: 0, max: 5_000 }) }),
    fc.record({ kind: fc.constant("suspend" as const), ms: fc.integer({ min: 0, max: 5_000 }) }),
    fc.record({ kind: fc.constant("step" as const), ms: fc.integer({ min: -5_000, max: 5_000 }) }),
  );
  await fc.assert(
    fc.property(fc.array(happening, { maxLength: 30 }), (happenings) => {
      const { clocks, clock } = setUp();
      const { clock: other } = setUp(clocks);
      const start = { now: clock.now(), monotonic: clocks.monotonic, wall: clocks.wall, boot: clocks.boot };
      let last = start.now;
      for (const { kind, ms } of happenings) {
        if (kind === "pass") clocks.pass(ms);
        if (kind === "suspend") clocks.suspend(ms);
        if (kind === "step") clocks.wall += ms;
        if (ms % 2 === 0) other.now(); // It may read the boot clock for both.
        const now = clock.now();
        const elapsed = now - start.now;
        expect(now).toBeGreaterThanOrEqual(last);
        expect(elapsed).toBeGreaterThanOrEqual(clocks.monotonic - start.monotonic);
        expect(elapsed).toBeGreaterThanOrEqual(clocks.wall - start.wall - 2);
        expect(elapsed).toBeGreaterThanOrEqual((clocks.boot ?? 0) - (start.boot ?? 0) - 12);
        last = now;
      }
    }),
  );
});

test("only timers without unref keep the process alive, and both kinds run", () => {
  const { clocks, clock } = setUp();
  const ran: number[] = [];
  const after = (ms: number, unref: boolean) => clock.at(clock.now() + ms, () => ran.push(ms), unref);
  after(200, true);
  expect(clocks.isHeld).toBe(false);
  const timer = after(300, false);
  expect(clocks.isHeld).toBe(true);
  timer.cancel();
  expect(clocks.isHeld).toBe(false);
  after(100, false);
  after(50, true);
  expect(clocks.isHeld).toBe(true);
  clocks.pass(100);
  clocks.alarms.at(-1)?.ring();
  expect(ran).toEqual([50, 100]);
  expect(clocks.isHeld).toBe(false);
});
