/**
 * Time and randomness as parameters, so that the same code runs on the machine and in a simulation.
 * Kernel: one holder depends on this file, which says what a clock must measure.
 */

/** Fractional ms on a client's elapsed clock. Only differences are meaningful. */
export type Instant = number;

/** Sums of instants are not exact, and an alarm is rounded up to a whole ms. */
export const ROUNDING_MS = 0.01;

export interface Timer {
  /** Idempotent; a cancelled timer never runs. */
  cancel(): void;
}

export interface Clock {
  /** The elapsed time, including clock steps and suspends. Use it for all decisions on validity. */
  now(): Instant;
  /** Cheaper, and may lag behind `now()`. Only for measurements and timers. */
  coarseNow(): Instant;
  /** Runs `run` once, not before `instant`. With `unref`, the timer does not keep the process alive. */
  at(instant: Instant, run: () => void, unref?: boolean): Timer;
  /** @internal Runs `run` once all data that has arrived has been read. */
  whenRead(run: () => void): void;
}

/** The clocks of a machine, in ms. */
export interface TimeSource {
  monotonicMs(): number;
  wallMs(): number;
  /** Keeps counting during a suspend; undefined if the platform has no such clock. May throw or return nonsense. */
  bootMs(): number | undefined;
}

/** A clock that can run faster than the machine's. */
export interface Paced {
  /** Its rate relative to the monotonic clock; at least 1. */
  readonly pace: number;
  /** The monotonic clock itself, without pace, steps or suspends. */
  steadyNow(): number;
  /** Sets the pace, and advances the clock by `lostMs`. */
  follow(pace: number, lostMs: number): void;
}

/** The source of all jitter and unique names, so that a simulation can seed both. */
export interface Entropy {
  /** Uniform in [0, 1). */
  random(): number;
  /** Never repeats, so that every attempt has its own holder value. */
  unique(): string;
}

const SETTLED = Promise.resolve();

/** Like `queueMicrotask`, which fake timers replace. `run` must not throw. */
export function nextMicrotask(run: () => void): void {
  void SETTLED.then(run);
}
