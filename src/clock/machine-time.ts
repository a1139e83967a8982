/**
 * The machine's clocks, captured at load time: on a test's fake clock, a lease would never expire.
 * Kernel: one holder depends on this file.
 */
import { closeSync, openSync, readSync } from "node:fs";
import { performance } from "node:perf_hooks";

import { v4 as uuid } from "uuid";

import type { Entropy } from "./clock.ts";

export const monotonicMs: () => number = performance.now.bind(performance);

/** Epoch ms. If `Date` is faked, it is derived from the monotonic clock. */
export const wallMs: () => number = isFake(Date)
  ? () => Math.floor(performance.timeOrigin + performance.now())
  : Date.now.bind(Date);

/** Detects `@sinonjs/fake-timers` (Vitest, Jest, sinon) and legacy Jest mocks. */
export function isFake(global: object): boolean {
  return "clock" in global || "_isMockFunction" in global;
}

export class MachineTime {
  readonly monotonicMs: () => number = monotonicMs;
  readonly wallMs: () => number = wallMs;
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

/** Epoch µs that never go back, even if the wall clock does. */
export function processMicros(): number {
  return Math.floor((performance.timeOrigin + performance.now()) * 1_000);
}

export const systemEntropy: Entropy = { random: () => Math.random(), unique: uuid };
