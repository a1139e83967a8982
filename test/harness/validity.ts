/** Measures how much of its TTL a locker relies on. */
import { waitForValue } from "../../lab/chaos/machine/wait-for.ts";
import type { Locker } from "../../src/index.ts";

/** Replies that take this long leave less than `validityOfQuickGrant`. */
export const SLOW_MS = 300;

/** At least 100 ms below the validity of an instant grant, and at most half of `SLOW_MS`. */
export function validityOfQuickGrant(locker: Locker): Promise<number> {
  const measure = async () => {
    const began = performance.now();
    await using lease = await locker.acquire("measured");
    const remainingMs = Math.floor(lease.remainingMs());
    return performance.now() - began < 45 ? remainingMs - 100 : undefined;
  };
  return waitForValue(measure, { what: "a quick grant" });
}
