/** Searches share the index, and a rebuild has it alone. */
import { createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());
const waitMs = 60_000; // Outlasts a rebuild, and the lock of a crashed process.

export function search(word: string): Promise<string[]> {
  return locker.using("index", { shared: true, waitMs }, () => readIndex(word));
}

export function rebuild(): Promise<void> {
  return locker.using("index", { waitMs }, async (lease) => {
    await writeIndex(lease.fence);
    await lease.downgrade(); // Admits readers, with no writer in between.
    await checkIndex(lease.fence);
  });
}

// From here on: what your application supplies.
declare function readIndex(word: string): Promise<string[]>;
declare function writeIndex(fence: number): Promise<void>;
declare function checkIndex(fence: number): Promise<void>;
