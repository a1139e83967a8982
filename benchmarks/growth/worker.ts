#!/usr/bin/env node
/** A process that holds many locks or makes many concurrent calls. */
import type { Held } from "../../lab/chaos/compare/bindings.ts";
import { monotonicMs } from "../../lab/chaos/machine/monotonic.ts";
import { sleep } from "../../lab/chaos/machine/wait-for.ts";
import { cpuPercent, cpuUs } from "../counters.ts";
import { openInstances, serve } from "../workers.ts";
import { memory } from "./memory.ts";

export type Served = Awaited<ReturnType<typeof callAll>>;

const libraries = await openInstances({ queueLengthMax: 1_000_000 });
const first = libraries[0]!;

const TTL_MS = 10_000;
const AT_ONCE = 100;
const RETRY_MS = 100;
const held: Held[] = [];
let lost = 0;

export const methods = serve({
  prepare: () => first.prepare?.(),
  hold,
  lost: () => lost + held.filter(({ lease }) => lease?.isHeld() === false).length,
  /** Returns the time at which the releases began. */
  async releaseAll(): Promise<number> {
    const at = monotonicMs();
    await Promise.all(held.splice(0).map((lock) => lock.release().catch(() => {})));
    return at;
  },
  cpuUs,
  watch: cpuPercent,
  call: callAll,
});

/** Takes self-extending locks. Resolves to KB of memory per lock, or null after `patienceMs`. */
async function hold(keys: string, locks: number, patienceMs: number): Promise<number | null> {
  // Excludes one-time allocations.
  await (await taken("first")).release();
  const before = memory();
  const until = monotonicMs() + patienceMs;
  let next = 0;
  const take = async (): Promise<void> => {
    while (next < locks && monotonicMs() < until) held.push(await taken(keyOf(keys, next++)));
  };
  await Promise.race([Promise.all(Array.from({ length: AT_ONCE }, take)), sleep(patienceMs)]);
  if (held.length < locks) return null;
  return (memory() - before) / 1_024 / locks;
}

/** These locks are uncontended, so a failure comes from a busy machine and is retried. */
async function taken(key: string): Promise<Held> {
  for (;;)
    try {
      return await first.acquire({ key, ttlMs: TTL_MS, waitMs: 60_000, automatic: true, lost: () => lost++ });
    } catch {
      await sleep(RETRY_MS);
    }
}

/** Starts all calls together; each releases immediately. */
async function callAll(keys: string, calls: number, patienceMs: number) {
  let [served, failed, lastAt] = [0, 0, monotonicMs()];
  const call = async (_: unknown, index: number): Promise<void> => {
    try {
      const library = libraries[index % libraries.length] ?? first;
      const terms = { key: keyOf(keys, index), ttlMs: TTL_MS, waitMs: patienceMs, automatic: false };
      const lock = await library.acquire(terms);
      served++;
      lastAt = monotonicMs();
      await lock.release();
    } catch {
      failed++;
    }
  };
  await Promise.all(Array.from({ length: calls }, call));
  return { served, failed, lastAt };
}

/** A trailing `*` gives each call its own key. */
function keyOf(keys: string, index: number): string {
  return keys.endsWith("*") ? `${keys}${index}` : keys;
}
