/// <reference lib="esnext.disposable" preserve="true" />
/**
 * The public calls. Each is checked here and passed to the shard of its keys; CONTRIBUTING.md shows the rest of the path.
 * Trusted: the kernel relies on this file to pass the user's keys, options and tokens on unchanged.
 */
import { setMaxListeners } from "node:events";

import { type AcquireCall, checkKey, checkToken, NO_OPTIONS, nodeKeyOf, renewalOf } from "./call.ts";
import type { AcquireFailure, Attempt } from "../waiting/failures.ts";
import { checkCalls, warnOfSurplus } from "../call-forms.ts";
import { Latch } from "../clock/latch.ts";
import { Lease, ownLease } from "../lease/lease.ts";
import type { LeaseToken } from "../lease/terms.ts";
import type { ListOptions } from "../recipes/lock-filter.ts";
import type { FleetNodeState } from "../quorum/fleet.ts";
import { ownerIn } from "../table/holder.ts";
import { proposalIn } from "../upgrade/stored.ts";
import type { Inspection } from "../recipes/inspection.ts";
import {
  checkCallOptions,
  closeWithinMs,
  readyTerms,
  type TryUsingOptions,
  type UsingOptions,
} from "../options/call-options.ts";
import { flag, namedOptions } from "../options/checks.ts";
import type {
  AcquireOptions,
  CloseOptions,
  FreeOptions,
  InitOptions,
  LeadOptions,
  LockerOptions,
  Period,
  ReadyOptions,
  SemaphoreOptions,
  WatchOptions,
} from "../options/options.ts";
import { Computations, type ComputeOptions } from "../recipes/compute-once.ts";
import { type Environment, type LockerParts, machine, partsOf } from "./environment.ts";
import { forceRelease, type HeldBy } from "../recipes/force-release.ts";
import { LOCKER_FORMS } from "./forms.ts";
import { lead, type Term } from "../recipes/leader/lead.ts";
import { changesOf, type Leader, leaderIn } from "../recipes/leader/leader-of.ts";
import { type ListedLock, listLocks } from "../recipes/list.ts";
import { checkLockCall, NamedLock } from "./named-lock.ts";
import { oncePer, type OncePer, type OncePerOptions } from "../recipes/periods/once-per.ts";
import { permitsOf, Semaphore } from "../recipes/semaphore/semaphore.ts";
import type { Shards } from "./shards.ts";
import { type RunResult, skipIfHeld, tryUsingArguments } from "./try-using.ts";
import { type Body, endingOf, outerLeaseOf, scopesOf, usingArguments, workUnder } from "./using.ts";
import { WeakCache } from "./weak-cache.ts";
import { FreeWaits } from "../recipes/when-free.ts";
import { type KEYED_CALLS, type Keys, workspaceOf } from "./workspace.ts";

/** The calls that lockers and workspaces share. For a fake or a wrapper, `Pick` the calls that your code makes. */
export type Locks = Pick<
  Locker,
  (typeof KEYED_CALLS)[number] | "oncePer" | "lock" | "locks" | "list" | "forceRelease" | "workspace"
>;

/** The `Locks` of one tenant. */
export type Workspace = Locks;

/** @internal For `holdfast run`. */
export let partsIn: (locker: Locker) => LockerParts;

/**
 * Creates a locker, which connects in the background. Create one for each process, and take locks with its `using`, `tryUsing` or
 * `acquire`. Only `mode` and `nodes` are required, and the defaults are safe: the first lock on a new server waits about 10 s. Call
 * `close` so that the process can exit. Throws `ConfigError` or `OptionRangeError`.
 *
 * @example
 * import { createLocker } from "holdfast";
 *
 * const locker = createLocker({ mode: "single", nodes: ["redis://10.0.0.1:6379"] });
 * await locker.using("invoice:42", ({ fence }) => console.log(`locked, fencing token ${fence}`));
 * await locker.close();
 */
export function createLocker(options: LockerOptions): Locker {
  warnOfSurplus("createLocker", ["options"], arguments);
  return new Locker(options);
}

/**
 * Most programs need three calls: `using` waits for a lock and runs a function under it, `tryUsing` skips the function if the lock is held,
 * and `acquire` returns a lease for you to release. Options come before the function. The calls are the same in every mode.
 */
