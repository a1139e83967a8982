/** Timers and clocks for sandboxed tests. Time passes only while a test waits, so the load of the machine changes no result. */
import { AsyncResource } from "node:async_hooks";

import { TimerQueue } from "../../src/clock/timer-queue.ts";

type Callback = (...args: unknown[]) => void;

const EPOCH_MS = Date.UTC(2030, 0);
const UPTIME_MS = 3_600_000;
/** Each reading takes this long, so that a loop that waits for the clock ends. */
const READING_MS = 0.001;

export class TestTime {
  #now = 1_000;
  readonly #queue = new TimerQueue();

  get nowMs(): number {
    return this.#now;
  }

  /** Runs the next timer; false if none is due by `endMs`. */
  step(endMs: number): boolean {
    const next = this.#queue.next();
    if (next === undefined || next > endMs) return false;
    this.#now = Math.max(this.#now, next);
    this.#queue.takeDue(this.#now)?.();
    return true;
  }

  readonly timers = {
    setTimeout: (run: Callback, ms = 1, ...args: unknown[]) => this.#set(() => run(...args), delayOf(ms)),
    setInterval: (run: Callback, ms = 1, ...args: unknown[]) =>
      this.#set(() => run(...args), delayOf(ms), true),
    setImmediate: (run: Callback, ...args: unknown[]) => this.#set(() => run(...args), 0),
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate: clear,
  };

  readonly performance = { timeOrigin: EPOCH_MS, now: () => this.#read() };

  readonly Date = new Proxy(Date, {
    get: (real, name) => (name === "now" ? () => this.#wallMs() : Reflect.get(real, name)),
    construct: (real, args) => Reflect.construct(real, args.length > 0 ? args : [this.#wallMs()]),
  });

  /** In seconds, with the two decimals of /proc/uptime. */
  readonly uptime = (): number => Math.floor((UPTIME_MS + this.#read()) / 10) / 100;

  #read(): number {
    return (this.#now += READING_MS);
  }

  #wallMs(): number {
    return Math.floor(EPOCH_MS + this.#read());
  }

  #set(run: () => void, delayMs: number, repeats = false) {
    const ring = AsyncResource.bind(() => {
      if (repeats) timer = this.#queue.add(this.#now + delayMs, ring);
      run();
    });
    let timer = this.#queue.add(this.#now + delayMs, ring);
    const handle = { close: () => timer.cancel(), ref: () => handle, unref: () => handle };
    return handle;
  }
}

function clear(handle?: { close(): void }): void {
  handle?.close();
}

/** As Node does. */
function delayOf(ms: number): number {
  return ms >= 1 && ms < 2 ** 31 ? ms : 1;
}
