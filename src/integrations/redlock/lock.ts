import { ConfigError } from "../../errors.ts";
import type { Lease } from "../../lease/lease.ts";
import type { Callback } from "./callbacks.ts";
import type { ExecutionResult, ExecutionStats, Version } from "./errors.ts";
import type { Redlock } from "./redlock.ts";
import { listOf } from "./resources.ts";
import type { Settings } from "./settings.ts";

/** The lease and API version of each lock that a call returned. A lock that was rebuilt from its value has no entry. */
export const origins: WeakMap<Lock, { readonly lease: Lease; readonly version: Version }> = new WeakMap();

/** What `release` and `extend` need of a lock, such as one that was stored as JSON. */
export type LockData = Pick<Lock, "resources" | "value" | "expiration">;

/** Typed `any` where redlock 4's declarations and this facade's results differ, so that programs written for either compile. */
// oxlint-disable-next-line typescript/no-explicit-any
export type Loose = any;

/** A redlock lock, backed by a lease. */
export class Lock {
  /** The instance that made the lock. */
  readonly redlock: Redlock;
  /** The resources, as they were given. */
  readonly resources: string[];
  /** The value of the lock keys on the nodes. */
  readonly value: string;
  /** The statistics of each attempt. After a call of redlock 4's API, it is their number, as there. */
  readonly attempts: readonly Promise<ExecutionStats>[];
  /** The expiry, in ms since the epoch; 0 after release or extension. The lease itself ignores the wall clock. */
  expiration: number;
  /** The settings for `extend`, as in `@sesamecare-oss/redlock`; default those of the instance. */
  readonly settings?: Partial<Settings> | undefined;

  /** Rebuilds a lock with the arguments of redlock 4. */
  constructor(
    redlock: Redlock,
    resource: string | string[],
    value: string | null,
    expiration: number,
    attempts?: number,
  );
  /** Rebuilds a lock from its value, to extend or release it in another process. Its earlier holder must stop using it. */
  constructor(
    redlock: Redlock,
    resources: string[],
    value: string,
    attempts: readonly Promise<ExecutionStats>[],
    expiration: number,
    settings?: Partial<Settings>,
  );
  constructor(
    redlock: Redlock,
    resources: string | string[],
    value: string | null,
    attempts: Lock["attempts"] | number,
    expiration: number = 0,
    settings?: Partial<Settings>,
  ) {
    this.redlock = redlock;
    this.resources = listOf(resources);
    this.value = value ?? "";
    this.attempts = typeof attempts === "number" ? [] : attempts;
    this.expiration = typeof attempts === "number" ? attempts : expiration;
    this.settings = settings;
  }

  /** The lease of the lock, with `fence`, `signal`, `verify()` and more. Throws a `ConfigError` for a rebuilt lock that was not extended. */
  get lease(): Lease {
    const lease = origins.get(this)?.lease;
    if (lease === undefined)
      throw new ConfigError("a rebuilt lock has no lease: use the lock that its extend returns");
    return lease;
  }

  /** The fencing token, larger than any earlier one for these resources; 0 for a rebuilt lock, until `extend` returns one with a lease. */
  get fence(): number {
    return origins.get(this)?.lease.fence ?? 0;
  }

  /** The name of `resources` in redlock 4: a string for one resource, otherwise an array. */
  get resource(): Loose {
    return this.resources.length === 1 ? this.resources[0] : this.resources;
  }

  /** As in redlock 4, the lock then stands for these resources. */
  set resource(resource: Loose) {
    Object.assign(this, { resources: listOf(resource) });
    origins.delete(this);
  }

  /** As `redlock.release`. */
  release(callback?: Callback<ExecutionResult> | Partial<Settings>): Promise<ExecutionResult> {
    return callback === undefined ? this.redlock.release(this) : this.redlock.release(this, callback);
  }

  /** As `redlock.extend`. */
  extend(duration: number, callback?: Callback<Lock> | Partial<Settings>): Promise<Lock> {
    const last = callback ?? this.settings;
    return last === undefined
      ? this.redlock.extend(this, duration)
      : this.redlock.extend(this, duration, last);
  }

  /** redlock 4's `release`. */
  unlock(callback?: Callback<Loose>): Promise<Loose> {
    return this.redlock.unlock(this, callback);
  }
}
