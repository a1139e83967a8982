/** Holds a lock for as long as a generator is iterated. */
import { createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());

export async function* pages(count: number): AsyncGenerator<string> {
  await using lease = await locker.acquire("export");
  for (let page = 0; page < count; page++) {
    lease.signal.throwIfAborted();
    yield await exportPage(page, lease.fence);
  }
}

// From here on: what your application supplies.
declare function exportPage(page: number, fence: number): Promise<string>;
