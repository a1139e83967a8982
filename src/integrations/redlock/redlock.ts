/** The class of redlock 4 and 5, with the signatures of both. operations.ts does the work. */
import { EventEmitter } from "node:events";

import { ConfigError, OptionRangeError } from "../../errors.ts";
import { SCRIPT as TABLE_SCRIPT } from "../../table/calls.ts";
import type { Keys } from "../../locker/workspace.ts";
import { disposerOf, resultOf4 } from "./bluebird.ts";
import type { Callback as AnyCallback } from "./callbacks.ts";
import { type Client, type ClientOf4, databaseOf, type RedlockClient, votersAmong } from "./clients.ts";
import { ExecutionError, type ExecutionResult, reworded, type Version } from "./errors.ts";
import { Lock as AnyLock, type LockData, type Loose, origins } from "./lock.ts";
import { Operations } from "./operations.ts";
import type { RedlockAbortSignal, Routine } from "./routine.ts";
import {
  type HoldfastSettings,
  type Options as OptionsOf4,
  horizonOf,
  optionsOf,
  refuseScripts,
  type Settings,
  settingsOf,
  ttlOf,
} from "./settings.ts";
import { SharedLocker } from "./shared-locker.ts";
import { warnOfSharedServers } from "./warnings.ts";

type Lock = AnyLock;
type Callback<T> = AnyCallback<T>;
type ScriptName = "acquireScript" | "extendScript" | "releaseScript";

/**
 * A drop-in replacement for the class of redlock 4 and 5.
 *
 * @example
 * import { Redlock } from "holdfast/redlock";
 * import { Redis } from "ioredis";
 *
 * const redlock = new Redlock([new Redis("redis://10.0.0.1:6379")]);
 * const lock = await redlock.acquire(["invoice:42"], 10_000);
 * await lock.release();
 * await redlock.quit();
 */
export class Redlock extends EventEmitter {
  /** The class of locks. */
  static readonly Lock: typeof AnyLock = AnyLock;
  /** The name of `ExecutionError` in redlock 4. */
  static readonly LockError: typeof ExecutionError = ExecutionError;

  /** The given clients. */
  readonly clients: Set<Client>;
  /** The settings, with defaults filled in. */
  readonly settings: Settings;
  /** The Lua script of each operation. holdfast has one for all three. */
  readonly scripts: Readonly<Record<ScriptName, { value: string; hash: string }>> = SCRIPTS;
  /** By the databases that the clients have used. Locks follow `select()`, as in redlock. */
  readonly #byDatabases = new Map<string, Operations>();
  readonly #current: () => Operations;

