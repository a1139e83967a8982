/** The commands wait on the clock of the process's connections, which outlives each of their lockers. */
import * as latch from "../clock/latch.ts";
import { machine } from "../locker/environment.ts";

/** Resolves early on an abort. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return latch.sleep(machine.servers().clock(), ms, [signal]);
}

/** Resolves to undefined if the work takes longer. The timer doesn't keep the process alive. */
export function within<T>(ms: number, work: Promise<T>): Promise<T | undefined> {
  return latch.within(machine.servers().clock(true), ms, work);
}

/** Epoch ms as ISO 8601; null for a number that is no date. */
export function isoTime(ms: number): string | null {
  // oxlint-disable-next-line no-restricted-globals -- It formats a time, and reads no clock.
  return new Date(ms).toJSON();
}
