/**
 * Searches share the lock. The indexer writes under an exclusive lock, then downgrades it, so searches resume
 * while it verifies its work.
 */
import { createLocker, loadConfig } from "holdfast";

/** Stands in for files or a table. It is inconsistent halfway through an update. */
const index = { version: 1, pages: 1 };

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** Three machines that search, and one that builds. */
const searchers = Array.from({ length: 3 }, () => createLocker(loadConfig()));
const indexer = createLocker(loadConfig());

let [searches, tornReads, isDone] = [0, 0, false];

async function search(locker: (typeof searchers)[number]): Promise<void> {
  while (!isDone) {
    await locker.using("search-index", { shared: true, waitMs: 60_000 }, async () => {
      const { version } = index;
      await pause(1); // Reads the pages.
      searches++;
      if (index.pages !== version) tornReads++;
    });
  }
}

async function rebuild(): Promise<void> {
  await indexer.using("search-index", { waitMs: 60_000 }, async (lease) => {
    index.version++;
    await pause(5); // Writes the pages, and sends lease.fence with every write.
    index.pages++;
    await lease.downgrade(); // Searches resume.
    if (index.pages !== index.version) throw new Error("another client has written");
  });
}

const searching = Promise.all(searchers.flatMap((locker) => [search(locker), search(locker)]));
for (let round = 0; round < 3; round++) await rebuild();
isDone = true;
await searching;
console.log(`${searches} searches, ${tornReads === 0 ? "none" : tornReads} in a half-built index`);
console.log(`version ${index.version}`);
await Promise.all([indexer, ...searchers].map((locker) => locker.close()));
