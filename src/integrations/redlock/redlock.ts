/** The classes of redlock 4 and 5, with the signatures of both, and the `Operations` that do their work. Each refers to the others. */
import { EventEmitter } from "node:events";

import { pause, unrefTimeout } from "../../clock/machine-clocks.ts";
import { systemEntropy, wallMs } from "../../clock/machine-time.ts";
import {
  ConfigError,
  LeaseLostError,
  LockerClosedError,
  OptionRangeError,
  QuorumUnreachableError,
} from "../../errors.ts";
import { controlOf } from "../../lease/lease-control.ts";
import type { Lease } from "../../lease/lease.ts";
import { IN_USE } from "../../lease/terms.ts";
import type { Locker } from "../../locker/locker.ts";
import { isObject } from "../../options/checks.ts";
import type { ReleaseReport } from "../../quorum/lock.ts";
import { reportsOf } from "../../quorum/reports.ts";
import { SCRIPT as TABLE_SCRIPT } from "../../table/calls.ts";
import type { Keys } from "../../locker/workspace.ts";
import { despitePauses } from "../../waiting/patience.ts";
import { disposerOf, resultOf4 } from "./bluebird.ts";
import { type Callback as AnyCallback, emitTo } from "./callbacks.ts";
import {
  type Client,
  type ClientOf4,
  databaseOf,
  isMock,
  type RedlockClient,
  votersAmong,
} from "./clients.ts";
import { cancelEnd, endAfter, noteValueRead } from "./early-ends.ts";
import {
  ExecutionError,
  executionErrorOf,
  type ExecutionResult,
  type ExecutionStats,
  type Failure,
  isLockFailure,
  ResourceLockedError,
  reworded,
  type Version,
} from "./errors.ts";
import { OfflineWatch } from "./offline.ts";
import { keysOf, listOf } from "./resources.ts";
import {
  attemptCountOf,
  type HoldfastSettings,
  horizonOf,
  type Options as OptionsOf4,
  optionsOf,
  refuseScripts,
  retriesMsOf,
  type Settings,
  settingsOf,
  ttlOf,
  waitingOf,
} from "./settings.ts";
import { SharedLocker } from "./shared-locker.ts";
import { type RedlockAbortSignal, signalOf } from "./signal.ts";
import { statsOf, type VoteOf, votesInError, votesIn, votesOnRelease } from "./votes.ts";
import { warnOfRejectedServers, warnOfSharedServers } from "./warnings.ts";

type Callback<T> = AnyCallback<T>;
type ScriptName = "acquireScript" | "extendScript" | "releaseScript";

/** The lease and API version of each lock that a call returned. A lock that was rebuilt from its value has no entry. */
const origins: WeakMap<Lock, { readonly lease: Lease; readonly version: Version }> = new WeakMap();

/** What `release` and `extend` need of a lock, such as one that was stored as JSON. */
type LockData = Pick<Lock, "resources" | "value" | "expiration">;

/** Typed `any` where redlock 4's declarations and this facade's results differ, so that programs written for either compile. */
// oxlint-disable-next-line typescript/no-explicit-any
type Loose = any;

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

/** The second argument of a routine, as in `@sesamecare-oss/redlock`. */
export interface RedlockUsingContext {
  /** The current lock: a new object after each extension. */
  readonly lock: Lock;
  /** How often the lock was extended. */
  readonly extensions: number;
  /** The fencing token, unchanged by extensions. */
  readonly fence: number;
}

interface Routine<T> {
  (signal: RedlockAbortSignal, context: RedlockUsingContext): Promise<T>;
  /** Every function has this. Declaring it makes TypeScript accept a subclass whose `using` takes redlock 5's routine, without a context. */
  readonly length: number;
}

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
  static readonly Lock: typeof Lock = Lock;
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
type OuterLock = Lock;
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

/** redlock's margin for the servers' timer resolution. */
const TIMER_RESOLUTION_MS = 2;
/** A rebuilt lock is adopted for this long, and then released. */
const RELEASE_TTL_MS = 2_000;
/** How long a hung server may delay the error of a failed acquire. */
const UNDO_WAIT_MS = 250;

interface Call extends Settings {
  readonly version: Version;
  readonly resources: string[];
}

