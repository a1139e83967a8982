import type { Locker } from "../../src/locker/locker.ts";
import type { Semaphore } from "../../src/locker/semaphore/semaphore.ts";

/** Lockers hold semaphore state weakly. Without this reference, garbage collection would make runs nondeterministic. */
const kept = new WeakMap<Locker, Semaphore>();

/** Keeps one semaphore alive for as long as its locker. */
export function semaphoreOf(locker: Locker, key: string, permits: number): Semaphore {
  const semaphore = locker.semaphore(key, { permits });
  kept.set(locker, semaphore);
  return semaphore;
}
