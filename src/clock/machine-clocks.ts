/** The machine's clocks and timers, captured at load time: on a test's fake clock, a lease would never expire. */
import { closeSync, openSync, readSync } from "node:fs";
import { performance } from "node:perf_hooks";
import * as nodeTimers from "node:timers";

import { v4 as uuid } from "uuid";

import type { Alarm, ClockSource, Entropy } from "./clock.ts";

const loaded = { ...nodeTimers };
/** False if fakes were installed first. Timers then use the current globals, since the fakes may be removed later. */
const areTimersReal = !isFake(loaded.setTimeout);

/** Epoch ms. If `Date` is faked, it is derived from the monotonic clock. */
export const wallMs: () => number = isFake(Date)
  ? () => Math.floor(performance.timeOrigin + performance.now())
  : Date.now.bind(Date);

/** Detects `@sinonjs/fake-timers` (Vitest, Jest, sinon) and legacy Jest mocks. */
function isFake(global: object): boolean {
  return "clock" in global || "_isMockFunction" in global;
}

export class MachineClocks implements ClockSource {
  readonly monotonicMs: () => number = monotonicMs;
  readonly wallMs: () => number = wallMs;
  readonly alarm: ClockSource["alarm"] = alarm;
  readonly #buffer = Buffer.alloc(64);
  /** Linux only: on macOS and Windows the monotonic clock counts suspends. */
  #uptimeDescriptor = openUptime();

  close(): void {
    const descriptor = this.#uptimeDescriptor;
    this.#uptimeDescriptor = undefined;
    try {
      if (descriptor !== undefined) closeSync(descriptor);
    } catch {
      // A dead FUSE file system (lxcfs) fails every call, but the descriptor is closed anyway.
    }
  }

  /** Node runs immediates right after it has read its sockets. */
  whenRead(run: () => void): void {
    timers().setImmediate(run);
  }

  /** os.uptime() would reopen the file on every call. */
  bootMs(): number | undefined {
    if (this.#uptimeDescriptor === undefined) return undefined;
    const length = readSync(this.#uptimeDescriptor, this.#buffer, 0, this.#buffer.length, 0);
    const text = this.#buffer.toString("latin1", 0, length);
    return UPTIME.test(text) ? Number.parseFloat(text) * 1_000 : Number.NaN;
  }
}

/** Seconds since boot, followed by the idle time. */
const UPTIME = /^\d+\.\d\d /;

function openUptime(): number | undefined {
  try {
    return openSync("/proc/uptime", "r");
  } catch {
    return undefined;
  }
}

function timers(): Pick<typeof loaded, "setTimeout" | "clearTimeout" | "setImmediate"> {
  return areTimersReal ? loaded : globalThis;
}

function alarm(delayMs: number, ring: () => void): Alarm {
  const { setTimeout, clearTimeout } = timers();
  // A DOM's setTimeout returns a number.
  const timeout: Partial<Pick<NodeJS.Timeout, "ref" | "unref">> | number = setTimeout(ring, delayMs);
  return {
    cancel: () => clearTimeout(timeout as NodeJS.Timeout),
    hold: (isNeeded) => {
      if (typeof timeout === "object") void (isNeeded ? timeout.ref?.() : timeout.unref?.());
    },
  };
}

/** Sleeps on the global timers, as other libraries do. Never for decisions on locks. */
export async function pause(delayMs: number): Promise<void> {
  for (let leftMs = delayMs; leftMs > 0; leftMs -= TIMER_MS_MAX)
    await new Promise<void>((resolve) => setTimeout(resolve, Math.min(leftMs, TIMER_MS_MAX)));
}

/** A timer that does not keep the process alive. */
export function unlessIdle(delayMs: number, run: () => void): void {
  alarm(delayMs, run).hold(false);
}

/** Node runs a longer timeout after 1 ms. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export function monotonicMs(): number {
  return performance.now();
}

export function wallTime(): string {
  return new Date(wallMs()).toISOString();
}

/** Epoch µs that never go back, even if the wall clock does. */
export function processMicros(): number {
  return Math.floor((performance.timeOrigin + performance.now()) * 1_000);
}

export const systemEntropy: Entropy = { random: () => Math.random(), unique: () => uuid() };