  /**
   * `clients`: ioredis or node-redis 3 clients of independent servers, or one Cluster client. Each is duplicated; the duplicates end with `quit()`, or when
   * the last of the clients ends. Instances over the same clients share the duplicates, unless they have `holdfast` settings. Functions in
   * `scripts` are refused, since they would change the rules of the nodes. Throws `ConfigError` or `OptionRangeError`.
   */
  constructor(
    clients: Iterable<RedlockClient | ClientOf4>,
    settings?: Partial<Settings> & OptionsOf4 & { readonly holdfast?: HoldfastSettings },
    scripts?: { readonly [Name in ScriptName]?: string | ((script: string) => string) } | object,
  ) {
    super();
    this.on("error", () => {}); // As in redlock, a minority's errors must not crash a program without a listener.
    const given = [...new Set(clients)] as RedlockClient[];
    if (given.length === 0) throw reworded(new ConfigError(NO_CLIENT), NO_CLIENT);
    refuseScripts({ ...settings, ...scripts });
    this.clients = new Set(given as Client[]);
    const terms = settingsOf(settings);
    const holdfast = settings?.holdfast;
    const { db } = terms;
    this.#current = () => {
      const key = given.map((client) => db ?? databaseOf(client)).join();
      const operations = this.#byDatabases.get(key) ?? this.#operationsOver(given, terms, holdfast);
      this.#byDatabases.set(key, operations);
      return operations;
    };
    this.#current();
    warnOfSharedServers(given);
    // Only @sesamecare-oss/redlock has a default `db`, so comparisons with redlock's settings must not see it.
    this.settings =
      db === undefined
        ? Object.defineProperty({ ...terms }, "db", { value: databaseOf(given[0] as RedlockClient) })
        : terms;
    definePropertiesOf4(this, given);
  }

  #operationsOver(
    clients: readonly RedlockClient[],
    terms: Settings,
    holdfast?: HoldfastSettings,
  ): Operations {
    const { driftFactor, db } = terms;
    const voters = votersAmong(clients, db);
    const options = optionsOf(voters, terms, holdfast);
    const databases = voters.map((client) => db ?? databaseOf(client));
    const settingsKey = holdfast === undefined ? JSON.stringify([driftFactor, databases]) : undefined;
    const hasNodeTimeout = holdfast?.nodeTimeoutMs !== undefined;
    const setup = { options, databases, hasNodeTimeout, horizonMs: horizonOf(holdfast) };
    const shared = SharedLocker.over(clients, settingsKey, setup);
    return new Operations(this, voters as Client[], shared);
  }

  async #quit(): Promise<void> {
    await Promise.all([...this.#byDatabases.values()].map((operations) => operations.close()));
    await Promise.all([...this.clients].map(async (client) => client.quit?.()));
  }

  // Each method's last overload is that of redlock 5: `Parameters` and typed mocks see only the last.

  /** Locks all resources, or none, for `duration` ms. Rejects with an `ExecutionError` after the last attempt. */
  acquire(resources: Keys, duration: number, settings?: Partial<Settings> | Callback<Lock>): Promise<Lock>;
  acquire(resources: string[], duration: number, settings?: Partial<Settings>): Promise<Lock>;
  acquire(resources: Keys, duration: number, settings?: object): Promise<Lock> {
    const version = versionOfCall(settings);
    return resultOf(version, this.#current().acquire(version, resources, duration, settings), settings);
  }

  /** Releases the lock. Rejects with `ExecutionError` if it had already expired or been released, or if no quorum confirms. */
  release(lock: LockData, callback?: Callback<ExecutionResult> | Partial<Settings>): Promise<ExecutionResult>;
  release(lock: Lock, settings?: Partial<Settings>): Promise<ExecutionResult>;
  release(lock: LockData, callback?: object): Promise<ExecutionResult> {
    const version = versionOfCall(callback, lock);
    return resultOf(version, this.#current().release(version, lock as Lock), callback);
  }

  /** Extends the lock to `duration` ms from now, and resolves to the lock that replaces it. Retries while there is no quorum. */
  extend(lock: LockData, duration: number, settings?: Callback<Lock> | Partial<Settings>): Promise<Lock>;
  extend(lock: Lock, duration: number, settings?: Partial<Settings>): Promise<Lock>;
  extend(lock: LockData, duration: number, settings?: object): Promise<Lock> {
    const version = versionOfCall(settings, lock);
    return resultOf(version, this.#current().extend(version, lock as Lock, duration, settings), settings);
  }

  /** Runs `routine` under an automatically extended lock. Rejects with its error, or with `ExecutionError` if the lock was lost. */
  using<T>(resources: Keys, duration: number, routine: Routine<T>): Promise<T>;
  using<T>(
    resources: Keys,
    duration: number,
    settings: Partial<Settings> | undefined,
    routine?: Routine<T>,
  ): Promise<T>;
  using<T>(
    resources: string[],
    duration: number,
    routine: (signal: RedlockAbortSignal) => Promise<T>,
  ): Promise<T>;
  async using<T>(resources: Keys, duration: number, settings?: object, last?: Routine<T>): Promise<T> {
    ttlOf(duration);
    const routine = last ?? settings;
    if (typeof routine !== "function")
      throw reworded(new OptionRangeError("routine", "be a function", routine), NO_ROUTINE);
    return this.#current().using(resources, duration, settings, routine as Routine<T>);
  }

  /**
   * Aborts the signals of running routines, waits for them, then closes all connections, including the given clients. As in redlock,
   * unreleased locks from `acquire` are left to expire.
   */
  quit(callback?: Callback<void>): Promise<void> {
    return resultOf4(this.#quit(), callback);
  }

  /** redlock 4's `acquire`. Its errors have redlock 4's name and messages, and `extend` updates its lock. */
  lock(resource: Keys, ttl: number, callback?: Callback<Lock>): Promise<Lock> {
    return resultOf4(this.#current().acquire(4, resource, numeric(ttl)), callback);
  }

  /** redlock 4's `acquire` with settings. */
  acquireWithOptions(
    resource: Keys,
    ttl: number,
    options: Partial<Settings>,
    callback?: Callback<Lock>,
  ): Promise<Lock> {
    return resultOf4(this.#current().acquire(4, resource, numeric(ttl), options), callback ?? options);
  }

  /** redlock 4's alias of `acquireWithOptions`. */
  lockWithOptions(
    resource: Keys,
    ttl: number,
    options: Partial<Settings>,
    callback?: Callback<Lock>,
  ): Promise<Lock> {
    return this.acquireWithOptions(resource, ttl, options, callback);
  }

  /** redlock 4's `release`. */
  unlock(lock: LockData, callback?: Callback<Loose>): Promise<Loose> {
    return resultOf4(this.#current().release(4, lock as Lock), callback);
  }

  /** redlock 4's lock for bluebird's `Promise.using`, which releases it. `onUnlockError` gets the error of that release. */
  disposer(resource: Keys, ttl: number, onUnlockError: (error: ExecutionError) => void = () => {}): Loose {
    return disposerOf(this.lock(resource, ttl), (lock) => lock.unlock().catch(onUnlockError));
  }
}

// The bundler restores the names of imports, which the namespace's own names would then shadow.
type OuterLock = AnyLock;
type OuterOptions = OptionsOf4;

/** The names of types in redlock 4. */
export declare namespace Redlock {
  /** A lock. */
  type Lock = OuterLock;
  /** The error of a failed operation. */
  type LockError = ExecutionError;
  /** The constructor's settings. */
  type Options = OuterOptions;
  /** A callback. */
  type Callback<T> = AnyCallback<T>;
  /** A client. */
  type CompatibleRedisClient = RedlockClient;
}

const SCRIPT = Object.freeze({ value: TABLE_SCRIPT.lua, hash: TABLE_SCRIPT.sha });
const SCRIPTS = Object.freeze({ acquireScript: SCRIPT, extendScript: SCRIPT, releaseScript: SCRIPT });

const NO_CLIENT = "Redlock must be instantiated with at least one redis client.";
const NO_ROUTINE = "INVARIANT: routine is not a function.";

/** Only redlock 4 has callbacks. A lock keeps the version of the call that returned it. */
function versionOfCall(lastArgument: unknown, lock?: LockData): Version {
  return typeof lastArgument === "function" || origins.get(lock as Lock)?.version === 4 ? 4 : 5;
}

function resultOf<T>(version: Version, promise: Promise<T>, callback: unknown): Promise<T> {
  return version === 4 ? resultOf4(promise, callback) : promise;
}

/** The clients and settings as redlock 4 shows them. They are not declared, because subclasses of redlock 5 may use these names. */
function definePropertiesOf4(redlock: Redlock, servers: readonly RedlockClient[]): void {
  const { driftFactor, retryCount, retryDelay, retryJitter } = redlock.settings;
  for (const [name, value] of Object.entries({ servers, driftFactor, retryCount, retryDelay, retryJitter }))
    if (!(name in redlock))
      Object.defineProperty(redlock, name, { value, writable: true, configurable: true });
}

/** redlock 4 passes a ttl from an environment variable on to the server. */
function numeric(ttl: number | string): number {
  return typeof ttl === "string" ? Number(ttl) : ttl;
}
