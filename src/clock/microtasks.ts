import { nextMicrotask } from "./clock.ts";

/** Opening a session and sending its first queries takes fewer than ten. */
const MICROTASKS = 32;

/**
 * Runs `run` once the promises of the present callback have had their turns, and before the program's next step. An immediate would come
 * after that step (L12). `process.nextTick` would be exact, but fake timers replace it. `run` must not throw.
 */
export function afterMicrotasks(run: () => void): void {
  let left = MICROTASKS;
  const countDown = (): void => (--left > 0 ? nextMicrotask(countDown) : run());
  nextMicrotask(countDown);
}
