/** `holdfast/redlock`: the API of redlock 4 and 5 over holdfast. docs/migrating.md lists the differences. */
import { EventEmitter } from "node:events";

import { pause } from "../clock/machine-clocks.ts";
import { systemEntropy, wallMs } from "../clock/machine-time.ts";
import { ConfigError, LockerClosedError, OptionRangeError, QuorumUnreachableError } from "../errors.ts";
import { controlOf, type Lease } from "../lease/lease.ts";
import { createLocker } from "../locker/locker.ts";
import type { Keys } from "../locker/workspace.ts";
import { checkFunction } from "../options/checks.ts";
import type { RedisClient } from "../redis/connection.ts";
import { type Callback, emitTo, nodeified } from "./callbacks.ts";
import {
  ExecutionError,
  executionErrorOf,
  type ExecutionResult,
  type ExecutionStats,
  isOutcome,
  type RedlockClient,
  reportsIn,
  ResourceLockedError,
  statsOf,
  type VoteOf,
  votesIn,
  votesOfEnded,
  votesOnRelease,
  votesSeen,
} from "./errors.ts";
import { Lock } from "./lock.ts";
import { type HoldfastSettings, optionsOf, type Settings, settingsOf, ttlOf, waitingOf } from "./settings.ts";
import { SharedLocker } from "./shared-locker.ts";

export { ExecutionError, Lock, ResourceLockedError };
export type { Callback, ExecutionResult, ExecutionStats, HoldfastSettings, RedlockClient, Settings };

/** A signal that aborts when the lock is about to be lost; `error` is the reason. */
export type RedlockAbortSignal = AbortSignal & { error?: Error };

/** The second argument of a routine, as in `@sesamecare-oss/redlock`. */
export interface RedlockUsingContext {
  /** The current lock: a new object after each extension. */
  readonly lock: Lock;
  /** How often the lock was extended. */
  readonly extensions: number;
  /** The fencing token, unchanged by extensions. */
  readonly fence: number;
}

type Routine<T> = (signal: RedlockAbortSignal, context: RedlockUsingContext) => Promise<T>;

