/** Builds an archive in synchronous steps, each of which may take longer than the lock's TTL. */
import { setImmediate as nextTurn } from "node:timers/promises";

import { createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());

export async function exportMonths(months: readonly string[]): Promise<void> {
  await locker.using("export", { maxBlockMs: 30_000 }, async ({ fence, signal }) => {
    for (const month of months) {
      const archive = buildArchive(month); // Blocks the event loop for up to 30 s.
      signal.throwIfAborted();
      await upload(archive, fence);
      await nextTurn(); // Ends the block, even if `upload` did no I/O.
    }
  });
}

// From here on: what your application supplies.
declare function buildArchive(month: string): string;
declare function upload(archive: string, fence: number): Promise<void>;
