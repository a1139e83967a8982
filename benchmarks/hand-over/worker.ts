#!/usr/bin/env node
/** A contending process of the hand-over benchmark. */
import type { Held } from "../../lab/chaos/compare/bindings.ts";
import type { Library } from "../../lab/chaos/compare/libraries.ts";
import { monotonicMs } from "../../lab/chaos/machine/monotonic.ts";
import { sleep } from "../../lab/chaos/machine/wait-for.ts";
import { openInstances, serve } from "../workers.ts";

const libraries = await openInstances();
let held: Held | undefined;

export const methods = serve({
  prepare: () => libraries[0]?.prepare?.(),
  /** Returns the time of the grant. */
  async take(key: string): Promise<number> {
    held = await acquire(libraries[0]!, key, monotonicMs() + PATIENCE_MS);
    if (held === undefined) throw new Error(`a free lock was not acquired within ${PATIENCE_MS} ms`);
    return monotonicMs();
  },
  /** Returns the time at which the release began. */
  async give(): Promise<number> {
    const at = monotonicMs();
    await held?.release();
    return at;
  },
  contend: (key: string, ms: number, sectionMs: number) => {
    const end = monotonicMs() + ms;
    return Promise.all(libraries.map((library) => contend(library, key, end, sectionMs)));
  },
});

const TTL_MS = 10_000;
const PATIENCE_MS = 30_000;

/** Retries until `end`, since some libraries give up earlier. */
async function acquire(library: Library, key: string, end: number, failed = (): void => {}) {
  while (monotonicMs() < end) {
    try {
      return await library.acquire({ key, ttlMs: TTL_MS, automatic: false });
    } catch {
      failed();
    }
  }
  return undefined;
}

async function contend(library: Library, key: string, end: number, sectionMs: number) {
  let turns = 0;
  let failures = 0;
  let longestWaitMs = 0;
  let firstAt: number | undefined;
  while (monotonicMs() < end) {
    const began = monotonicMs();
    const lock = await acquire(library, key, end, () => failures++);
    const at = monotonicMs();
    longestWaitMs = Math.max(longestWaitMs, at - began);
    if (lock === undefined) break;
    firstAt ??= at;
    if (at < end) turns++;
    if (sectionMs > 0) await sleep(sectionMs);
    await lock.release().catch(() => {});
  }
  return { turns, failures, longestWaitMs, firstAt };
}
