/** Time and randomness as parameters, so that the same code runs on the machine and in a simulation. */

/** Milliseconds on a client's elapsed clock, with fractions. Only differences between instants of one clock mean anything. */
export type Instant = number;

export interface Timer {
  /** Idempotent; a cancelled timer never runs. */
  cancel(): void;
}

export interface Clock {
  /** Reads the elapsed clock of rule K6, with every check for steps and suspends. All decisions on validity use this reading. */
  now(): Instant;
  /** A cheaper reading without the checks, never ahead of `now()`: for measurements and timers, never for decisions on validity. */
  coarseNow(): Instant;
  /** Runs `run` once, not before `instant`. */
  at(instant: Instant, run: () => void): Timer;
  /** @internal Runs `run` once all data that has arrived has been read. */
  whenRead(run: () => void): void;
}

/** An elapsed clock that can be told to run faster than the machine's. */
export interface Paced {
  /** How many ms of its time pass in one ms of the machine's monotonic clock; at least 1. */
  readonly pace: number;
  /** Sets the pace from now on, and puts the clock forward by `lostMs`. */
  follow(pace: number, lostMs: number): void;
}

/** Chance: all jitter and all unique names come from here, so that a simulation can seed both. */
export interface Entropy {
  /** Uniform in [0, 1). */
  random(): number;
  /** A name that no other call ever returns; part of every holder value (rule C1: fresh for every attempt). */
  unique(): string;
}

/**
 * Runs `run` when the instant has passed and all data that had arrived by then has been read. A process that was paused runs its timers
 * before it reads its sockets: without the extra turn it would mistake its own pause for the silence of a node.
 */
export function deadline(clock: Clock, instant: Instant, run: () => void): Timer {
  return new Deadline(clock, instant, run);
}

/** One object and one closure: every request has a deadline, and nearly none comes to it. */
class Deadline implements Timer {
  readonly #timer: Timer;
  #run: (() => void) | undefined;

  constructor(clock: Clock, instant: Instant, run: () => void) {
    this.#run = run;
    this.#timer = clock.at(instant, () => clock.whenRead(() => this.#run?.()));
  }

  cancel(): void {
    this.#run = undefined;
    this.#timer.cancel();
  }
}

const SETTLED = Promise.resolve();

/**
 * Runs `run` as the next microtask. A promise cannot be faked: fake timers replace `queueMicrotask` (Jest's by default), and callbacks that
 * are queued under them never run. `run` must not throw.
 */
export function nextMicrotask(run: () => void): void {
  void SETTLED.then(run);
}
