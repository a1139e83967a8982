import { ConfigError } from "../errors.ts";
import { Lease } from "../lease/lease.ts";
import type { Callback } from "./callbacks.ts";
import type { ExecutionResult, ExecutionStats } from "./errors.ts";
import type { Settings } from "./settings.ts";

/** The Redlock instance of a lock. */
export interface LockOrigin {
  readonly settings: Settings;
  release(lock: Lock, callback?: Callback<ExecutionResult> | Partial<Settings>): Promise<ExecutionResult>;
  extend(lock: Lock, duration: number, callback?: Callback<Lock> | Partial<Settings>): Promise<Lock>;
  unlock(lock: Lock, callback?: Callback<ExecutionResult>): Promise<ExecutionResult>;
}

/** A redlock lock, backed by a lease. Only `acquire` and `extend` create one. */
export class Lock {
  /** The instance that made the lock. */
  readonly redlock: LockOrigin;
  /** The keys. */
  readonly resources: string[];
  /** The value of the lock keys on the nodes. */
  readonly value: string;
  /** The statistics of each attempt. */
  readonly attempts: readonly Promise<ExecutionStats>[];
  /** The expiry, in ms since the epoch; 0 after release or extension. The lease itself ignores the wall clock. */
  expiration: number;
  /** The lease of the lock, with `fence`, `signal`, `verify()` and more. */
  readonly lease: Lease;

  /** @internal */
  constructor(redlock: LockOrigin, lease: Lease, expiration: number, attempts: Lock["attempts"]) {
    if (!(lease instanceof Lease))
      throw new ConfigError(
        "a Lock cannot be constructed: call acquire, or move a lock with lease.detach() and adopt()",
      );
    this.redlock = redlock;
    this.resources = [...lease.keys];
    this.value = lease.holder;
    this.attempts = attempts;
    this.expiration = expiration;
    this.lease = lease;
  }

  /** The fencing token, larger than any earlier one for these resources. */
  get fence(): number {
    return this.lease.fence;
  }

  /** The name of `resources` in redlock 4. */
  get resource(): string | string[] {
    return this.resources.length === 1 ? (this.resources[0] ?? "") : this.resources;
  }

  /** As `redlock.release`. */
  release(callback?: Callback<ExecutionResult> | Partial<Settings>): Promise<ExecutionResult> {
    return this.redlock.release(this, callback);
  }

  /** As `redlock.extend`. */
  extend(duration: number, callback?: Callback<Lock> | Partial<Settings>): Promise<Lock> {
    return this.redlock.extend(this, duration, callback);
  }

  /** redlock 4's `release`. */
  unlock(callback?: Callback<ExecutionResult>): Promise<ExecutionResult> {
    return this.redlock.unlock(this, callback);
  }
}
