#!/usr/bin/env node
/**
 * A child process whose lockers wait for keys that its parent holds. In the parent's event loop, their retries would delay the
 * holder's requests past the clock window.
 */
import * as current from "../../src/index.ts";
import { serveClient } from "../../lab/chaos/machine/processes.ts";

/** The first argument, as JSON. */
export interface Rivalry {
  readonly options: current.LockerOptions;
  /** The URL of the last release, which competes beside the current code. */
  readonly released: string;
  readonly keys: readonly string[];
  /** The name of a semaphore with one permit. */
  readonly semaphore: string;
}

const { options, released, keys, semaphore } = JSON.parse(process.argv[2] ?? "") as Rivalry;
const builds = [current, (await import(released)) as typeof current];
const FOREVER = { waitMs: Infinity };
const lockers: current.Locker[] = [];
const calls: Promise<unknown>[] = [];
const won: string[] = [];

serveClient({
  /** Opens one more locker of each build. A call that fails ends this process with its error. */
  join() {
    for (const { createLocker } of builds) {
      const locker = createLocker(options);
      lockers.push(locker);
      calls.push(
        ...keys.map((key) => locker.using(key, FOREVER, () => won.push(key))),
        locker.semaphore(semaphore, { permits: 1 }).using(FOREVER, () => won.push(semaphore)),
      );
    }
  },
  /** The keys won so far. An empty list proves nothing until every locker can lock again, so each first takes a free key. */
  async won() {
    for (const locker of lockers) await locker.using("free", FOREVER, () => {});
    return won;
  },
  untilAllHaveWon: () => Promise.all(calls),
});
