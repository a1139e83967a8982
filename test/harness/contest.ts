/**
 * Clients in one process compete for the same keys. Each grant checks that no older lease is still valid, which is exact since
 * they share one clock.
 */
import { type Lease, type Locker, LockerClosedError } from "../../src/index.ts";
import { Prng } from "../../lab/sim/prng.ts";
import { SEED } from "./seed.ts";

export interface Contest {
  /** Grants by key so far. */
  readonly turns: ReadonlyMap<string, number>;
  /** Ends the contest, and returns each violation of exclusion or fence order. */
  stop(): Promise<readonly string[]>;
}

const HOLD_MS_MAX = 60;
/** One holder in 12 abandons its lock without a release. */
const ABANDON_ONE_IN = 12;

export function startContest(lockers: readonly Locker[], keys: readonly string[]): Contest {
  const turns = new Map(keys.map((key) => [key, 0]));
  const leases = new Map<string, Lease[]>(keys.map((key) => [key, []]));
  const violations: string[] = [];
  let isStopped = false;

  const recordGrant = (key: string, lease: Lease): void => {
    const earlier = leases.get(key) ?? [];
    turns.set(key, (turns.get(key) ?? 0) + 1);
    for (const other of earlier) {
      if (other.isHeld())
        violations.push(
          `${key}: ${other.fence} is valid for ${other.remainingMs()} ms more, and ${lease.fence} is granted`,
        );
      if (other.fence >= lease.fence)
        violations.push(`${key}: the fence ${lease.fence} comes after ${other.fence}`);
    }
    leases.set(key, [...earlier.filter((each) => each.isHeld()), lease]);
  };

  const work = async (locker: Locker, key: string, prng: Prng): Promise<void> => {
    while (!isStopped) {
      // Failures are expected: the tests make keys unavailable on purpose.
      const lease = await locker.acquire(key, { waitMs: 500, autoExtend: false }).catch((error: unknown) => {
        // A failed test closes its lockers without calling `stop`. Retrying forever would hang the process.
        isStopped ||= error instanceof LockerClosedError;
        return undefined;
      });
      if (lease === undefined) continue;
      recordGrant(key, lease);
      await pause(prng.between(0, HOLD_MS_MAX));
      if (!prng.chance(1 / ABANDON_ONE_IN)) await lease.release();
    }
  };
  const workers = lockers.flatMap((locker, index) =>
    keys.map((key) => work(locker, key, new Prng(`${SEED}/${index}/${key}`))),
  );
  return {
    turns,
    stop: async () => {
      isStopped = true;
      await Promise.all(workers);
      return violations;
    },
  };
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
