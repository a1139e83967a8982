/**
 * Timers on the elapsed clock. They share one alarm of the machine.
 * Trusted: the kernel relies on this file to report the machine's clocks as they are.
 */
import { outside } from "../support/callbacks.ts";
import { messageOf } from "../support/text.ts";
import type { Clock, Instant, Timer, TimeSource } from "./clock.ts";
import { ElapsedClock } from "./elapsed-clock.ts";
import { Stalls } from "./running-time.ts";
import { TimerQueue } from "./timer-queue.ts";

/** The clocks of a machine, and its timers. */
export interface ClockSource extends TimeSource {
  alarm(delayMs: number, ring: () => void): Alarm;
  /** See `Clock.whenRead`. */
  whenRead?(run: () => void): void;
  close(): void;
}

export interface Alarm {
  cancel(): void;
  /** Whether this alarm keeps the process alive. */
  hold(isNeeded: boolean): void;
}

/** The longest alarm, so that an idle process notices a suspend or a clock step within this time. */
const RECHECK_MS = 1_000;
/** A later alarm is set again: fake timers may have swallowed it. */
const OVERDUE_MS = 250;

export class SystemClock extends ElapsedClock implements Clock {
  readonly #source: ClockSource;
  readonly #queue = new TimerQueue(() => this.#alarm?.hold(false));
  #alarm: Alarm | undefined;
  #wakeAt = Infinity;
  /** Alarms that were due when they were set again. The first to ring serves for all. */
  readonly #dueAlarms: Alarm[] = [];
  /** When the first alarm was due that has yet to ring. */
  #dueAt = Infinity;
  readonly #stalls = new Stalls();

  constructor(source: ClockSource, onJump?: (ms: number) => void, onBootDropped?: (detail: string) => void) {
    super(source, onJump, (why, error) => onBootDropped?.(error ? `${why}: ${messageOf(error)}` : why));
    this.#source = source;
    this.now();
  }

  at(instant: Instant, run: () => void, unref?: boolean): Timer {
    const timer = this.#queue.add(instant, run, unref);
    const isCovered = this.#alarm !== undefined && this.#wakeAt <= instant;
    if (!isCovered || this.coarseNow() > this.overdueAt) this.arm();
    else if (unref !== true && this.#queue.refs === 1) this.#alarm?.hold(true);
    return timer;
  }

  /** For a process that sockets keep alive anyway: spares each lock six changes of the alarm's hold. */
  holdAlways(): void {
    this.#queue.refs++;
  }

  /** A timer is only the fallback: a busy Node runs new timers before it reads any socket. */
  whenRead(run: () => void): void {
    if (this.#source.whenRead === undefined) this.at(this.coarseNow() + 1, run);
    else this.#source.whenRead(run);
  }

  /** The least length of each time for which this thread has run no timer since then. */
  stallsAfter(since: Instant): number[] {
    return this.#stalls.after(since, this.#dueAt, this.coarseNow());
  }

  /** Cancels the alarm that is kept for the next timer, which a test runner would report as a leak. */
  rest(): void {
    if (this.#queue.size === 0) this.#cancelAlarm();
  }

  /** Drops all timers; the clock can still be read. */
  close(): void {
    while (this.#queue.takeDue(Infinity) !== undefined);
    this.#cancelAlarm();
    this.#source.close();
  }

  protected arm(): void {
    const [now, next] = [this.coarseNow(), this.#queue.next()];
    if (next === undefined) return this.#cancelAlarm();
    if (this.#alarm !== undefined && now >= this.#wakeAt) {
      // A new alarm takes 1 ms, so it would never ring in a process that reads the clock after each long step.
      this.#alarm.hold(false);
      this.#dueAlarms.push(this.#alarm);
    } else this.#alarm?.cancel();
    this.#wakeAt = Math.min(next, now + RECHECK_MS);
    this.overdueAt = Math.max(now, this.#wakeAt) + OVERDUE_MS;
    this.#dueAt = Math.min(this.#dueAt, Math.max(now, this.#wakeAt));
    const delayMs = Math.max(0, Math.ceil((this.#wakeAt - now) / this.pace));
    // The alarm serves all calls, so it must not inherit this one's async context.
    this.#alarm = outside(() => this.#source.alarm(delayMs, () => this.#wake()));
    if (this.#queue.refs === 0) this.#alarm.hold(false);
  }

  #cancelAlarm(): void {
    while (this.#dueAlarms.length > 0) this.#dueAlarms.pop()?.cancel();
    this.#alarm?.cancel();
    this.#alarm = undefined;
    this.overdueAt = this.#dueAt = Infinity;
  }

  #wake(): void {
    const dueAt = this.#dueAt;
    this.#cancelAlarm();
    const now = this.now();
    this.#stalls.note(dueAt, now);
    try {
      for (let run = this.#queue.takeDue(now); run !== undefined; run = this.#queue.takeDue(now)) run();
    } finally {
      this.arm();
    }
  }
}
