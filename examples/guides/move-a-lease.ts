/** One process locks an upload, and another finishes it under the same lease. */
import { createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());

export async function beginUpload(id: number): Promise<string> {
  const lease = await locker.acquire(`upload:${id}`);
  return JSON.stringify(await lease.detach());
}

// In the process that receives the message:
export async function finishUpload(id: number, message: string): Promise<void> {
  await using lease = await locker.adopt(JSON.parse(message));
  await storeUpload(id, lease.fence);
}

// From here on: what your application supplies.
declare function storeUpload(id: number, fence: number): Promise<void>;
