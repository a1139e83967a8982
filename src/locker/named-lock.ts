/**
 * A locker's calls, bound to one key.
 * Trusted: the kernel relies on this file to pass the user's keys, options and tokens on unchanged.
 */
import { controlOf } from "../lease/lease-control.ts";
import type { TryUsingOptions, UsingOptions } from "../options/call-options.ts";
import type { Attempt } from "../waiting/failures.ts";
import { checkCalls, surplusOf, warnOfArgument } from "../call-forms.ts";
import { ConfigError } from "../errors.ts";
import type { Lease } from "../lease/lease.ts";
import type { Inspection } from "../recipes/inspection.ts";
import type { AcquireOptions } from "../options/options.ts";
import { shown, shownName } from "../support/text.ts";
import { NAMED_LOCK_FORMS } from "./forms.ts";
import { type RunResult, tryUsingArguments } from "./try-using.ts";
import { type Body, usingArguments } from "./using.ts";

/** What a named lock calls on its locker or workspace. */
export interface KeyedCalls {
  acquire(key: string, options?: AcquireOptions): Promise<Lease>;
  tryAcquire(key: string, options?: AcquireOptions): Promise<Lease | undefined>;
  attempt(key: string, options?: AcquireOptions): Promise<Attempt>;
  using<T>(key: string, options: UsingOptions, body: Body<T>): Promise<T>;
  tryUsing<T>(key: string, options: TryUsingOptions, body: Body<T>): Promise<RunResult<T>>;
  inspect(key: string): Promise<Inspection>;
}

/** `lock` acquires in other libraries, and takes more than a name there. A program that goes on to call the result's methods is still correct. */
export function checkLockCall(given: ArrayLike<unknown>): void {
  const surplus = given.length > 1 ? surplusOf(Array.from(given), 1) : [];
  if (surplus.length === 0) return;
  const message = `lock(name) only names a lock and acquires nothing, so it cannot use ${shown(surplus[0])}: write using(key, body) or acquire(key, { ttlMs })`;
  if (surplus.some((each) => typeof each === "function")) throw new ConfigError(message);
  warnOfArgument(message, "lock");
}

/** A program that awaits a named lock believes that it holds it. Not in the type, so that linters flag the `await` and not the call. */
function refuseAwait(this: NamedLock, ...handlers: Parameters<Promise<never>["then"]>): Promise<unknown> {
  const message =
    `lock(${shownName(this.name)}) only names a lock and acquires nothing, so it cannot be awaited: write using(key, body) or acquire(key). ` +
    "To return it from an async function, wrap it, as in { lock }";
  return Promise.reject(new ConfigError(message)).then(...handlers);
}

/** A lock with a fixed key, made by `locker.lock(name)`. Awaiting it rejects with `ConfigError`, since that would acquire nothing. */
export class NamedLock {
  /** The name, as given to `lock`. */
  readonly name: string;
  readonly #locks: KeyedCalls;
  #lease: Lease | undefined;

  static {
    checkCalls(this.prototype, NAMED_LOCK_FORMS);
    // oxlint-disable-next-line unicorn/no-thenable -- Only `then` shows that it is awaited.
    Object.defineProperty(this.prototype, "then", { value: refuseAwait, configurable: true, writable: true });
  }

  /** @internal */
  constructor(name: string, locks: KeyedCalls) {
    this.name = name;
    this.#locks = locks;
  }

  /** Whether this instance holds the lock. For other holders, see `inspect`. */
  isHeld(): boolean {
    return this.#lease?.isHeld() === true;
  }

  /** This instance's latest lease, while it is held. */
  get lease(): Lease | undefined {
    return this.#lease !== undefined && controlOf(this.#lease).isLive ? this.#lease : undefined;
  }

  /** As `locker.acquire`. */
  async acquire(options?: AcquireOptions): Promise<Lease> {
    return (this.#lease = await this.#locks.acquire(this.name, options));
  }

  /** As `locker.tryAcquire`. */
  async tryAcquire(options?: AcquireOptions): Promise<Lease | undefined> {
    const lease = await this.#locks.tryAcquire(this.name, options);
    this.#lease = lease ?? this.#lease;
    return lease;
  }

  /** As `locker.attempt`. */
  async attempt(options?: AcquireOptions): Promise<Attempt> {
    const attempt = await this.#locks.attempt(this.name, options);
    if (attempt.outcome === "acquired") this.#lease = attempt.lease;
    return attempt;
  }

  /** As `locker.using`. If the lease was lost, rejects with `LeaseLostError` even if `body` has done its work. */
  using<T>(body: (lease: Lease) => T | Promise<T>): Promise<T>;
  /** As `locker.using` with options. If the lease was lost, rejects with `LeaseLostError` even if `body` has done its work. */
  using<T>(options: UsingOptions, body: (lease: Lease) => T | Promise<T>): Promise<T>;
  async using<T>(first: UsingOptions | Body<T>, second?: Body<T>): Promise<T> {
    const [options, body] = usingArguments<UsingOptions, Body<T>>(first, second);
    return this.#locks.using(this.name, options, (lease) => body((this.#lease = lease)));
  }

  /** As `locker.tryUsing`: runs `body` if the lock is free, and skips it if the lock is held. */
  tryUsing<T>(body: (lease: Lease) => T | Promise<T>): Promise<RunResult<T>>;
  /** As `locker.tryUsing` with options: runs `body` if the lock is free, and skips it if the lock is held. */
  tryUsing<T>(options: TryUsingOptions, body: (lease: Lease) => T | Promise<T>): Promise<RunResult<T>>;
  async tryUsing<T>(...given: readonly unknown[]): Promise<RunResult<T>> {
    const [options, body] = tryUsingArguments<TryUsingOptions, Body<T>>(given);
    return this.#locks.tryUsing(this.name, options, (lease) => body((this.#lease = lease)));
  }

  /** As `locker.inspect`. */
  inspect(): Promise<Inspection> {
    return this.#locks.inspect(this.name);
  }
}
