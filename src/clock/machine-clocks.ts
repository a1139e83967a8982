/**
 * The machine's time with its timers, which are captured at load time so that fake timers cannot swallow them.
 * Trusted: the kernel relies on this file to report the machine's clocks as they are.
 */
import * as nodeTimers from "node:timers";

import { nextMicrotask, type Timer } from "./clock.ts";
import { isFake, MachineTime, wallMs } from "./machine-time.ts";
import type { Alarm, ClockSource } from "./system-clock.ts";

const loaded = { ...nodeTimers, nextTick: process.nextTick.bind(process) };
/** False if fakes were installed first. Timers then use the current globals, since the fakes may be removed later. */
const areTimersReal = !isFake(loaded.setTimeout);

export class MachineClocks extends MachineTime implements ClockSource {
  readonly alarm: ClockSource["alarm"] = alarm;

  /** Node runs immediates right after it has read its sockets. */
  whenRead(run: () => void): void {
    inNextTurn(run);
  }
}

export function inNextTurn(run: () => void): void {
  timers().setImmediate(run);
}

function timers(): Pick<typeof loaded, "setTimeout" | "clearTimeout" | "setImmediate"> {
  return areTimersReal ? loaded : globalThis;
}

/**
 * Runs `run` once the promises of the present callback have had their turns, and before the program's next step. An immediate would come
 * after that step. `run` must not throw.
 */
export function afterMicrotasks(run: () => void): void {
  nextMicrotask(() => (areTimersReal ? loaded : process).nextTick(run));
}

/** The same for work that must not wait for a fake timer. */
export function afterPromises(run: () => void): void {
  (areTimersReal ? afterMicrotasks : nextMicrotask)(run);
}

function alarm(delayMs: number, ring: () => void): Alarm {
  const { setTimeout, clearTimeout } = timers();
  // A DOM's setTimeout returns a number.
  const timeout: Partial<Pick<NodeJS.Timeout, "ref" | "unref">> | number = setTimeout(ring, delayMs);
  return {
    cancel: () => clearTimeout(timeout as NodeJS.Timeout),
    hold: (isNeeded) => {
      if (typeof timeout === "object") timeout[isNeeded ? "ref" : "unref"]?.();
    },
  };
}

/** Sleeps on the global timers, as other libraries do. Never for decisions on locks. */
export async function pause(delayMs: number): Promise<void> {
  for (let leftMs = delayMs; leftMs > 0; leftMs -= TIMER_MS_MAX)
    await new Promise<void>((resolve) => setTimeout(resolve, Math.min(leftMs, TIMER_MS_MAX)));
}

/** A timer that a test's fake timers control, and that does not keep the process alive. Only for locks on a mock. */
export function fakeableTimer(delayMs: number, run: () => void): Timer {
  if (delayMs > TIMER_MS_MAX) return { cancel: () => {} };
  const { clearTimeout: clear } = globalThis;
  const timeout: Partial<Pick<NodeJS.Timeout, "unref">> = setTimeout(run, delayMs);
  timeout.unref?.();
  return { cancel: () => clear(timeout as NodeJS.Timeout) };
}

/** A timer that does not keep the process alive. */
export function unrefTimeout(delayMs: number, run: () => void): void {
  alarm(delayMs, run).hold(false);
}

/** Runs `run` once the event loop has next read its sockets. Neither wakes the loop nor keeps the process alive. Never on Bun. */
export function unrefImmediate(run: () => void): void {
  if ("Bun" in globalThis) return; // Its loop doesn't sleep while any immediate is pending.
  const immediate: Partial<Pick<NodeJS.Immediate, "unref">> = timers().setImmediate(run);
  immediate.unref?.();
}

/** Node runs a longer timeout after 1 ms. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export function wallTime(): string {
  return new Date(wallMs()).toISOString();
}