export class Locker implements AsyncDisposable {
  readonly #closing = new AbortController();
  readonly #closeTimeout = new AbortController();
  readonly #parts: LockerParts;
  readonly #shards: Shards;
  readonly #waits: FreeWaits;
  readonly #computations: Computations;
  readonly #named = new WeakCache<NamedLock>();
  readonly #semaphores = new WeakCache<Semaphore>();
  #closed: Promise<void> | undefined;

  static {
    checkCalls<Omit<Locker, "lock">>(this.prototype, LOCKER_FORMS);
    partsIn = (locker) => locker.#parts;
  }

  /** @internal See `createLocker`. */
  constructor(options: LockerOptions, environment: Environment = machine) {
    setMaxListeners(0, this.#closing.signal, this.#closeTimeout.signal); // Every waiting call adds one.
    this.#parts = partsOf(options, environment, this.#closing.signal);
    this.#shards = this.#parts.shards;
    this.#waits = new FreeWaits(this.#parts);
    this.#computations = new Computations(this.#parts, this.#waits);
  }

  /**
   * Waits for the lock on one key or several, and returns a lease that you must release. Prefer `using` if the work fits in a function.
   *
   * The lease is extended until its release, unless the call names a `ttlMs` or `autoExtend: false`. One that is garbage-collected without a
   * release stays locked, with a warning. Rejects with `AcquireTimeoutError` after `waitMs`, `QuorumUnreachableError` if too few nodes can vote,
   * `QueueFullError` if too many calls are waiting, or the reason of `options.signal`.
   *
   * @example
   * const lease = await locker.acquire(["account:1", "account:2"], { waitMs: 5_000 });
   * try {
   *   console.log(lease.fence); // Your work.
   * } finally {
   *   await lease.release();
   * }
   */
  acquire(keys: Keys, options?: AcquireOptions): Promise<Lease> {
    // Not async: each of 100,000 waiting calls would retain a suspended function.
    try {
      const call = this.#parts.kinds.acquire(keys, options);
      return this.#shards
        .acquire(call)
        .then((got) => (got instanceof Lease ? ownLease(got, call) : this.#reject(got, call)));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Like `acquire`, but resolves to undefined if a key is held. Prefer `tryUsing` if the work fits in a function. A short outage or a
   * quarantine delays it, and it rejects with `QuorumUnreachableError` if it can't tell whether a key is held.
   *
   * @example
   * const lease = await locker.tryAcquire("report");
   * if (lease === undefined) console.log("Another process makes the report.");
   * await lease?.release();
   */
  async tryAcquire(keys: Keys, options?: AcquireOptions): Promise<Lease | undefined> {
    const attempt = await this.attempt(keys, options);
    if (attempt.outcome === "unknown") throw attempt.error;
    return attempt.outcome === "acquired" ? attempt.lease : undefined;
  }

  /**
   * Like `tryAcquire`, with three outcomes: `acquired` with the lease, `held` with the holder, or `unknown` with the error.
   *
   * @example
   * const attempt = await locker.attempt("report");
   * if (attempt.outcome === "held") console.log(`${attempt.owner} makes the report.`);
   * if (attempt.outcome === "acquired") await attempt.lease.release();
   */
  async attempt(keys: Keys, options?: AcquireOptions): Promise<Attempt> {
    const call = this.#parts.kinds.attempt(keys, options);
    const result = await this.#shards.acquire(call);
    if (result instanceof Lease)
      return { outcome: "acquired", owner: result.owner, lease: ownLease(result, call) };
    return this.#shards.of(call.nodeKeys).failures.attempt(result, call);
  }

  /**
   * Waits for the lock, extends it while `body` runs, then releases it. Resolves to the result of `body`. Stop the work when the lease's
   * `signal` aborts, and send its `fence` with every write. Options go before the body: `using(key, { waitMs }, body)`.
   *
   * Rejects with `AcquireTimeoutError` or `QuorumUnreachableError` if `body` never started, and with `LeaseLostError` if the lease was
   * lost, even if `body` has done its work.
   *
   * @example
   * const pages = await locker.using("report", async ({ signal, fence }) => {
   *   signal.throwIfAborted(); // Between two steps; or give the signal to `fetch`.
   *   return fence > 0 ? 12 : 0;
   * });
   * console.log(pages);
   */
  using<T>(keys: Keys, body: (lease: Lease) => T | Promise<T>): Promise<T>;
  /**
   * Waits for the lock, extends it while `body` runs, then releases it. The usual options are `waitMs`, `signal`, `maxHoldMs` for work that
   * can hang, `maxBlockMs` for synchronous work, and `within` for a nested call on the same key.
   *
   * Rejects like `acquire` if `body` never started. If the lease was lost, rejects with `LeaseLostError` even if `body` has done its work;
   * its `cause` is the body's error, if any. The lock ends with `body`, so consume generators, streams and Observables inside it.
   *
   * @example
   * await locker.using("report", { waitMs: 5_000 }, ({ fence }) => console.log(`locked, fencing token ${fence}`));
   */
  using<T>(keys: Keys, options: UsingOptions, body: (lease: Lease) => T | Promise<T>): Promise<T>;
  async using<T>(keys: Keys, first: UsingOptions | Body<T>, second?: Body<T>): Promise<T> {
    const { 0: options, 1: body } = usingArguments<UsingOptions, Body<T>>(first, second);
    const { kinds, settings } = this.#parts;
    const call = kinds.using(keys, options);
    const outer = outerLeaseOf(call, options, this.#parts);
    if (outer !== undefined) return workUnder(outer, call.nodeKeys, body, "nested");
    const lease = await this.#shards.acquire(call);
    if (!(lease instanceof Lease)) return this.#reject(lease, call);
    return workUnder(ownLease(lease, call), call.nodeKeys, body, endingOf(options, settings));
  }

  /**
   * Runs `body` like `using` if the keys are free, and skips it if one is held. Resolves to `{ ran: true, value }` or `{ ran: false }`.
   * Rejects with `QuorumUnreachableError` if it is unknown whether a key is held, and with `LeaseLostError` if the lease was lost. Errors
   * from `body` pass through, so an inner lock's timeout never looks like a skip.
   *
   * @example
   * const result = await locker.tryUsing("report", () => "12 pages");
   * console.log(result.ran ? result.value : "Another process makes the report.");
   */
  tryUsing<T>(keys: Keys, body: (lease: Lease) => T | Promise<T>): Promise<RunResult<T>>;
  /**
   * Runs `body` like `using` with these options if the keys are free, and skips it if one is held. Rejects with `QuorumUnreachableError` if
   * that is unknown, and with `LeaseLostError` if the lease was lost, even if `body` has done its work.
   *
   * A nested call for the same key is skipped, unless `within: lease` or `reentrant: true` lets it share the outer lease.
   *
   * @example
   * const { ran } = await locker.tryUsing("cleanup", { maxHoldMs: 60_000 }, () => console.log("cleaning up"));
   * console.log(ran ? "done" : "skipped");
   */
  tryUsing<T>(
    keys: Keys,
    options: TryUsingOptions,
    body: (lease: Lease) => T | Promise<T>,
  ): Promise<RunResult<T>>;
  async tryUsing<T>(keys: Keys, ...rest: readonly unknown[]): Promise<RunResult<T>> {
    const [options, body] = tryUsingArguments<TryUsingOptions, Body<T>>(rest);
    const call = this.#parts.kinds.work(keys, options);
    const outer = outerLeaseOf(call, options, this.#parts);
    if (outer !== undefined)
      return { ran: true, value: await workUnder(outer, call.nodeKeys, body, "nested") };
    const lease = await this.#shards.acquire(call);
    if (!(lease instanceof Lease)) return skipIfHeld(this.#shards.of(call.nodeKeys), lease, call);
    const ending = endingOf(options, this.#parts.settings);
    return { ran: true, value: await workUnder(ownLease(lease, call), call.nodeKeys, body, ending) };
  }

  /** How many `using` calls for this key enclose the caller. For logs and tests only: unrelated tasks can share an async context. */
  depth(key: string): number {
    const nodeKey = nodeKeyOf(key, this.#parts.settings);
    return scopesOf(this.#shards).filter(({ nodeKeys }) => nodeKeys.includes(nodeKey)).length;
  }

  /**
   * Takes over a lock from `lease.detach`, or from a holder that is certainly dead, keeping its holder value and fence. Rejects with
   * `LeaseLostError` if the lock is gone. Rejects with `QuorumUnreachableError` if too few nodes confirm it while `minValidityMs` remains;
   * you can then retry until the lock expires. As with `acquire`, the lease is extended unless `options` names a `ttlMs`.
   */
  async adopt(token: LeaseToken, options: AcquireOptions = NO_OPTIONS): Promise<Lease> {
    const { keys, holder, ttlMs, shared } = checkToken(token);
    proposalIn(token);
    const given = checkCallOptions(options);
    const owner = ownerIn(holder) ?? given.owner;
    // The token's ttl is no time limit that this call has chosen.
    const { autoExtend, mayBeDropped } = renewalOf(given, false);
    const terms = { ...given, ttlMs: given.ttlMs ?? ttlMs, autoExtend, owner, shared };
    const call = { ...this.#parts.kinds.attempt(keys, terms), mayBeDropped };
    return ownLease(await this.#shards.adopt(call, token), call);
  }

  /**
   * Asks the nodes whether a holder still has its lock, for resources that cannot compare fences. Unlike a fence, `held` can be outdated on
   * arrival. `unknown` means that too few nodes replied. Works with `readOnly`.
   */
  async verify(token: Pick<LeaseToken, "keys" | "holder">): Promise<"held" | "gone" | "unknown"> {
    return this.#shards.verify(token);
  }

  /** Returns the lock on `name` as an object to pass around, and acquires nothing. Callers share one instance while it is referenced. */
  lock(name: string): NamedLock {
    checkKey(name, this.#parts.settings.nodePrefixes);
    checkLockCall(arguments);
    return this.#named.get(name, () => new NamedLock(name, this));
  }

  /** All named locks that are still referenced. */
  locks(): readonly NamedLock[] {
    return this.#named.all();
  }

  /**
   * Returns a semaphore: at most `permits` holders across all processes. If processes disagree on `permits`, the largest number applies. It
   * does not exclude a lock of the same name. Throws `OptionRangeError`.
   *
   * @example
   * const api = locker.semaphore("partner-api", { permits: 5 });
   * const answer = await api.using(({ signal }) => fetch("data:,orders", { signal }));
   * console.log(await answer.text());
   */
  semaphore(key: string, options: SemaphoreOptions): Semaphore {
    const permits = permitsOf(key, options, this.#parts.settings);
    return this.#semaphores.get(`${permits} ${key}`, () => new Semaphore(key, permits, this.#parts));
  }

  /**
   * Runs `job` in only one of the processes that call this within a period, as when cron starts it on every machine. Resolves to `{ ran:
   * true, value }` or `{ ran: false }`.
   *
   * The first call sets the schedule, which the servers remember. A period begins 10 % of its length before it is due, and a finished job
   * keeps `key` locked until the next one begins, also if this process ends. So use the key for nothing else. A late run doesn't move the
   * schedule, and two runs can then be close together. A job that throws counts as run; `lease.release({ done: false })` lets the next
   * caller repeat it.
   *
   * A job that was told to stop, as by its signal when the locker closes, is not done: the call rejects with `LeaseLostError`, and the next
   * caller repeats it. If it has finished all the same, it says so with `lease.release({ done: true })`. If the servers don't confirm that they
   * remember a run, the process warns and the result has `remembered: false`.
   *
   * If the process dies during the job, the next caller repeats it after `ttlMs` (capped at half the period, but not below 2 s). If a second
   * run is harmful, send `lease.fence` with every write and record the period in the same transaction.
   *
   * The call waits through a quarantine or a short outage, and rejects with `QuorumUnreachableError` in a long one. A hung job loses its lock
   * after `maxHoldMs`, and its call rejects with `LeaseLostError` if the job ever ends.
   *
   * @example
   * const { ran } = await locker.oncePer("hour", "reminders", ({ signal }) => console.log("sends them", signal.aborted));
   * console.log(ran ? "here" : "elsewhere");
   */
  oncePer<T>(period: Period, key: string, job: (lease: Lease) => T | Promise<T>): Promise<OncePer<T>>;
  /**
   * Runs `job` with these options, in only one of the processes that call this within a period.
   *
   * @example
   * await locker.oncePer("day", "backup", { maxHoldMs: 3_600_000 }, ({ fence }) => console.log("backs up", fence));
   */
  oncePer<T>(
    period: Period,
    key: string,
    options: OncePerOptions | undefined,
    job: (lease: Lease) => T | Promise<T>,
  ): Promise<OncePer<T>>;
  async oncePer<T>(period: Period, key: string, first: unknown, second?: Body<T>): Promise<OncePer<T>> {
    const [options, job] = usingArguments(first as OncePerOptions, second, "job");
    return oncePer(this.#parts, period, key, job, options);
  }

  /**
   * Prevents a cache stampede across processes. If `read` finds no value, one caller locks `compute:<key>` and runs `compute`; the others
   * wait, then read again. If that caller fails, dies or exceeds `maxHoldMs`, another takes over. A caller gets only what its own
   * `read` or `compute` returns or throws.
   *
   * Rejects like `acquire`, or with `DeadlockError` if called from its own calculation. If the lock is lost, two callers may calculate.
   *
   * @example
   * const cache = new Map<string, number>(); // Redis, or another cache that all processes share.
   * const price = await locker.computeOnce("price:shoe", {
   *   read: () => cache.get("price:shoe"),
   *   compute: () => {
   *     cache.set("price:shoe", 42);
   *     return 42;
   *   },
   * });
   * console.log(price);
   */
  computeOnce<T>(key: string, options: ComputeOptions<T>): Promise<T> {
    return this.#computations.computeOnce(key, options);
  }

  /**
   * Waits for the key without acquiring it: true once it is free, false after `waitMs`. Another client may acquire it before you do.
   * Rejects with `QuorumUnreachableError` or the reason of `options.signal`.
   *
   * @example
   * if (await locker.whenFree("deployment", { waitMs: 60_000 })) console.log("No deployment is under way.");
   */
  whenFree(key: string, options: FreeOptions = {}): Promise<boolean> {
    return this.#waits.whenFree(key, options);
  }

  /**
   * Leader election: waits until `key` has no leader, then runs `body`. When the body ends, the process resigns and the call settles with
   * its result or error; with `onError`, it campaigns again after an error. If leadership is lost first, the term's signal aborts, the
   * body's outcome is ignored, and the process campaigns again. Resolves to undefined if `options.signal` aborts or the locker closes. A
   * successor takes over one round trip after a resignation, or within one ttl of a crash.
   *
   * @example
   * const result = await locker.lead("migration", ({ term }) => `migrated in term ${term}`);
   * console.log(result);
   */
  lead<T>(key: string, body: (term: Term) => T | Promise<T>): Promise<T | undefined>;
  /**
   * Runs `body` with these options once this process is the leader of `key`. Give `onError`, or the body's first error rejects the call.
   *
   * @example
   * const shutdown = new AbortController(); // In your program: abort it at SIGTERM.
   * const options = { signal: shutdown.signal, onError: console.error };
   * await locker.lead("scheduler", options, async ({ term, signal }) => {
   *   console.log(`I am the leader of term ${term}.`);
   *   while (!signal.aborted) shutdown.abort(); // The work of the leader.
   * });
   */
  lead<T>(
    key: string,
    options: LeadOptions | undefined,
    body: (term: Term) => T | Promise<T>,
  ): Promise<T | undefined>;
  async lead<T>(
    key: string,
    first: unknown,
    second?: (term: Term) => T | Promise<T>,
  ): Promise<T | undefined> {
    const [options, body] = usingArguments(first as LeadOptions, second);
    return lead(this.#parts, this, key, body, options);
  }

  /** The current leader of `key`, if any. Rejects with `QuorumUnreachableError` if too few nodes reply. */
  async leader(key: string): Promise<Leader | undefined> {
    return leaderIn(await this.#shards.inspect(key, {}));
  }

  /**
   * Yields the current leader of `key` (undefined for none), then each change. Yields nothing while too few nodes reply. Ends when
   * `options.signal` aborts or the locker closes.
   */
  watchLeader(key: string, options: WatchOptions = {}): AsyncIterable<Leader | undefined> {
    return changesOf(this.#parts, key, options);
  }

  /**
   * The same calls for one tenant, with every key prefixed by `<name>:`, or `<outer>%/<name>:` when nested. `:` and `%` in the name become
   * `%3A` and `%25`, so workspaces never share a lock.
   *
   * @example
   * const tenant = locker.workspace("tenant-7");
   * await tenant.using("invoice:42", ({ key }) => console.log(key)); // tenant-7:invoice:42
   */
  workspace(name: string): Workspace {
    return workspaceOf(this, "", name) as Workspace;
  }

  /** The leases that this locker currently holds. */
  leases(): readonly Lease[] {
    // A paused process may still list a lease that has expired, so each one reads the clock.
    return this.#shards.all
      .flatMap(({ acquirer }) => acquirer.home.held.all)
      .filter(({ isLive }) => isLive)
      .map(({ callersLease }) => callersLease);
  }

  /** Each node's state and its holder of the key. For diagnosis, never for decisions. */
  async inspect(key: string): Promise<Inspection> {
    return this.#shards.inspect(key);
  }

  /**
   * The locks of all clients under this locker's `keyPrefix`, by key, as `holdfast list` finds them. Each reader and each permit has its own
   * entry. It scans all locks in small steps, so it is for diagnosis, never for decisions. Works with `readOnly`. Rejects with
   * `QuorumUnreachableError` if too few nodes reply to rule out a missing lock.
   *
   * @example
   * for (const { key, owner, ageMs } of await locker.list({ prefix: "invoice:" })) console.log(key, owner, ageMs);
   */
  list(options: ListOptions = {}): Promise<ListedLock[]> {
    return this.#parts.awake(listLocks(this.#parts, options));
  }

  /**
   * Takes a lock from its holder and notifies the next waiter, as `holdfast release --force` does. Use it only if the holder is certainly
   * dead: a live one notices the loss at its next extension, and may write until then.
   *
   * Given a key, it releases the holder or all readers that it finds. Given an entry of `list`, it releases that holder and no later one.
   * Resolves to false if there was none. Rejects with `QuorumUnreachableError` if too few nodes reply.
   *
   * @example
   * for (const lock of await locker.list({ owner: "web-3:*" })) await locker.forceRelease(lock);
   */
  forceRelease(lock: string | HeldBy): Promise<boolean> {
    return this.#parts.awake(forceRelease(lock, this, this.#parts));
  }

  /** The name of the key's shard; undefined without named shards. */
  shardOf(key: string): string | undefined {
    return this.#shards.of([nodeKeyOf(key, this.#parts.settings)]).name || undefined;
  }

  /**
   * Declares new servers, which ends their first quarantine, and resolves to each node's state. If any server shows that locks are in use,
   * or was flushed, it changes nothing, and warns if a quarantine remains (`HOLDFAST_INIT`). It can't see a holder that has reached no server
   * since they all restarted empty, so call it once and not at every start.
   *
   * If a server has just started, it first gives its clients up to 1.5 s to reconnect.
   * It repeats late declarations for up to 5 s. Check the states: a node isn't declared
   * if it's unreachable, has a wrong clock, or needs a repeat and may have lost its data meanwhile.
   *
   * `resetFences` unblocks keys whose fences lie in the future because a clock was ahead. Fences then go backwards, so also clear the fence
   * stored in each resource, or it will reject every write.
   */
  async init(options: InitOptions = {}): Promise<readonly FleetNodeState[]> {
    const { resetFences, force } = namedOptions(options, { resetFences: true, force: true });
    const terms = {
      resetsFences: flag("resetFences", resetFences, false),
      isForced: flag("force", force, false),
    };
    return this.#parts.awake(this.#shards.init(terms));
  }

  /**
   * Resolves once a quorum can vote on every shard, which includes waiting out quarantines. Rejects with `QuorumUnreachableError` after
   * `timeoutMs`, or immediately if waiting cannot help, as with a wrong password.
   */
  async ready(options: ReadyOptions = {}): Promise<void> {
    const { timeoutMs, signal } = readyTerms(options, this.#parts.settings);
    const wait = { waitMs: timeoutMs, isBounded: options.timeoutMs !== undefined };
    await this.#parts.awake(this.#shards.ready(wait, signal));
  }

  /** The last known state of each node. An idle locker checks its servers rarely, but every 5 s for five minutes after this call. */
  nodes(): readonly FleetNodeState[] {
    for (const { fleets } of this.#shards.all) for (const { upkeep } of fleets.all) upkeep?.watch();
    return this.#shards.all.flatMap(({ fleets }) => fleets.state());
  }

  /**
   * Rejects waiting calls, stops extending leases, and aborts their signals with `LeaseLostError` (`closed`). Then waits until each lease
   * is released or expires, and closes connections and timers. A holder that awaits `close` therefore waits for its own lease to expire.
   * Locks still held after `withinMs` are left to expire, because their holders may still be working.
   *
   * Rejects only for an invalid `withinMs`. If called twice, the earlier deadline applies. See also `closeOnSignals`.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    const withinMs = closeWithinMs(options);
    this.#closed ??= this.#close();
    const timeout = new Latch(this.#parts.clock, withinMs);
    void timeout.settled.then(() => this.#closeTimeout.abort());
    await this.#closed;
    timeout.settle();
  }

  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #reject(failure: AcquireFailure, call: AcquireCall): Promise<never> {
    throw await this.#shards.error(failure, call);
  }

  async #close(): Promise<void> {
    this.#closing.abort();
    const { signal } = this.#closeTimeout;
    await this.#parts.awake(Promise.all(this.#shards.all.map((shard) => shard.close(signal))));
    await this.#parts.thread.close(signal);
    this.#parts.closeClocks();
  }
}
