/** Which keys a call locks on the nodes, and which of them it shares with other readers. */
import { assert } from "../assert.ts";
import type { AttemptRequest } from "../protocol/attempt.ts";

export type LockKeys = Pick<AttemptRequest, "nodeKeys" | "sharedKeys">;

export function lockKeysOf(keys: readonly string[], shared: unknown, keyPrefix: string): LockKeys {
  const nodeKeys = keyPrefix === "" ? keys : keys.map((key) => keyPrefix + key);
  if (!Array.isArray(shared)) return { nodeKeys, sharedKeys: shared === true ? nodeKeys : undefined };
  const sharedKeys = nodeKeys.filter((_, index) => shared.includes(keys[index]));
  return { nodeKeys, sharedKeys: sharedKeys.length === 0 ? undefined : sharedKeys };
}

type Reentry = Readonly<{ within?: object | undefined; reentrant?: boolean | undefined }>;

/** Re-entry gives a call an existing lease. The call or its locker must opt in, and the lease must hold what the call asks for. */
export function assertCovers(held: LockKeys, wanted: LockKeys, call: Reentry, locker: Reentry): void {
  assert(!!(call.within ?? call.reentrant ?? locker.reentrant), "a call would re-enter a lease unasked");
  for (const key of wanted.nodeKeys) {
    const isEnough = held.sharedKeys?.includes(key) !== true || wanted.sharedKeys?.includes(key) === true;
    assert(held.nodeKeys.includes(key) && isEnough, "a call would re-enter a lease that does not cover it");
  }
}
