import type { Clock, Timer } from "./clock.ts";
import { patiently } from "./patiently.ts";

/** What ends a wait early. The signal of a call may be missing. */
export type Ends = readonly (AbortSignal | undefined)[];

const NO_ENDS: Ends = [];

export function hasAborted(ends: Ends): boolean {
  return ends.some((signal) => signal?.aborted === true);
}

/**
 * Calls `over` on `settle()`, after `timeoutMs` (may be Infinity), or as soon as one of the signals aborts, and leaves no listener behind. One object and no
 * async function: a process may wait for 100,000 of them.
 */
class Patience {
  readonly #timer: Timer | undefined;
  readonly #ends: Ends;
  readonly #over: (value: undefined) => void;

  constructor(clock: Clock, timeoutMs: number, over: (value: undefined) => void, ends: Ends = NO_ENDS) {
    this.#over = over;
    this.#ends = ends;
    if (timeoutMs < Infinity) this.#timer = clock.at(clock.coarseNow() + timeoutMs, () => this.settle());
    for (const signal of ends) if (signal !== undefined) settleAtAbort(signal, this);
    if (hasAborted(ends)) this.settle();
  }

  /** Calls `over` again where it was called before, which has to bear that. */
  settle(): void {
    this.#timer?.cancel();
    for (const signal of this.#ends) if (signal !== undefined) forget(signal, this);
    this.#over(undefined);
  }
}

/** The same as a promise, which never rejects. */
export class Latch extends Patience {
  readonly settled: Promise<undefined>;

  constructor(clock: Clock, timeoutMs: number, ends?: Ends) {
    let settle: (value: undefined) => void = () => {};
    const settled = new Promise<undefined>((resolve) => (settle = resolve));
    super(clock, timeoutMs, settle, ends);
    this.settled = settled;
  }
}

/** The same for answers: see `patiently`. */
export function latchForAnswers(clock: Clock, timeoutMs: number, ends?: Ends): Latch {
  const latch = new Latch(clock, Infinity, ends);
  if (timeoutMs === Infinity) return latch;
  const patience = patiently(clock, timeoutMs, () => latch.settle());
  void latch.settled.then(() => patience.cancel());
  return latch;
}

/** Resolves `delayMs` later, or as soon as one of the signals aborts. */
export function sleep(clock: Clock, delayMs: number, ends?: Ends): Promise<void> {
  return new Latch(clock, delayMs, ends).settled;
}

/** Settles as the work does; with undefined after `timeoutMs`, or as soon as one of the signals aborts. The work goes on then. */
export function within<T>(
  clock: Clock,
  timeoutMs: number,
  work: Promise<T>,
  ends?: Ends,
): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const patience = new Patience(clock, timeoutMs, resolve, ends);
    void work.then(resolve, reject).then(() => patience.settle());
  });
}

/**
 * All latches that a signal settles, behind one listener: Node walks through all listeners of a signal whenever one is added, and thousands of calls
 * may wait for the same signal.
 */
interface Sleepers {
  readonly latches: Set<Patience>;
  readonly wake: () => void;
}

const sleepers = new WeakMap<AbortSignal, Sleepers>();

function settleAtAbort(signal: AbortSignal, latch: Patience): void {
  let known = sleepers.get(signal);
  if (known === undefined) {
    const latches = new Set<Patience>();
    known = { latches, wake: () => latches.forEach((each) => each.settle()) };
    sleepers.set(signal, known);
  }
  if (known.latches.size === 0) signal.addEventListener("abort", known.wake);
  known.latches.add(latch);
}

function forget(signal: AbortSignal, latch: Patience): void {
  const known = sleepers.get(signal);
  if (known?.latches.delete(latch) === true && known.latches.size === 0)
    signal.removeEventListener("abort", known.wake);
}
