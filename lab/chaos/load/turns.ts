/** The client side of a load measurement: lockers with separate connections take turns. */
import { createLocker, type Locker, type LockerOptions } from "../../../src/index.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import { sleep } from "../machine/wait-for.ts";

export interface TurnsPlan {
  readonly locker: LockerOptions;
  /** One locker for each; several may want the same key. */
  readonly keys: readonly string[];
  /** How long each turn keeps the lock. */
  readonly sectionMs: number;
  readonly forMs: number;
}

/** One locker's result, on the shared monotonic clock. */
export interface Turns {
  readonly key: string;
  readonly from: number;
  /** The end of its last turn. */
  readonly to: number;
  /** The total time spent under the lock. */
  readonly workedMs: number;
  readonly waitsMs: readonly number[];
  readonly failures: number;
}

/** Cached by options and index, to reuse connections. */
const lockers = new Map<string, Locker>();

export async function takeTurns(plan: TurnsPlan): Promise<Turns[]> {
  const own = plan.keys.map((_, index) => lockerFor(plan.locker, index));
  // A locker that connects too slowly shows as failed turns.
  await Promise.allSettled(own.map((locker) => locker.ready()));
  const over = new AbortController();
  const timer = setTimeout(() => over.abort(), plan.forMs);
  try {
    return await Promise.all(
      own.map((locker, index) => turnsOf(locker, plan.keys[index] ?? "", plan.sectionMs, over.signal)),
    );
  } finally {
    clearTimeout(timer);
  }
}

function lockerFor(options: LockerOptions, index: number): Locker {
  const name = `${JSON.stringify(options)} ${index}`;
  const known = lockers.get(name);
  const locker = known ?? createLocker(options);
  lockers.set(name, locker);
  return locker;
}

async function turnsOf(locker: Locker, key: string, sectionMs: number, signal: AbortSignal): Promise<Turns> {
  const from = monotonicMs();
  const waitsMs: number[] = [];
  let [to, workedMs, failures] = [from, 0, 0];
  while (!signal.aborted) {
    const asked = monotonicMs();
    try {
      const lease = await locker.acquire(key, { signal });
      const began = monotonicMs();
      if (sectionMs > 0) await sleep(sectionMs);
      workedMs += monotonicMs() - began;
      await lease.release();
      to = monotonicMs();
      waitsMs.push(began - asked);
    } catch {
      // A wait that the end of the run aborts is not a failure.
      if (!signal.aborted) failures++;
    }
  }
  return { key, from, to, workedMs, waitsMs, failures };
}
