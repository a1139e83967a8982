/** Cleans up, unless another process is doing that. */
import { createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());

export async function cleanUp(): Promise<string> {
  const result = await locker.tryUsing("cleanup", { maxHoldMs: 60_000 }, () => deleteOldRows());
  return result.ran ? `${result.value} rows deleted` : "Another process is cleaning up.";
}

// From here on: what your application supplies.
declare function deleteOldRows(): Promise<number>;
