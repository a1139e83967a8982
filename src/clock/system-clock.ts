/**
 * The machine's clocks as one elapsed clock (rule K6). No single clock will do: the monotonic clock stops while the machine is
 * suspended, the wall clock may step. Elapsed time follows the monotonic clock and adds every forward jump of the wall or the
 * boot clock against it, so it is never behind any of the three; a step back of the wall clock changes nothing. A step forward makes
 * leases end early: safe, and reported through `onJump`. Where the nodes' clocks run faster than all three (NTP slews the three
 * together, see rate-watch.ts), elapsed time runs as fast as the nodes' clocks.
 */
import { assert } from "../assert.ts";
import { outside } from "../callbacks.ts";
import { messageOf } from "../text.ts";
import type { Clock, Instant, Paced, Timer } from "./clock.ts";
import { TimerQueue } from "./timer-queue.ts";

/** The clocks of a machine, in ms, and its timers. */
export interface ClockSource {
  monotonicMs(): number;
  wallMs(): number;
  /** Counts through suspends; undefined where the platform has no such clock. A hint: the reading may fail, throw, or be nonsense. */
  bootMs(): number | undefined;
  /** The last reading of the boot clock, where several clocks read the same one. */
  readonly lastBoot?: BootReading;
  alarm(delayMs: number, ring: () => void): Alarm;
  /** See `Clock.whenRead`. */
  whenRead?(run: () => void): void;
  close(): void;
}

/** The boot clock minus the monotonic clock, at a monotonic time. */
export interface BootReading {
  atMs: number;
  offsetMs: number;
}

export interface Alarm {
  cancel(): void;
  /** Whether this alarm keeps the process alive. */
  hold(isNeeded: boolean): void;
}

/** Date.now() is truncated to 1 ms and the clocks are read up to 1 ms apart: smaller differences are not steps. */
const WALL_NOISE_MS = 2;
/** /proc/uptime counts in steps of 10 ms; the noise of the wall clock comes on top. */
const BOOT_NOISE_MS = 12;
/**
 * Reading the boot clock costs ten times as much as the others (a system call, and a file). A suspend moves the wall clock too, so the boot
 * clock is read when the wall clock has moved against the monotonic clock, either way, and otherwise once in this time. A suspend is missed
 * for so long only if a step of the wall clock took back every millisecond of it. All lockers of a process share a reading for this time.
 */
const BOOT_EVERY_MS = 10;
/** So often a reading is repeated that was interrupted. */
const READING_TRIES = 3;
/** No alarm is set further ahead, so that a suspend or a step is noticed within this time even when nobody reads the clock. */
const RECHECK_MS = 1_000;

/** An alarm that is later than this counts as lost: a fake took it, or the event loop was blocked, and then a second alarm does no harm. */
const OVERDUE_MS = 250;

export class SystemClock implements Clock, Paced {
  pace = 1;
  readonly #source: ClockSource;
  readonly #onJump: (jumpMs: number) => void;
  readonly #onHintDropped: (detail: string) => void;
  /** An empty queue must not keep the process alive; the alarm itself stays set for the next timer. */
  readonly #queue = new TimerQueue(() => this.#alarm?.hold(false));
  #ahead = 0;
  /** The wall clock minus the monotonic clock, when it last moved against it. A step back moves this reference down and counts as 0. */
  #wallOffset: number | undefined;
  /** The same of the boot clock. */
  #bootOffset: number | undefined;
  /** The monotonic time of the last reading of the boot clock; Infinity once the boot clock was dropped. */
  #bootReadAt = -Infinity;
  #hasWallMovedSinceBoot = true;
  #alarm: Alarm | undefined;
  #wakeAt = Infinity;
  /** After this instant the alarm counts as lost. */
  #overdueAt = Infinity;

  constructor(
    source: ClockSource,
    onJump: (jumpMs: number) => void = () => {},
    onHintDropped: (detail: string) => void = () => {},
  ) {
    this.#onJump = onJump;
    this.#onHintDropped = onHintDropped;
    this.#source = source;
    this.now();
  }

