/** The measured loops. The work under each lock is empty. */
import type { Locker } from "../../src/index.ts";
import { cpuUs } from "../counters.ts";
import { TTL_MS, type Using } from "./using.ts";

const work = async (): Promise<void> => {};

let keys = 0;
/** About as long as a key with a UUID, and never used before. */
export const newKey = (): string => `order:${process.pid}:${String(keys++).padStart(28, "0")}`;

/** The duration in ms of each of `count` consecutive locks. */
export async function lockTimes(using: Using, count: number): Promise<number[]> {
  const times: number[] = [];
  while (times.length < count) {
    const began = performance.now();
    await using(newKey(), work);
    times.push(performance.now() - began);
  }
  return times;
}

export type Counted = Readonly<Record<"done" | "failed" | "tookMs" | "cpuUs", number>>;

/** Keeps `atOnce` calls in flight for `ms`. A failed call costs its time, and is not counted as done. */
async function loop(call: (lane: number) => Promise<unknown>, atOnce: number, ms: number): Promise<Counted> {
  let [done, failed] = [0, 0];
  const [cpu, began] = [cpuUs(), performance.now()];
  const run = async (_: unknown, lane: number): Promise<void> => {
    while (performance.now() < began + ms)
      try {
        await call(lane);
        done++;
      } catch {
        failed++;
      }
  };
  await Promise.all(Array.from({ length: atOnce }, run));
  return { done, failed, tookMs: performance.now() - began, cpuUs: cpuUs() - cpu };
}

/** The main load: `using`, each time on a new key. */
export const load = (using: Using, atOnce: number, ms: number) =>
  loop(() => using(newKey(), work), atOnce, ms);

export async function extensions(locker: Locker, atOnce: number, ms: number): Promise<Counted> {
  const take = () => locker.acquire(newKey(), { autoExtend: false });
  const leases = await Promise.all(Array.from({ length: atOnce }, take));
  const counted = await loop((lane) => leases[lane]!.extend(TTL_MS), atOnce, ms);
  await Promise.all(leases.map((lease) => lease.release()));
  return counted;
}

/** All calls want one key. */
export async function contend(using: Using, atOnce: number, ms: number) {
  const waits: number[] = [];
  const turn = async (): Promise<void> => {
    const asked = performance.now();
    await using("contended", work);
    waits.push(performance.now() - asked);
  };
  return { ...(await loop(turn, atOnce, ms)), waits };
}

export const perSecond = ({ done, tookMs }: Pick<Counted, "done" | "tookMs">): number =>
  (1_000 * done) / tookMs;
