import type { Locker, Semaphore } from "../../src/index.ts";

/** The key of the semaphore of a run. */
export const POOL = "pool";

/** Lockers hold semaphore state weakly. Without this reference, garbage collection would make runs nondeterministic. */
const kept = new WeakMap<Locker, Semaphore>();

/** Keeps one semaphore alive for as long as its locker. */
export function semaphoreOf(locker: Locker, key: string, permits: number): Semaphore {
  const semaphore = locker.semaphore(key, { permits });
  kept.set(locker, semaphore);
  return semaphore;
}
