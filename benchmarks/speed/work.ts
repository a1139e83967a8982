/** The measured loops. */
import { cpuUs } from "../counters.ts";
import { type Contestant, TTL_MS } from "./contestants.ts";

type Pairs = Pick<Contestant, "pair">;

const loadKey = (index: number): string => `load:${index}`;

/** The duration in ms of each of `pairs` sequential pairs. */
export async function pairTimes({ pair }: Pairs, keys: string, pairs: number): Promise<number[]> {
  const times: number[] = [];
  for (let i = 0; i < pairs; i++) {
    const began = performance.now();
    // On a busy machine a library may give up; the time that it took still counts.
    await pair(`${keys}:${i}`).catch(() => {});
    times.push(performance.now() - began);
  }
  return times;
}

/** Keeps `atOnce` locks on separate keys in flight for `ms`. */
export async function load({ pair }: Pairs, atOnce: number, ms: number) {
  const doneAt: number[] = [];
  const [cpu, began] = [cpuUs(), performance.now()];
  const end = began + ms;
  const work = async (index: number): Promise<void> => {
    while (performance.now() < end) {
      // A failed pair costs the library time but does not end the run.
      await pair(loadKey(index)).then(
        () => doneAt.push(performance.now()),
        () => {},
      );
    }
  };
  await Promise.all(Array.from({ length: atOnce }, (_, index) => work(index)));
  const usedUs = cpuUs() - cpu;
  const tookMs = performance.now() - began;
  const bestPerSecond =
    bestWindow(doneAt, Math.max(WINDOW_PAIRS, 2 * atOnce)) ?? (1_000 * doneAt.length) / tookMs;
  return { pairs: doneAt.length, tookMs, cpuUs: usedUs, bestPerSecond };
}

let newKeys = 0;

/** As `load`, but each lock has a key that was never used. */
export function loadOfNewKeys({ pair }: Pairs, atOnce: number, ms: number): ReturnType<typeof load> {
  return load({ pair: () => pair(`order:${String(newKeys++).padStart(34, "0")}`) }, atOnce, ms);
}

/** Keeps `atOnce` extensions of separate locks in flight for `ms`. Each counts as a pair. */
export async function extensions({ hold }: Contestant, atOnce: number, ms: number) {
  if (hold === undefined) throw new Error("this contestant can't hold a lock");
  const keys = Array.from({ length: atOnce }, (_, index) => loadKey(index));
  const locks = new Map(await Promise.all(keys.map(async (key) => [key, await hold(key)] as const)));
  const done = await load({ pair: async (key) => void (await locks.get(key)!.extend!(TTL_MS)) }, atOnce, ms);
  await Promise.all([...locks.values()].map((lock) => lock.release()));
  return done;
}

/** The size of a window. Pairs end in bursts, so it also covers two for each lock in flight. */
const WINDOW_PAIRS = 50;

/** The rate of the fastest window of `pairs` pairs; undefined if the run had fewer. */
function bestWindow(doneAt: readonly number[], pairs: number): number | undefined {
  const times = doneAt.slice(pairs).map((at, index) => at - (doneAt[index] ?? 0));
  return times.length === 0 ? undefined : (1_000 * pairs) / times.reduce((least, ms) => Math.min(least, ms));
}

/** Contenders take and release one key in a loop, and retry when the library gives up. */
export async function contend({ pair }: Pairs, contenders: number, ms: number) {
  const waits: number[] = [];
  let failed = 0;
  const began = performance.now();
  const end = began + ms;
  const work = async (): Promise<void> => {
    while (performance.now() < end) {
      const asked = performance.now();
      await pair("contended").then(
        () => waits.push(performance.now() - asked),
        () => failed++,
      );
    }
  };
  await Promise.all(Array.from({ length: contenders }, work));
  return { pairs: waits.length, failed, tookMs: performance.now() - began, waits };
}
