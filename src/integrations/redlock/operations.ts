/** Acquires, extends and releases through a locker, with redlock's results and errors. */
import { pause, unrefTimeout } from "../../clock/machine-clocks.ts";
import { systemEntropy, wallMs } from "../../clock/machine-time.ts";
import { LeaseLostError, LockerClosedError, OptionRangeError, QuorumUnreachableError } from "../../errors.ts";
import { controlOf, type Lease } from "../../lease/lease.ts";
import type { Locker } from "../../locker/locker.ts";
import { IN_USE } from "../../lease/terms.ts";
import { despitePauses } from "../../waiting/patience.ts";
import { isObject } from "../../options/checks.ts";
import type { ReleaseReport } from "../../quorum/lock.ts";
import { reportsOf } from "../../quorum/reports.ts";
import { emitTo } from "./callbacks.ts";
import { type Client, isMock } from "./clients.ts";
import { cancelEnd, endAfter, noteValueRead } from "./early-ends.ts";
import {
  type ExecutionError,
  executionErrorOf,
  type ExecutionResult,
  type ExecutionStats,
  type Failure,
  isLockFailure,
  ResourceLockedError,
  type Version,
} from "./errors.ts";
import { Lock, origins } from "./lock.ts";
import { OfflineWatch } from "./offline.ts";
import type { Redlock } from "./redlock.ts";
import { keysOf, listOf } from "./resources.ts";
import { contextOf, type Routine, signalOf } from "./routine.ts";
import { attemptCountOf, retriesMsOf, type Settings, settingsOf, ttlOf, waitingOf } from "./settings.ts";
import type { SharedLocker } from "./shared-locker.ts";
import { statsOf, type VoteOf, votesInError, votesIn, votesOnRelease } from "./votes.ts";
import { warnOfRejectedServers } from "./warnings.ts";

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

export class Operations {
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