  now(): Instant {
    const { monotonicMs, wallMs } = this.#readTogether();
    const wallOffset = wallMs - monotonicMs;
    const hasWallMoved = this.#hasMoved(wallOffset);
    if (hasWallMoved) this.#hasWallMovedSinceBoot = true;
    const bootJump =
      hasWallMoved || monotonicMs - this.#bootReadAt >= BOOT_EVERY_MS
        ? this.#bootJump(hasWallMoved ? monotonicMs : monotonicMs - BOOT_EVERY_MS)
        : 0;
    // The machine slept between the two readings: both clocks say so when they are read again, and it counts once.
    if (bootJump === "again") return this.now();
    const jump = hasWallMoved ? Math.max(wallOffset - (this.#wallOffset ?? wallOffset), bootJump) : bootJump;
    if (hasWallMoved) this.#wallOffset = wallOffset;
    if (jump > 0) {
      // A machine whose clocks are slewed measures its sleep with them, too.
      this.#ahead += jump * this.pace;
      this.#onJump(jump);
    }
    const now = monotonicMs * this.pace + this.#ahead;
    if (now > this.#overdueAt) this.#arm();
    return now;
  }

  coarseNow(): Instant {
    return this.#source.monotonicMs() * this.pace + this.#ahead;
  }

  follow(pace: number, lostMs: number): void {
    assert(pace >= 1 && lostMs >= 0, "the elapsed clock would lose time");
    const monotonicMs = this.#source.monotonicMs();
    this.#ahead += monotonicMs * (this.pace - pace) + lostMs;
    this.pace = pace;
    this.#cancelAlarm(); // Its delay was computed with the old pace.
    this.#arm();
  }

  at(instant: Instant, run: () => void): Timer {
    const timer = this.#queue.add(instant, run);
    this.#arm();
    return timer;
  }

  /** Not by a timer: where many timers are due, Node runs those that they set before it reads any socket. */
  whenRead(run: () => void): void {
    if (this.#source.whenRead === undefined) this.at(this.coarseNow() + 1, run);
    else this.#source.whenRead(run);
  }

  /** Forgets all timers and closes the source; the clock can still be read. */
  close(): void {
    this.#queue.clear();
    this.#cancelAlarm();
    this.#source.close();
  }

  /** Two clocks cannot be read in one step, and a pause between the readings would look like a jump: interrupted readings are repeated. */
  #readTogether(): { monotonicMs: number; wallMs: number } {
    for (let tries = READING_TRIES; ; tries--) {
      const monotonicMs = this.#source.monotonicMs();
      const wallMs = this.#source.wallMs();
      if (tries === 1 || this.#source.monotonicMs() - monotonicMs < 1) return { monotonicMs, wallMs };
    }
  }

  /** False for an offset that is not finite. */
  #hasMoved(wallOffset: number): boolean {
    const movedMs = Math.abs(wallOffset - (this.#wallOffset ?? -Infinity));
    return movedMs > WALL_NOISE_MS && Number.isFinite(wallOffset);
  }

  /**
   * By how much the boot clock has jumped. The boot clock is a hint and may lie: in some places /proc/uptime is a container's own, and comes
   * and goes. A suspend moves the wall clock too, by itself or by the step that takes it back, so a jump of the boot clock alone is no suspend.
   * A reading that is not older than `sinceMs` will do.
   */
  #bootJump(sinceMs: number): number | "again" {
    const reading = this.#readBoot(sinceMs);
    if (reading === undefined) return 0;
    const { atMs, offsetMs: offset } = reading;
    this.#bootReadAt = atMs;
    const jump = offset - (this.#bootOffset ?? offset);
    const isAlone = !this.#hasWallMovedSinceBoot;
    if (!isAlone) this.#hasWallMovedSinceBoot = false;
    else if (jump < -BOOT_NOISE_MS) return this.#dropBoot("it runs slower than the monotonic clock");
    // A sleep so short that it is lost in the noise of the wall clock is no lie of the boot clock.
    else if (jump > BOOT_NOISE_MS + WALL_NOISE_MS) {
      const { monotonicMs: later, wallMs } = this.#readTogether();
      if (this.#hasMoved(wallMs - later)) return "again";
      return this.#dropBoot(`it jumped by ${jump} ms, which no other clock saw`);
    }
    if (jump > 0 && jump <= BOOT_NOISE_MS) return 0;
    this.#bootOffset = offset;
    return Math.max(0, jump);
  }

  /** Undefined without a boot clock, or where every reading was interrupted. */
  #readBoot(sinceMs: number): BootReading | undefined {
    if (this.#bootReadAt === Infinity) return undefined;
    const { lastBoot } = this.#source;
    if (lastBoot !== undefined && lastBoot.atMs > sinceMs) return lastBoot;
    try {
      for (let tries = READING_TRIES; tries > 0; tries--) {
        const atMs = this.#source.monotonicMs();
        const bootMs = this.#source.bootMs();
        if (bootMs === undefined) return undefined;
        if (!Number.isFinite(bootMs)) {
          this.#dropBoot("its reading is not a time");
          return undefined;
        }
        if (this.#source.monotonicMs() - atMs < 1)
          return Object.assign(lastBoot ?? {}, { atMs, offsetMs: bootMs - atMs });
      }
    } catch (error) {
      this.#dropBoot(`it cannot be read: ${messageOf(error)}`);
    }
    return undefined;
  }

  /** Drops the boot clock for good: a clock that failed or lied once is no evidence. The wall clock remains. */
  #dropBoot(detail: string): 0 {
    this.#bootReadAt = Infinity;
    this.#onHintDropped(detail);
    return 0;
  }

  #arm(): void {
    const now = this.coarseNow();
    if (now > this.#overdueAt) this.#cancelAlarm();
    const next = this.#queue.next();
    if (next === undefined) return;
    const wakeAt = Math.min(next, now + RECHECK_MS);
    if (this.#alarm !== undefined && this.#wakeAt <= wakeAt) return this.#alarm.hold(true);
    this.#cancelAlarm();
    this.#wakeAt = wakeAt;
    this.#overdueAt = Math.max(now, wakeAt) + OVERDUE_MS;
    const delayMs = Math.max(0, Math.ceil((wakeAt - now) / this.pace));
    // One alarm serves the timers of all calls, so it must not run them in the context of the call that set it.
    this.#alarm = outside(() => this.#source.alarm(delayMs, () => this.#wake()));
  }

  #cancelAlarm(): void {
    this.#alarm?.cancel();
    this.#alarm = undefined;
    this.#overdueAt = Infinity;
  }

  #wake(): void {
    this.#cancelAlarm();
    const now = this.now();
    try {
      for (let run = this.#queue.takeDue(now); run !== undefined; run = this.#queue.takeDue(now)) run();
    } finally {
      this.#arm();
    }
  }
}
