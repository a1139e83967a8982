/** Releases the locks that a dead machine has left. */
import { createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());

/** By default, an owner is `host:pid`. So "web-3:*" matches every process on that machine. */
export async function releaseLocksOf(owner: string): Promise<void> {
  for (const lock of await locker.list({ owner })) {
    const wasHeld = await locker.forceRelease(lock);
    console.log(lock.key, lock.owner, wasHeld ? "released" : "ended meanwhile");
  }
}
