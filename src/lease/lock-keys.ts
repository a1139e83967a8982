/**
 * Which keys a call locks on the nodes, and which of them it shares with other readers.
 * Kernel: one holder depends on this file, by which a lease covers the keys that its caller named.
 */
import { listOf } from "../support/unordered.ts";

/** Those of a lock's keys that it shares with other readers; undefined if there are none. */
export type SharedKeys = readonly string[] | undefined;

export function isShared(shared: SharedKeys, key: string): boolean {
  return shared?.includes(key) === true;
}

/** The keys of one call. The object travels with the call to its lease, and shows whose lease that is. */
export class LockKeys {
  /** Each key once, without prefix. */
  readonly keys: readonly string[];
  /** The names on the nodes, in the same order. */
  readonly nodeKeys: readonly string[];
  readonly sharedKeys: SharedKeys;

  constructor(
    keys: string | readonly string[],
    { shared }: { readonly shared?: unknown },
    { keyPrefix }: { readonly keyPrefix: string },
  ) {
    this.keys = typeof keys === "string" ? listOf(keys) : [...new Set(keys)];
    this.nodeKeys = keyPrefix === "" ? this.keys : this.keys.map((key) => keyPrefix + key);
    this.sharedKeys = shared === undefined ? undefined : sharedKeysOf(this, shared);
  }
}

function sharedKeysOf({ keys, nodeKeys }: LockKeys, shared: unknown): SharedKeys {
  if (!Array.isArray(shared)) return shared === true ? nodeKeys : undefined;
  const sharedKeys = nodeKeys.filter((_, index) => shared.includes(keys[index]));
  return sharedKeys.length === 0 ? undefined : sharedKeys;
}
