#!/usr/bin/env node
/** The process of one library. All modules are loaded before the clock starts. */
// holdfast would otherwise load it at its first connection.
import "ioredis";

import { loadContestant, type Name } from "../speed/contestants.ts";
import { newKey } from "../speed/work.ts";
import { serve } from "../workers.ts";

const [name, , ...urls] = process.argv.slice(2);
const open = await loadContestant(name as Name);

export const methods = serve({
  /** Creates the locker or the clients, and resolves to the ms until the first lock is held. */
  async firstLock(): Promise<number> {
    const began = performance.now();
    let lockedAt = NaN;
    await open(urls).using(newKey(), () => Promise.resolve((lockedAt = performance.now())));
    return lockedAt - began;
  },

  /** Like `firstLock`, but keeps the lock, so that no release follows. */
  holdFirstLock(options: object): Promise<void> {
    return new Promise((resolve, reject) => {
      const workForever = () => new Promise(() => resolve());
      open(urls, options).using(newKey(), workForever).catch(reject);
    });
  },
});