/** Acquires, extends and releases through a locker, with redlock's results and errors. */
class Operations {
  readonly #redlock: Redlock;
  readonly #shared: SharedLocker;
  /** The client of each node. */
  readonly #voters: readonly Client[];
  readonly #isMock: boolean;
  readonly #offline: OfflineWatch;
  #hasQuit = false;

  constructor(redlock: Redlock, voters: readonly Client[], shared: SharedLocker) {
    this.#redlock = redlock;
    this.#shared = shared;
    this.#voters = voters;
    this.#offline = new OfflineWatch(voters);
    this.#isMock = voters.every(isMock);
  }

  async acquire(version: Version, resources: unknown, duration: number, settings?: object): Promise<Lock> {
    const ttlMs = ttlOf(duration);
    const call = this.#callOf(version, resources, settings);
    const lease = await this.#withLocker(call, "lock", (locker, keys) =>
      this.#offline.during(locker, keys, retriesMsOf(call), (signal) =>
        locker.acquire(keys, { ttlMs, ...waitingOf(call), signal }),
      ),
    );
    return this.#handOut(lease, duration, call);
  }

  async using<T>(
    resources: unknown,
    duration: number,
    settings: object | undefined,
    routine: Routine<T>,
  ): Promise<T> {
    const call = this.#callOf(5, resources, settings);
    const options = { ttlMs: ttlOf(duration), ...waitingOf(call) };
    let outcome: PromiseSettledResult<T> | undefined;
    const body = async (lease: Lease): Promise<void> => {
      const signal = signalOf(lease, (reason) =>
        this.#errorOf(call, "lock", reason, [this.#statsOfError(reason, call)]),
      );
      const context = contextOf(lease, () => this.#lockOf(lease, duration, call));
      const run = async (): Promise<T> => routine(signal, context);
      [outcome] = await Promise.allSettled([run()]);
    };
    await this.#withLocker(call, "lock", async (locker, keys) => {
      // An outage ends only the wait for the lock. From then on, the lease decides.
      const began = Promise.withResolvers<void>();
      let used: Promise<void> | undefined;
      await this.#offline.during(locker, keys, retriesMsOf(call), (signal) => {
        used = this.#shared.routines.during(
          locker.using(keys, { ...options, signal }, (lease) => (began.resolve(), body(lease))),
        );
        return Promise.race([began.promise, used]);
      });
      await used;
    }).catch((error: unknown) => {
      // The routine's own error takes precedence.
      if (outcome?.status !== "rejected") throw error;
    });
    if (outcome === undefined) throw new Error("the routine did not run");
    if (outcome.status === "rejected") throw outcome.reason;
    return outcome.value;
  }

  async release(version: Version, lock: Lock): Promise<ExecutionResult> {
    const call = this.#callOnLock(version, lock);
    const start = wallMs();
    lock.expiration = 0;
    const lease = origins.get(lock)?.lease ?? (await this.#adopt(lock, RELEASE_TTL_MS, call, "release"));
    const control = controlOf(lease);
    cancelEnd(lease);
    const wasReleased = control.isReleased;
    const report = await this.#shared.keepOpenDuring(() => this.#releaseUnlessOffline(lease, call));
    const outcome = wasReleased ? "expired" : report.outcome;
    const votes = votesOnRelease({ ...report, outcome }, control.lock.fleet.voters, call.resources.length);
    const stats = statsOf(this.#voters, votes);
    if (outcome === "released") return { attempts: [Promise.resolve(stats)], start };
    const cause =
      outcome === "expired"
        ? new LeaseLostError(lease, wasReleased ? "released" : "expired")
        : new Error(`no quorum of nodes confirmed the release: ${report.uncertain.join(", ")}`);
    throw this.#errorOf(call, "release", cause, [stats]);
  }

  async extend(version: Version, lock: Lock, duration: number, settings?: object): Promise<Lock> {
    const ttlMs = ttlOf(duration);
    const call = this.#callOnLock(version, lock, settings);
    if (lock.expiration < wallMs()) {
      const why = lock.expiration === 0 ? "was released, or replaced by the result of extend" : "has expired";
      throw this.#errorOf(call, "expired", new Error(`this lock ${why}`), []);
    }
    const lease = origins.get(lock)?.lease ?? (await this.#adopt(lock, ttlMs, call, "lock"));
    cancelEnd(lease);
    const failed = await this.#shared.keepOpenDuring(() => this.#extendWithRetries(lease, ttlMs, call));
    const extended = this.#handOut(lease, duration, call, failed);
    // redlock 4 updates the lock, and redlock 5 replaces it.
    lock.expiration = call.version === 4 ? extended.expiration : 0;
    if (call.version === 5) return extended;
    origins.set(lock, { lease, version: 4 });
    return lock;
  }

  async close(): Promise<void> {
    this.#hasQuit = true;
    await this.#shared.close();
  }

  #callOf(version: Version, resources: unknown, settings?: object): Call {
    return { version, resources: listOf(resources), ...settingsOf(settings, this.#redlock.settings) };
  }

  /** Like redlock, accepts any object that has a lock's resources and value. */
  #callOnLock(version: Version, lock: Lock, settings?: object): Call {
    const resources: unknown = isObject(lock) ? (lock.resources ?? lock.resource) : undefined;
    if (
      resources === undefined ||
      (!origins.has(lock) && (typeof lock.value !== "string" || lock.value === ""))
    )
      throw new OptionRangeError("lock", "have the resources and the value of a lock", lock);
    return this.#callOf(version, resources, settings);
  }

  /** Adopts a rebuilt lock, or returns its lease if this process still holds it. */
  #adopt({ value: holder }: Lock, ttlMs: number, call: Call, step: Failure["step"]): Promise<Lease> {
    const find = async (locker: Locker, keys: readonly string[]): Promise<Lease> => {
      const isSame = (lease: Lease) => lease.holder === holder && lease.keys.join("\n") === keys.join("\n");
      const token = { keys, holder, fence: 0, ttlMs, [IN_USE]: step };
      const adopt = (signal?: AbortSignal) => locker.adopt(token, { ttlMs, signal });
      return locker.leases().find(isSame) ?? this.#offline.during(locker, keys, retriesMsOf(call), adopt);
    };
    return this.#withLocker(call, step, find).then((lease) => (noteValueRead(lease), lease));
  }

  async #releaseUnlessOffline(lease: Lease, call: Call): Promise<ReleaseReport> {
    const { lock } = controlOf(lease);
    try {
      return await this.#offline.during(this.#shared.openLocker, lease.keys, retriesMsOf(call), (signal) =>
        this.#release(lease, signal),
      );
    } catch (error) {
      if (!isLockFailure(error)) throw error;
      return { outcome: "uncertain", uncertain: lock.releasing?.uncertain ?? lock.fleet.namesOf(-1) };
    }
  }

  /** redlock waits for the confirmation of a release that timed out, which the locker keeps sending. */
  async #release(lease: Lease, signal?: AbortSignal): Promise<ReleaseReport> {
    const remainingMs = lease.remainingMs();
    const report = await lease.release();
    if (report.outcome !== "uncertain" || remainingMs === 0) return report;
    const { lock, terms } = controlOf(lease);
    const ask = async () => lock.releasing?.isConfirmed === true;
    const isConfirmed = await despitePauses(terms.home, () => lock.fleet, {
      withinMs: remainingMs,
      ask,
      isDecided: Boolean,
      signal,
    });
    return isConfirmed ? { outcome: "released", uncertain: lock.releasing?.uncertain ?? [] } : report;
  }

  /** Returns the statistics of the failed attempts. */
  async #extendWithRetries(lease: Lease, ttlMs: number, call: Call): Promise<ExecutionStats[]> {
    const failed: ExecutionStats[] = [];
    for (let left = call.retryCount; ; left--) {
      try {
        await this.#offline.during(this.#shared.openLocker, lease.keys, 0, () => lease.extend(ttlMs));
        return failed;
      } catch (error) {
        if (!isLockFailure(error)) throw error;
        failed.push(this.#emitFaults(this.#statsOfError(error, call)));
        const mayTryAgain = error instanceof QuorumUnreachableError && left !== 0;
        if (!mayTryAgain) throw this.#errorOf(call, "lock", error, failed);
      }
      await pause(Math.max(0, call.retryDelay + (2 * systemEntropy.random() - 1) * call.retryJitter));
    }
  }

  /** Converts a failure of `ask` into an `ExecutionError`. */
  async #withLocker<T>(
    call: Call,
    step: Failure["step"],
    ask: (locker: Locker, keys: readonly string[]) => Promise<T>,
  ): Promise<T> {
    const keys = keysOf(call.resources, () => systemEntropy.unique());
    return this.#shared.keepOpenDuring(async () => {
      try {
        if (this.#hasQuit) throw new LockerClosedError();
        return await ask(this.#shared.locker, keys);
      } catch (error) {
        if (!isLockFailure(error)) throw error;
        const locker = this.#shared.openLocker;
        await this.#offline.during(locker, keys, 0, () => untilUndone(locker, keys)).catch(() => {});
        warnOfRejectedServers(error);
        const stats = this.#emitFaults(this.#statsOfError(error, call));
        throw this.#errorOf(call, step, error, Array<ExecutionStats>(attemptCountOf(call)).fill(stats));
      }
    });
  }

  #statsOfError(error: Error, { resources }: Call): ExecutionStats {
    return statsOf(this.#voters, votesInError(error, resources.length));
  }

  #errorOf(
    call: Call,
    step: Failure["step"],
    cause: Error,
    attempts: readonly ExecutionStats[],
  ): ExecutionError {
    return executionErrorOf({ ...call, step, cause, attempts: attempts.map(async (stats) => stats) });
  }

  #handOut(lease: Lease, duration: number, call: Call, failed?: readonly ExecutionStats[]): Lock {
    const lock = this.#lockOf(lease, duration, call, failed);
    endAfter(lease, duration, this.#isMock);
    return lock;
  }

  #lockOf(lease: Lease, duration: number, call: Call, failed: readonly ExecutionStats[] = []): Lock {
    const { resources, version, driftFactor } = call;
    const statsBy = (votes: VoteOf) => this.#emitFaults(statsOf(this.#voters, votes));
    const { fleet, round } = controlOf(lease).lock;
    const last = Promise.resolve(round?.complete()).then(() =>
      statsBy(votesIn(reportsOf(fleet, round), resources.length)),
    );
    const drift = Math.round(driftFactor * duration) + TIMER_RESOLUTION_MS;
    const expiration = Math.floor(wallMs() + Math.min(controlOf(lease).lastsMs(), duration - drift));
    const attempts = [...failed.map(async (stats) => stats), last];
    const lock = new Lock(this.#redlock, resources, lease.holder, attempts, expiration);
    Object.defineProperty(lock, "value", { get: () => (noteValueRead(lease), lease.holder) });
    if (version === 4) {
      const count = controlOf(lease).terms.attempts;
      Object.assign(lock, { attempts: count, attemptsRemaining: call.retryCount - count });
    }
    origins.set(lock, { lease, version });
    return lock;
  }

  /** Emits the errors of servers, but not contention. */
  #emitFaults(stats: ExecutionStats): ExecutionStats {
    for (const error of stats.votesAgainst.values()) {
      if (this.#hasQuit || error instanceof ResourceLockedError) continue;
      emitTo(this.#redlock, "error", error);
      emitTo(this.#redlock, "clientError", error);
    }
    return stats;
  }
}

/** Like redlock, waits until the servers have undone a failed acquire: they reply to a read only after that. */
async function untilUndone(locker: Locker | undefined, [key = ""]: readonly string[]): Promise<void> {
  if (locker === undefined) return;
  const timeout = new Promise<void>((resolve) => unrefTimeout(UNDO_WAIT_MS, resolve));
  await Promise.race([locker.inspect(key).catch(() => {}), timeout]);
}

function contextOf(lease: Lease, make: () => Lock): RedlockUsingContext {
  let [lock, madeAt] = [make(), 0];
  return {
    fence: lease.fence,
    get extensions() {
      return controlOf(lease).extensions;
    },
    get lock() {
      if (madeAt !== controlOf(lease).extensions) lock = make();
      madeAt = controlOf(lease).extensions;
      return lock;
    },
  };
}
