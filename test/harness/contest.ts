/**
 * Clients in one process compete for the same keys. Each grant checks that no older lease is still valid, which is exact since
 * they share one clock.
 */
import { type Lease, type Locker, LockerClosedError } from "../../src/index.ts";
import { Prng } from "../../src/lab/sim/prng.ts";
import { SEED } from "./seed.ts";

export interface Contest {
  /** Grants by key so far. */
  readonly turns: ReadonlyMap<string, number>;
  /** Ends the contest, and returns each violation of exclusion (S1) or fence order (S2). */
  stop(): Promise<readonly string[]>;
}

const HOLD_MS_MAX = 60;
/** One holder in 12 abandons its lock without a release. */
const DEATHS = 12;

export function startContest(lockers: readonly Locker[], keys: readonly string[]): Contest {
  const turns = new Map(keys.map((key) => [key, 0]));
  const leases = new Map<string, Lease[]>(keys.map((key) => [key, []]));
  const breaches: string[] = [];
  let isOver = false;

  const note = (key: string, lease: Lease): void => {
    const former = leases.get(key) ?? [];
    turns.set(key, (turns.get(key) ?? 0) + 1);
    for (const other of former) {
      if (other.isHeld())
        breaches.push(
          `${key}: ${other.fence} is valid for ${other.remainingMs()} ms more, and ${lease.fence} is granted`,
        );
      if (other.fence >= lease.fence)
        breaches.push(`${key}: the fence ${lease.fence} comes after ${other.fence}`);
    }
    leases.set(key, [...former.filter((each) => each.isHeld()), lease]);
  };

  const work = async (locker: Locker, key: string, prng: Prng): Promise<void> => {
    while (!isOver) {
      // Failures are expected: the tests make keys unavailable on purpose.
      const lease = await locker.acquire(key, { waitMs: 500 }).catch((error: unknown) => {
        // A failed test closes its lockers without calling `stop`. Retrying forever would hang the process.
        isOver ||= error instanceof LockerClosedError;
        return undefined;
      });
      if (lease === undefined) continue;
      note(key, lease);
      await pause(prng.between(0, HOLD_MS_MAX));
      if (!prng.chance(1 / DEATHS)) await lease.release();
    }
  };
  const workers = lockers.flatMap((locker, index) =>
    keys.map((key) => work(locker, key, new Prng(`${SEED}/${index}/${key}`))),
  );
  return {
    turns,
    stop: async () => {
      isOver = true;
      await Promise.all(workers);
      return breaches;
    },
  };
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
