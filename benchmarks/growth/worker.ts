/** A process with some instances of one library, each with a connection of its own, that holds many locks or makes many calls at once. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import { monotonicMs } from "../../src/lab/chaos/machine/monotonic.ts";
import { serveClient } from "../../src/lab/chaos/machine/processes.ts";
import { sleep } from "../../src/lab/chaos/machine/wait-for.ts";
import { type Library, type LibraryName, openLibrary } from "../../src/lab/chaos/compare/libraries.ts";
import type { Held } from "../../src/lab/chaos/compare/bindings.ts";

/** What many calls came to. */
export interface Served {
  readonly served: number;
  readonly failed: number;
  /** When the last one had its lock. */
  readonly lastAt: number;
}

const [name = "holdfast single", urls = "[]", instances = "1"] = process.argv.slice(2);
const libraries = await Promise.all(
  Array.from({ length: Number(instances) }, () =>
    // Lifts the limit on waiting calls.
    openLibrary(name as LibraryName, JSON.parse(urls) as string[], { queueLengthMax: 1_000_000 }),
  ),
);
// What a library rejects without being asked must not end a measurement.
process.on("unhandledRejection", () => {});
setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

const TTL_MS = 10_000;
const AT_ONCE = 100;
const RETRY_MS = 100;
const held: Held[] = [];
let lost = 0;

serveClient({
  prepare: () => first().prepare?.(),
  hold,
  lost: () => lost + held.filter(({ lease }) => lease?.isHeld() === false).length,
  /** Resolves with when it began to give them back. */
  async giveBack(): Promise<number> {
    const at = monotonicMs();
    await Promise.all(held.splice(0).map((lock) => lock.release().catch(() => {})));
    return at;
  },
  cpuMs: () => process.cpuUsage().user / 1_000 + process.cpuUsage().system / 1_000,
  /** The share of a core that this process takes, in percent. */
  async watch(ms: unknown): Promise<number> {
    const [cpu, began] = [process.cpuUsage(), performance.now()];
    await sleep(Number(ms));
    const { user, system } = process.cpuUsage(cpu);
    return (user + system) / 10 / (performance.now() - began);
  },
  call: (keys: unknown, calls: unknown, patienceMs: unknown) =>
    callAll(String(keys), Number(calls), Number(patienceMs)),
});

/** Takes self-extending locks. Resolves to KB of memory per lock, or null after `patienceMs`. */
async function hold(keys: unknown, locks: unknown, patienceMs: unknown): Promise<number | null> {
  const library = first();
  // What the first lock brings along is no part of the others.
  await (await taken(library, "first")).release();
  const before = memory();
  const until = monotonicMs() + Number(patienceMs);
  let next = 0;
  const take = async (): Promise<void> => {
    while (next < Number(locks) && monotonicMs() < until)
      held.push(await taken(library, keyOf(String(keys), next++)));
  };
  await Promise.race([Promise.all(Array.from({ length: AT_ONCE }, take)), sleep(Number(patienceMs))]);
  if (held.length < Number(locks)) return null;
  return (memory() - before) / 1_024 / Number(locks);
}

/** These locks are uncontended, so a failure comes from a busy machine and is retried. */
async function taken(library: Library, key: string): Promise<Held> {
  for (;;)
    try {
      return await library.acquire({
        key,
        ttlMs: TTL_MS,
        waitMs: 60_000,
        automatic: true,
        lost: () => lost++,
      });
    } catch {
      await sleep(RETRY_MS);
    }
}

/** All in one moment; who has the lock gives it back at once. */
async function callAll(keys: string, calls: number, patienceMs: number): Promise<Served> {
  let [served, failed, lastAt] = [0, 0, monotonicMs()];
  const call = async (_: unknown, index: number): Promise<void> => {
    try {
      const library = libraries[index % libraries.length] ?? first();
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

/** `each:*` is a key of its own for each; everything else is one key. */
function keyOf(keys: string, index: number): string {
  return keys.endsWith("*") ? `${keys}${index}` : keys;
}

function first(): Library {
  const [library] = libraries;
  if (library === undefined) throw new Error("there is no instance");
  return library;
}

function memory(): number {
  collect();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}
