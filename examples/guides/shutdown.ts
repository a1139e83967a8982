/** A long job that stops between two steps on SIGTERM, so that another process can go on at once. */
import { closeOnSignals, createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());
closeOnSignals(locker, { withinMs: 25_000 });

export function importAll(): Promise<void> {
  return locker.using("import", { waitMs: Infinity }, async ({ signal }) => {
    while (await importNextBatch()) signal.throwIfAborted();
  });
}

// From here on: what your application supplies.
declare function importNextBatch(): Promise<boolean>;
