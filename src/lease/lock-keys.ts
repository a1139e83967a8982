/**
 * Which keys a call locks on the nodes, and which of them it shares with other readers.
 * Kernel: mutual exclusion (S1) depends on this file, by which a lease covers the keys that its caller named (spec/audit.md).
 */
import { assert } from "../support/assert.ts";
import type { Configuration, Configured } from "../node/configuration.ts";
import type { SharedKeys } from "../node/lock-node.ts";
import type { AttemptRequest } from "../quorum/attempt.ts";

type NodeKeys = Pick<AttemptRequest, "nodeKeys" | "sharedKeys">;
type Reentry = Readonly<{ within?: object | undefined; reentrant?: boolean | undefined }>;

/**
 * The keys of one call, derived from the caller's own arguments. They travel with the call to its lease, which compares them with the lock
 * that the nodes granted. The private field keeps an altered copy from passing as one.
 */
export class LockKeys {
  /** Each key once, without prefix. */
  readonly keys: readonly string[];
  /** The names on the nodes, in the same order. */
  readonly nodeKeys: readonly string[];
  readonly sharedKeys: SharedKeys;
  readonly #configuration: Configuration | undefined;

  constructor(
    keys: string | readonly string[],
    { shared }: { readonly shared?: unknown },
    { keyPrefix, configuration }: Configured & { readonly keyPrefix: string },
  ) {
    assert((configuration?.keyPrefix ?? keyPrefix) === keyPrefix, "a key would get another prefix");
    this.keys = typeof keys === "string" ? [keys] : [...new Set(keys)];
    this.nodeKeys = keyPrefix === "" ? this.keys : this.keys.map((key) => keyPrefix + key);
    this.sharedKeys = shared === undefined ? undefined : sharedKeysOf(this, shared);
    this.#configuration = configuration;
  }

  /** Of the locker that was called. */
  get configuration(): Configuration | undefined {
    return this.#configuration;
  }

  /** Whether a new lock has all these keys, and shares no other. The order may differ. */
  areLockedBy({ nodeKeys, sharedKeys }: NodeKeys): boolean {
    if (sharedKeys !== this.sharedKeys) return false;
    return nodeKeys === this.nodeKeys || this.nodeKeys.every((key) => nodeKeys.includes(key));
  }
}

function sharedKeysOf({ keys, nodeKeys }: LockKeys, shared: unknown): SharedKeys {
  if (!Array.isArray(shared)) return shared === true ? nodeKeys : undefined;
  const sharedKeys = nodeKeys.filter((_, index) => shared.includes(keys[index]));
  return sharedKeys.length === 0 ? undefined : sharedKeys;
}

/**
 * Re-entry gives a call an existing lease. The call or its locker must opt in, and the lease must hold what the call asks for. It must
 * also be of the same locker: another locker's lease may hold the same names on other servers.
 */
export function assertCovers(
  lease: { readonly lock: NodeKeys; readonly asked: LockKeys },
  { asked }: { readonly asked: LockKeys },
  options: Reentry,
  locker: Reentry,
): void {
  const isWanted = options.within !== undefined || (options.reentrant ?? locker.reentrant) === true;
  assert(isWanted, "a call would re-enter a lease unasked");
  assert(lease.asked.configuration === asked.configuration, "a call would re-enter another locker's lease");
  const held = lease.lock;
  for (const key of asked.nodeKeys) {
    const isEnough = held.sharedKeys?.includes(key) !== true || asked.sharedKeys?.includes(key) === true;
    assert(held.nodeKeys.includes(key) && isEnough, "a call would re-enter a lease that does not cover it");
  }
}
