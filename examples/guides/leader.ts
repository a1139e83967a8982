/** Run this on every machine. One of them leads at a time. */
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";

import { closeOnSignals, createLocker, loadConfig, type Term } from "holdfast";

const locker = createLocker(loadConfig());
closeOnSignals(locker); // On SIGTERM, the leader resigns before it exits.

async function schedule({ term, signal }: Term): Promise<void> {
  while (!signal.aborted) {
    await doDueWork(term); // Send `term` with every write.
    await sleep(1_000, undefined, { signal });
  }
}

await locker.lead("scheduler", { value: hostname(), onError: console.error }, schedule);

// From here on: what your application supplies.
declare function doDueWork(term: number): Promise<void>;