/** redlock's margin for the servers' timer resolution. */
const GRID_MS = 2;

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
  readonly clients: Set<RedlockClient>;
  /** The settings, with defaults filled in. */
  readonly settings: Settings;
  readonly #shared: SharedLocker;
  #hasQuit = false;

  /**
   * `clients`: ioredis clients of independent servers. Each is duplicated; the duplicates end with `quit()`, or when the last of the clients
   * ends. Instances over the same clients share the duplicates, unless they have `holdfast` settings. `scripts` are refused, since scripts
   * of users would change the rules of the nodes. Throws `ConfigError` or `OptionRangeError`.
   */
  constructor(
    clients: Iterable<RedlockClient>,
    settings: Partial<Settings> & { readonly holdfast?: HoldfastSettings } = {},
    scripts: object = {},
  ) {
    super();
    this.on("error", () => {}); // As in redlock, a minority's errors must not crash a program without a listener.
    this.clients = new Set(clients);
    if (this.clients.size === 0)
      throw new ConfigError("Redlock must be instantiated with at least one redis client.");
    refuseScripts(settings, scripts);
    this.settings = settingsOf(settings);
    const { holdfast } = settings;
    const { driftFactor, db } = this.settings;
    const likeness = holdfast === undefined ? JSON.stringify([driftFactor, db]) : undefined;
    // The locker is made now, so that a wrong configuration throws here.
    this.#shared = SharedLocker.over([...this.clients], likeness, () =>
      createLocker(optionsOf([...this.clients], this.settings, holdfast)),
    );
  }

  /** Locks all resources, or none, for `duration` ms. Rejects with an `ExecutionError` after the last attempt. */
  acquire(resources: Keys, duration: number, settings?: Partial<Settings> | Callback<Lock>): Promise<Lock> {
    return nodeified(this.#acquire(resources, duration, settings), settings);
  }

  /** Releases the lock. Rejects with `ExecutionError` if it had already expired or been released, or if no quorum confirms. */
  release(lock: Lock, callback?: Callback<ExecutionResult> | Partial<Settings>): Promise<ExecutionResult> {
    return nodeified(this.#release(lock), callback);
  }

  /** Extends the lock to at least `duration` ms from now, and resolves to a new lock that replaces it. Retries while there is no quorum. */
  extend(lock: Lock, duration: number, settings?: Callback<Lock> | Partial<Settings>): Promise<Lock> {
    return nodeified(this.#extend(lock, duration, settings), settings);
  }

  /** Runs `routine` under an automatically extended lock. Rejects with its error, or with `ExecutionError` if the lock was lost. */
  using<T>(resources: Keys, duration: number, routine: Routine<T>): Promise<T>;
  using<T>(
    resources: Keys,
    duration: number,
    settings: Partial<Settings> | undefined,
    routine: Routine<T>,
  ): Promise<T>;
  async using<T>(
    resources: Keys,
    duration: number,
    settingsOrRoutine: Partial<Settings> | Routine<T> | undefined,
    maybeRoutine?: Routine<T>,
  ): Promise<T> {
    const ttlMs = ttlOf(duration);
    const routine = (
      typeof settingsOrRoutine === "function" ? settingsOrRoutine : maybeRoutine
    ) as Routine<T>;
    checkFunction("routine", routine);
    const keys = keysOf(resources);
    const terms = settingsOf(settingsOrRoutine, this.settings);
    const options = { ttlMs, ...waitingOf(terms) };
    let outcome: PromiseSettledResult<T> | undefined;
    await this.#attempted(keys, terms, async () => {
      const work = this.#openLocker().using(keys, options, async (lease) => {
        const context = contextOf(lease, () => this.#lockOf(lease, duration, terms));
        const run = async (): Promise<T> => routine(withError(lease.signal), context);
        [outcome] = await Promise.allSettled([run()]);
      });
      await this.#shared.routines.during(work);
    }).catch((error: unknown) => {
      // The routine's own error takes precedence.
      if (outcome?.status !== "rejected") throw error;
    });
    if (outcome === undefined) throw new Error("the routine did not run");
    if (outcome.status === "rejected") throw outcome.reason;
    return outcome.value;
  }

  /**
   * Aborts the signals of running routines, waits for them, then closes all connections, including the given clients. As in redlock,
   * unreleased locks from `acquire` are left to expire.
   */
  quit(callback?: Callback<void>): Promise<void> {
    return nodeified(this.#quit(), callback);
  }

  /** redlock 4's `acquire`. */
  lock(resource: Keys, ttl: number, callback?: Callback<Lock>): Promise<Lock> {
    return nodeified(this.#acquire(resource, ttl), callback);
  }

  /** redlock 4's `acquire` with settings. */
  acquireWithOptions(
    resource: Keys,
    ttl: number,
    options: Partial<Settings>,
    callback?: Callback<Lock>,
  ): Promise<Lock> {
    return nodeified(this.#acquire(resource, ttl, options), callback);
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
  unlock(lock: Lock, callback?: Callback<ExecutionResult>): Promise<ExecutionResult> {
    return this.release(lock, callback);
  }

  async #acquire(resources: Keys, duration: number, settings?: object): Promise<Lock> {
    const ttlMs = ttlOf(duration);
    const keys = keysOf(resources);
    const terms = settingsOf(settings, this.settings);
    const options = { ttlMs, ...waitingOf(terms) };
    const lease = await this.#attempted(keys, terms, () => this.#openLocker().acquire(keys, options));
    return this.#lockOf(lease, duration, terms);
  }

  async #release(lock: Lock): Promise<ExecutionResult> {
    const { lease, resources } = checkedLock(lock);
    const start = wallMs();
    lock.expiration = 0;
    if (controlOf(lease).isReleased) throw new ExecutionError(`${NOT_RELEASED}: it was released before.`, []);
    const names = this.#shared.names;
    const report = await this.#shared.during(() => lease.release());
    const attempts = [Promise.resolve(statsOf(this.clients, votesOnRelease(report, names, resources)))];
    if (report.outcome === "released") return { attempts, start };
    const why =
      report.outcome === "expired"
        ? "the lock had expired before"
        : `no quorum of nodes confirmed it: ${report.uncertain.join(", ")}`;
    throw new ExecutionError(`${NOT_RELEASED}: ${why}.`, attempts);
  }

  async #extend(lock: Lock, duration: number, settings?: object): Promise<Lock> {
    const ttlMs = ttlOf(duration);
    const { lease } = checkedLock(lock);
    const terms = settingsOf(settings, this.settings);
    if (lock.expiration < wallMs()) throw new ExecutionError("Cannot extend an already-expired lock.", []);
    const failed = await this.#shared.during(() => this.#extendInTries(lease, ttlMs, terms));
    lock.expiration = 0;
    return this.#lockOf(lease, duration, terms, failed);
  }

  /** Returns the statistics of the failed attempts. */
  async #extendInTries(lease: Lease, ttlMs: number, terms: Settings): Promise<Lock["attempts"]> {
    const failed: Promise<ExecutionStats>[] = [];
    for (let left = terms.retryCount; ; left--) {
      try {
        await lease.extend(ttlMs);
        return failed;
      } catch (error) {
        if (!isOutcome(error)) throw error;
        const stats = statsOf(this.clients, votesIn(reportsIn(error), lease.keys));
        failed.push(Promise.resolve(stats));
        this.#emitFaults(stats);
        const mayTryAgain = error instanceof QuorumUnreachableError && left !== 0;
        if (!mayTryAgain) throw executionErrorOf(error, failed);
      }
      await pause(Math.max(0, terms.retryDelay + (2 * systemEntropy.random() - 1) * terms.retryJitter));
    }
  }

  async #quit(): Promise<void> {
    this.#hasQuit = true;
    await this.#shared.close();
    await Promise.all([...this.clients].map(async (client) => client.quit?.()));
  }

  #openLocker(): ReturnType<typeof createLocker> {
    if (this.#hasQuit) throw new LockerClosedError();
    return this.#shared.locker;
  }

  /** Converts a failure of `ask` into an `ExecutionError`. */
  async #attempted<T>(keys: readonly string[], terms: Settings, ask: () => Promise<T>): Promise<T> {
    return this.#shared.during(async () => {
      try {
        return await ask();
      } catch (error) {
        if (!isOutcome(error)) throw error;
        const stats = statsOf(this.clients, await this.#votesOn(error, keys));
        this.#emitFaults(stats);
        // One entry per attempt that redlock would have made, each with the last statistics.
        const length = terms.retryCount < 0 || terms.retryCount === Infinity ? 1 : terms.retryCount + 1;
        const attempts = Array.from({ length }, async () => stats);
        throw executionErrorOf(error, attempts);
      }
    });
  }

  /** Always inspects: that waits until the nodes have undone a failed acquire, as redlock does before it rejects. */
  async #votesOn(error: Error, keys: readonly string[]): Promise<VoteOf> {
    let locker;
    try {
      locker = this.#openLocker();
    } catch {
      return votesOfEnded;
    }
    const seen = await Promise.all(keys.map((key) => locker.inspect(key))).catch(() => []);
    const reports = reportsIn(error);
    return reports.length > 0 ? votesIn(reports, keys) : votesSeen(seen);
  }

  #lockOf(lease: Lease, duration: number, { driftFactor }: Settings, failed: Lock["attempts"] = []): Lock {
    const reports = controlOf(lease).allReports();
    const votes = reports.then((all) => statsOf(this.clients, votesIn(all, lease.keys)));
    void votes.then((stats) => this.#emitFaults(stats));
    const drift = Math.round(driftFactor * duration) + GRID_MS;
    const expiration = wallMs() + Math.min(lease.remainingMs(), duration - drift);
    return new Lock(this, lease, expiration, [...failed, votes]);
  }

  /** Emits node errors, but not contention, as redlock does. */
  #emitFaults({ votesAgainst }: ExecutionStats): void {
    if (this.#hasQuit) return;
    for (const error of votesAgainst.values()) {
      if (error instanceof ResourceLockedError) continue;
      emitTo(this, "error", error);
      emitTo(this, "clientError", error);
    }
  }
}

export default Redlock;

const NOT_RELEASED = "Unable to fully release the lock";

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

function refuseScripts(settings: object, scripts: object): void {
  const names = [...Object.keys(scripts), ...Object.keys(settings).filter((name) => name.endsWith("Script"))];
  if (names.length > 0)
    throw new ConfigError(
      `custom scripts (${names.join(", ")}) are not supported: remove them, because exclusion depends on the scripts of holdfast`,
    );
}

function keysOf(resources: Keys): readonly string[] {
  return typeof resources === "string" ? [resources] : resources;
}

/** An object rebuilt from a value and an expiry has no lease. */
function checkedLock(lock: Lock): Lock {
  if (!(lock instanceof Lock))
    throw new OptionRangeError("lock", "be a lock that acquire or extend returned", lock);
  return lock;
}

/** redlock exposes the abort reason as `error`. */
function withError(signal: AbortSignal): RedlockAbortSignal {
  return Object.defineProperty(signal, "error", {
    configurable: true,
    get: () => (signal.aborted ? (signal.reason as Error) : undefined),
  });
}

export type { RedisClient };
