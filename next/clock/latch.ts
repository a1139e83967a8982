/** Waiting for a time, an event or an abort. */
import type { Clock, Instant, Timer } from "./clock.ts";

/** Signals that end a wait early. */
export type Ends = readonly (AbortSignal | undefined)[];

const NO_ENDS: Ends = [];

export function hasAborted(ends: Ends): boolean {
  return ends.some((signal) => signal?.aborted === true);
}

/** One listener per signal: Node scans all listeners when one is added, and thousands of calls may share a signal. */
class AbortListener extends Set<Latch> {
  readonly wake = (): void => this.forEach((latch) => latch.settle());
}

const listeners = new WeakMap<AbortSignal, AbortListener>();

function after(clock: Clock, ms: number, run: () => void): Timer {
  return clock.at(clock.coarseNow() + ms, run);
}

/** Resolves on `settle()`, after `timeoutMs` (may be Infinity), or on an abort. To wait for replies, pass `afterRunning` as the timer. */
export class Latch {
  readonly settled: Promise<undefined>;
  readonly #timer: Timer | undefined;
  readonly #ends: Ends;
  #resolve: ((value: undefined) => void) | undefined;

  constructor(clock: Clock, timeoutMs: number, ends: Ends = NO_ENDS, timer: typeof after = after) {
    this.settled = new Promise((resolve) => (this.#resolve = resolve));
    this.#ends = ends;
    if (timeoutMs < Infinity) this.#timer = timer(clock, timeoutMs, () => this.settle());
    for (const signal of ends) {
      if (signal === undefined) continue;
      const listener = listeners.get(signal) ?? new AbortListener();
      if (listener.size === 0) signal.addEventListener("abort", listener.wake);
      listeners.set(signal, listener.add(this));
    }
    if (hasAborted(ends)) this.settle();
  }

  settle(): void {
    this.#timer?.cancel();
    for (const signal of this.#ends) {
      if (signal === undefined) continue;
      const listener = listeners.get(signal);
      if (listener?.has(this) !== true) continue;
      listener.delete(this);
      if (listener.size === 0) signal.removeEventListener("abort", listener.wake);
    }
    this.#resolve?.(undefined);
  }
}

/** Settles at a deadline that may move on: it is read again whenever it seems to have come. */
export function latchUntil(clock: Clock, deadline: () => Instant, ends: Ends): Latch {
  let at = deadline();
  return new Latch(clock, at - clock.now(), ends, (_, __, settle) => {
    const check = (): void => {
      const former = at;
      at = deadline();
      if (at > former) timer = clock.at(at, check);
      else settle();
    };
    let timer = clock.at(at, check);
    return { cancel: () => timer.cancel() };
  });
}

export function sleep(clock: Clock, delayMs: number, ends?: Ends): Promise<void> {
  return new Latch(clock, delayMs, ends).settled;
}

/** Races the work against a latch. Resolves to undefined if the latch wins; the work is not cancelled. */
export function within<T>(clock: Clock, ms: number, work: Promise<T>, ends?: Ends): Promise<T | undefined> {
  const latch = new Latch(clock, ms, ends);
  const first = Promise.race([latch.settled, work]);
  const settle = (): void => latch.settle();
  first.then(settle, settle);
  return first;
}
