/** Helpers for expected errors. */
import { expect } from "vitest";

import type { NodeReport } from "../../src/index.ts";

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
export function aborted(signal: AbortSignal): Promise<unknown> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => signal.addEventListener("abort", resolve, { once: true }));
}
