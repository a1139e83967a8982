/** Helpers for expected errors. */
import { expect } from "vitest";

import type { Lease, NodeReport } from "../../src/index.ts";
import { sleep } from "../../lab/chaos/machine/wait-for.ts";

/** Resolves to the rejection, and fails the test if the promise resolves. */
export function failure(promise: Promise<unknown>): Promise<Error & { nodes?: readonly NodeReport[] }> {
  return promise.then(
    () => Promise.reject(new Error("expected a rejection")),
    (error: unknown) => error as Error,
  );
}

/** The message of an error without the code that every message ends with. */
export function wordsOf(error: unknown): string {
  const { code, message } = error as Error & { readonly code: string };
  const [, words = "", end] = /^(.*?)(?:;|\s)\s*code: (\w+)$/s.exec(message) ?? [];
  expect(end, message).toBe(code);
  return words;
}

/** Also resolves if the signal has already aborted. */
export function aborted(signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => signal.addEventListener("abort", () => resolve(), { once: true }));
}

/** Half of the least time by which a signal precedes the end of its lease. */
const LEAD_MS = 25;

/** Whether the signal aborts before a timer that is due shortly before the lease expires. A busy machine delays both, but keeps their order. */
export async function isSignalledInTime(lease: Lease): Promise<boolean> {
  let isSignalled = false;
  lease.signal.addEventListener("abort", () => (isSignalled = true));
  while (lease.remainingMs() > LEAD_MS) await sleep(lease.remainingMs() - LEAD_MS);
  // After a stall in the middle of a turn, the overdue timers have yet to run.
  await sleep(1);
  return isSignalled;
}
