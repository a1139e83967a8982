/** For files whose tests mostly wait, and so run side by side. `afterEachTest` would stop the servers of all of them at once. */
import { afterAll } from "vitest";

import type { CleanUp } from "./clean-up.ts";

/** Registers an `afterAll` hook in the calling file, which cleans up in reverse order. */
export function afterAllTests(): CleanUp {
  const cleanUps: (() => unknown)[] = [];
  afterAll(async () => {
    for (const action of cleanUps.splice(0).reverse()) await action();
  });
  return (action) => void cleanUps.push(action);
}
