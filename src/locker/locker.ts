/// <reference lib="esnext.disposable" preserve="true" />
/**
 * The public calls: the locker checks each call and passes it to the shard of its keys. The path of an acquire:
 *
 *   locker -- AcquireCall --> shard --> acquire/acquirer       the local queue, attempts, the lease
 *                                         | the same call
 *                                       protocol/lock-protocol  one attempt: propose, ask, count, grant or undo (C1-C6)
 *                                         | Poll
 *                                       quorum/ or single/      all nodes at once and their majority, or the only one (C3, C7)
 *                                         | Request, one for each node
 *                                       fleet/redis-node        batched, encoded, one script call (N1-N9)
 *
 * and back: a Vote of each node, a Ballot, a Grant or Denial, a Lease or an error.
 */
import { setMaxListeners } from "node:events";

import { type AcquireCall, checkKey, checkToken, NO_OPTIONS, nodeKeyOf } from "../acquire/call.ts";
import type { Attempt } from "../acquire/failures.ts";
import { Latch } from "../clock/latch.ts";
import { OptionRangeError } from "../errors.ts";
import { Lease } from "../lease/lease.ts";
import type { LeaseToken } from "../lease/terms.ts";
import { ownerIn } from "../node/holder.ts";
import type { Inspection } from "../node/inspection.ts";
import type { FleetNodeState } from "../node/lock-node.ts";
import {
  checkCallOptions,
  checkLeadOptions,
  closeWithinMs,
  initTerms,
  readyTerms,
} from "../options/call-options.ts";
import type {
  AcquireOptions,
  CloseOptions,
  ComputeOptions,
  FreeOptions,
  InitOptions,
  LeadOptions,
  LockerOptions,
  Period,
  ReadyOptions,
  SemaphoreOptions,
  UsingOptions,
  WatchOptions,
} from "../options/options.ts";
import { Computations } from "./compute-once.ts";
import { type Environment, type LockerParts, machine, partsOf } from "./environment.ts";
import { lead, type Term } from "./leader/lead.ts";
import { changesOf, type Leader, leaderIn } from "./leader/leader-of.ts";
import { type Locks, NamedLock, pathOf, Workspace } from "./named-lock.ts";
import { oncePer, type OncePer, type OncePerOptions } from "./once-per.ts";
import { Remembered } from "./remembered.ts";
import { permitsOf, Semaphore } from "./semaphore/semaphore.ts";
import type { Shards } from "./shard.ts";
import { outerLeaseOf, tenuresOf, workUnder, workWithin } from "./using.ts";
import { FreeWaits } from "./when-free.ts";

/**
 * Creates a locker, which connects in the background (see `ready`). One locker is enough for a process, for all its keys. Throws `ConfigError` or
 * `OptionRangeError`.
 *
 * @example
 * import { createLocker } from "holdfast";
 *
 * const locker = createLocker({ mode: "single", nodes: ["redis://10.0.0.1:6379"] });
 * await locker.using("invoice:42", ({ fence }) => console.log(`locked, fencing token ${fence}`));
 * await locker.close();
 */
export function createLocker(options: LockerOptions): Locker {
  return new Locker(options);
}

/** Locks on a quorum of Redis servers, on one server, or in the memory of this process: the same calls and leases in each mode. */
export class Locker implements AsyncDisposable, Locks {
  readonly #closing = new AbortController();
  /** Aborts when the time of `close` for the holders is over. */
  readonly #hurry = new AbortController();
  readonly #parts: LockerParts;
  readonly #shards: Shards;
  readonly #waits: FreeWaits;
  readonly #computations: Computations;
  readonly #named = new Remembered<NamedLock>();
  readonly #semaphores = new Remembered<Semaphore>();
  #closed: Promise<void> | undefined;

  /** @internal See `createLocker`. */
  constructor(options: LockerOptions, environment: Environment = machine) {
    const [closing, hurry] = [this.#closing.signal, this.#hurry.signal];
    // Every waiting acquire has a listener, so that any number of listeners is no leak.
    setMaxListeners(0, closing, hurry);
    this.#parts = partsOf(options, environment, closing);
    this.#shards = this.#parts.shards;
    this.#waits = new FreeWaits(this.#parts);
    this.#computations = new Computations(this.#parts, this.#waits);
  }

  /**
   * Locks one key, or several keys all or nothing, and waits while other clients hold them. Rejects with `AcquireTimeoutError` when a key is still
   * held after `waitMs`, with `QuorumUnreachableError` when too few nodes can vote in time, with `QueueFullError` when too many calls of this
   * locker wait already, and with the reason of `options.signal` when the signal aborts. Calls of one locker for one key are served in the order of
   * their arrival.
   *
   * @example
   * const lease = await locker.acquire(["account:1", "account:2"], { waitMs: 5_000 });
   * try {
   *   console.log(lease.fence); // Your work.
   * } finally {
   *   await lease.release();
   * }
   */
  acquire(keys: string | readonly string[], options: AcquireOptions = NO_OPTIONS): Promise<Lease> {
    // No async function: 100,000 calls may wait here, and each would keep one.
    try {
      return this.#leaseFor(this.#parts.kinds.acquire(keys, options));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Makes one attempt, past all waiting calls of this locker: resolves to the lease, or to undefined if another client holds a key. Rejects with
   * `QuorumUnreachableError` if too few nodes can vote in time, since it is then unknown whether the key is held.
   *
   * @example
   * const lease = await locker.tryAcquire("report");
   * if (lease === undefined) console.log("Another process makes the report.");
   * await lease?.release();
   */
  async tryAcquire(
    keys: string | readonly string[],
    options: AcquireOptions = NO_OPTIONS,
  ): Promise<Lease | undefined> {
    const attempt = await this.attempt(keys, options);
    if (attempt.outcome === "unknown") throw attempt.error;
    return attempt.outcome === "acquired" ? attempt.lease : undefined;
  }

  /**
   * As `tryAcquire`, but distinguishes the three outcomes: `acquired` with the lease, `held` with the holder, `unknown` with the error.
   *
   * @example
   * const attempt = await locker.attempt("report");
   * if (attempt.outcome === "held") console.log(`${attempt.owner} makes the report.`);
   * if (attempt.outcome === "acquired") await attempt.lease.release();
   */
  async attempt(keys: string | readonly string[], options: AcquireOptions = NO_OPTIONS): Promise<Attempt> {
    const call = this.#parts.kinds.attempt(keys, options);
    const result = await this.#shards.acquire(call);
    if (result instanceof Lease) return { outcome: "acquired", owner: result.owner, lease: result };
    return this.#shards.of(call.nodeKeys).failures.attempt(result, call);
  }

  /**
   * Acquires a lease, runs `body` while the lease is extended automatically, and releases it. Resolves to the result of the body only if the lease
   * was never lost; otherwise rejects with `LeaseLostError`, whose cause is the body's own error. A failing release hides neither.
   *
   * Inside a body, a `using` of the same key waits like any other call; if the body awaits it, the two are deadlocked. With `within: lease` the
   * inner body runs at once under that lease, and with `reentrant: true` under the lease of the `using` around the call, by the async context. Both
   * reject with `DeadlockError` if the outer lease holds only some of the keys. Inner bodies do not exclude each other, and the outer lock is
   * released when all of them have ended.
   *
   * @example
   * const pages = await locker.using("report", { waitMs: 5_000 }, async ({ signal, fence }) => {
   *   signal.throwIfAborted(); // Between two steps; or give the signal to `fetch`.
   *   return fence > 0 ? 12 : 0;
   * });
   * console.log(pages);
   */
  using<T>(keys: string | readonly string[], body: (lease: Lease) => T | Promise<T>): Promise<T>;
  using<T>(
    keys: string | readonly string[],
    options: UsingOptions,
    body: (lease: Lease) => T | Promise<T>,
  ): Promise<T>;
  async using<T>(
    keys: string | readonly string[],
    optionsOrBody: UsingOptions | ((lease: Lease) => T | Promise<T>),
    maybeBody?: (lease: Lease) => T | Promise<T>,
  ): Promise<T> {
    const body = typeof optionsOrBody === "function" ? optionsOrBody : maybeBody;
    const options: UsingOptions = typeof optionsOrBody === "function" ? NO_OPTIONS : optionsOrBody;
    if (typeof body !== "function") throw new OptionRangeError("body", "be a function", body);
    const call = this.#parts.kinds.using(keys, options);
    const outer = outerLeaseOf(call, options, this.#parts);
    if (outer !== undefined) return workWithin(outer, call.nodeKeys, () => body(outer));
    const lease = await this.#leaseFor(call);
    return workUnder(lease, call.nodeKeys, () => body(lease));
  }

  /**
   * How many `using` of this key surround the current code, by the async context; 0 outside. With queues and event emitters, the context may
   * come from unrelated code: for logs and tests, not for decisions.
   */
  depth(key: string): number {
    const nodeKey = nodeKeyOf(key, this.#parts.settings);
    return tenuresOf(this.#shards).filter(({ nodeKeys }) => nodeKeys.includes(nodeKey)).length;
  }

  /**
   * Creates a lease from a lock that another process has detached (`lease.detach`), with the same holder value and fence. A caller that knows the
   * holder value can also take over the lock of a holder that is certainly dead. Rejects with `LeaseLostError` if a quorum of nodes no longer has
   * the lock. Rejects with `QuorumUnreachableError` if too few nodes confirm the lock, or so late that less than `minValidityMs` is left: the token
   * then stays valid, and `adopt` can be called again until the ttl is over.
   */
  async adopt(token: LeaseToken, options: AcquireOptions = NO_OPTIONS): Promise<Lease> {
    const { keys, holder, fence, proposal, ttlMs, shared } = checkToken(token);
    const given = checkCallOptions(options);
    const owner = ownerIn(holder) ?? given.owner;
    const terms = { ...given, ttlMs: given.ttlMs ?? ttlMs, owner, shared };
    const call = this.#parts.kinds.attempt(keys, terms);
    const { nodeKeys, sharedKeys } = call;
    return this.#shards.adopt(call, { nodeKeys, sharedKeys, holder, fence, largestProposal: proposal });
  }

  /**
   * Asks the nodes whether the named holder still holds a lock: for a resource that gets `keys` and `holder` with a request, and cannot compare
   * fences. `held` was true when the nodes answered, and can be outdated on arrival: only a fence is certain. `unknown` if too few nodes answered
   * in time. Changes nothing, so a locker with `readOnly` can call it, too.
   */
  async verify(token: Pick<LeaseToken, "keys" | "holder">): Promise<"held" | "gone" | "unknown"> {
    return this.#shards.verify(token);
  }

  /** The named lock, an object to pass around, whose key is the name. All callers get the same instance while it is referenced. */
  lock(name: string): NamedLock {
    checkKey(name, this.#parts.settings.nodePrefixes);
    return this.#named.get(name, () => new NamedLock(name, this));
  }

  /** All named locks that are still referenced. */
  locks(): readonly NamedLock[] {
    return this.#named.all();
  }

  /**
   * A semaphore: at most `permits` holders of the key at a time, over all processes. All processes must give the same number; if they differ, the
   * largest counts. A semaphore and a lock of the same name do not exclude each other. Throws `OptionRangeError`.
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
   * Runs `job` in one of the processes that call this within a period, and reports whether it ran here: `{ ran: true, value }` or `{ ran: false }`.
   * For jobs that a timer or a cron package starts on every machine.
   *
   * From the start of a job, no other process starts it for nine tenths of `period` (`minute`, `hour`, `day`, or ms; 1 000 … 366 days). No clock of
   * a process counts, so machines may differ by most of a period. A job that throws has run; `lease.release({ done: false })` lets the next caller
   * do it again. `key` is a lock as any other, and taken for as long: give the job a key of its own.
   *
   * The limits: a process that dies or closes cannot keep the lock for the rest of the period. It is free `ttlMs` later, or `maxTtlMs` if the job
   * was done (both 10 s by default; during the job at most half of the period, or 2 s), and the next caller runs the job again. If a second run
   * does damage, send `lease.fence` with every write, and record the period in the transaction of the result. While too few servers answer, the
   * call retries for a twentieth of the period, then rejects with `QuorumUnreachableError`: the job did not run here.
   *
   * A job that hangs keeps its lock until `maxHoldMs`: by default for ten periods, at least a day. The call then rejects with `LeaseLostError`
   * (`max-hold`) when the job ends, and another process may run the next job meanwhile.
   *
   * @example
   * const { ran } = await locker.oncePer("hour", "report", ({ signal }) => console.log("makes the report", signal.aborted));
   * console.log(ran ? "here" : "elsewhere");
   */
  oncePer<T>(
    period: Period,
    key: string,
    job: (lease: Lease) => T | Promise<T>,
    options?: OncePerOptions,
  ): Promise<OncePer<T>> {
    return oncePer(this.#parts, period, key, job, options);
  }

  /**
   * One calculation for many callers, over all processes. Calls `read`; if it finds no value, one caller acquires the lock `compute:<key>` and runs
   * `compute`, and the others wait, then call `read` again together. If `compute` throws, its caller gets the error; if its process dies, the lock
   * ends with its ttl; in both cases one other caller calculates. If that one fails as well, all callers that wait in its process get its error. Rejects
   * as `acquire`, and with a `DeadlockError` inside the calculation of the same key. If the lock is lost meanwhile, two callers may calculate.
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
   * Waits until the key is free, without acquiring it: true as soon as it is free, false if it is still held after `waitMs`. Another client may
   * acquire it before you do. Rejects with `QuorumUnreachableError` if too few nodes answer, and with the reason of `options.signal`.
   *
   * @example
   * if (await locker.whenFree("deployment", { waitMs: 60_000 })) console.log("No deployment is under way.");
   */
  whenFree(key: string, options: FreeOptions = {}): Promise<boolean> {
    return this.#waits.whenFree(key, options);
  }

  /**
   * Leader election: waits until no other process leads `key`, and runs `body` as the leader. If the leadership is lost, the signal of the term
   * aborts, and when the body has ended the process is a candidate again; errors of the body do not count then. Resolves to the result of a body
   * that ended while it led, which resigns the leadership, and rejects with its error. Resolves to undefined if `options.signal` has aborted or the
   * locker has closed. After a crash of the leader, the next one leads when the ttl is over; after an orderly end, one round trip later.
   *
   * @example
   * const shutdown = new AbortController(); // In your program: abort it at SIGTERM.
   * const options = { signal: shutdown.signal };
   * await locker.lead("scheduler", async ({ term, signal }) => {
   *   console.log(`I am the leader of term ${term}.`);
   *   while (!signal.aborted) shutdown.abort(); // The work of the leader.
   * }, options);
   */
  async lead<T>(
    key: string,
    body: (term: Term) => T | Promise<T>,
    options: LeadOptions = NO_OPTIONS,
  ): Promise<T | undefined> {
    if (typeof body !== "function") throw new OptionRangeError("body", "be a function", body);
    const checked = checkLeadOptions(options);
    this.#shards.refuseClosed();
    return lead(this.#parts, this, key, body, checked);
  }

  /** The current leader of `key`; undefined if there is none. Rejects with `QuorumUnreachableError` if too few nodes answer. */
  async leader(key: string): Promise<Leader | undefined> {
    return leaderIn(await this.inspect(key));
  }

  /**
   * Yields the current leader of `key`, and then each change: `for await (const leader of locker.watchLeader(key))`. Undefined means that there is
   * no leader. Yields nothing while too few nodes answer. Ends when `options.signal` aborts or the locker closes.
   */
  watchLeader(key: string, options: WatchOptions = {}): AsyncIterable<Leader | undefined> {
    return changesOf(this.#parts, key, options);
  }

  /**
   * The same calls for one tenant, with the prefix `<name>:` before every key. `:` and `%` in the name become `%3A` and `%25`, so that no two
   * workspaces share a lock. The prefix of a workspace in a workspace is `<name>%/<name>:`.
   *
   * @example
   * const tenant = locker.workspace("tenant-7");
   * await tenant.using("invoice:42", ({ key }) => console.log(key)); // tenant-7:invoice:42
   */
  workspace(name: string): Locks {
    return new Workspace(this, pathOf(name));
  }

  /** Every lease of this locker that was neither lost nor released. */
  leases(): readonly Lease[] {
    return this.#shards.all.flatMap(({ acquirer }) => acquirer.leases()).filter((lease) => lease.isHeld()); // K8
  }

  /** The holder of the key on each node, and the state of the node: for operators and for `holdfast doctor`, never for decisions. */
  async inspect(key: string): Promise<Inspection> {
    return this.#shards.inspect(key);
  }

  /** The name of the shard of a key; undefined if the locker has no named shards. */
  shardOf(key: string): string | undefined {
    return this.#shards.of([nodeKeyOf(key, this.#parts.settings)]).name || undefined;
  }

  /**
   * Declares that no lock is outstanding on these nodes, and so ends all quarantines. Call it once when a fleet is first set up; a call while locks
   * are held breaks their exclusion. Resolves to the state of every node.
   *
   * `resetFences`: a clock that was ahead and is corrected leaves fences in the future, and their keys cannot be locked before that time. This
   * option resets such fences to the present. Later fences are then smaller than earlier ones: a resource that has seen a larger fence rejects
   * every write until that fence is removed from the resource.
   */
  async init(options: InitOptions = {}): Promise<readonly FleetNodeState[]> {
    return this.#parts.awake(this.#shards.init(initTerms(options)));
  }

  /**
   * Resolves when a quorum of nodes may vote on every shard, after the end of quarantines. Rejects with `QuorumUnreachableError`, which has the
   * state of each node, after `timeoutMs`; or at once if so many nodes need an operator (a wrong password, a server in cluster mode) that waiting
   * will not help.
   */
  async ready(options: ReadyOptions = {}): Promise<void> {
    const { timeoutMs, signal } = readyTerms(options, this.#parts.settings);
    await this.#parts.awake(this.#shards.ready(timeoutMs, signal));
  }

  /** The state of every node, as this client knows it now. */
  nodes(): readonly FleetNodeState[] {
    return this.#shards.all.flatMap(({ fleet }) => fleet.state());
  }

  /**
   * Rejects waiting calls, and aborts the signals of all leases at once, with a `LeaseLostError` (`closed`). Then waits until each lock is
   * released, by the end of its `using` or by `release`, or until its validity ends, since no lease is extended any more; finally closes
   * connections and timers. With `withinMs` the wait ends earlier: locks that are still held keep their ttl on the nodes, so that no other client
   * gets them while their holders may still work. A holder that itself awaits `close` delays it until its validity or `withinMs` ends.
   *
   * Rejects only if `withinMs` is out of range. A second call is safe: the earliest end counts. See `closeOnSignals` for processes that a platform
   * stops.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    const withinMs = closeWithinMs(options);
    this.#closed ??= this.#close();
    const patience = new Latch(this.#parts.clock, withinMs);
    void patience.settled.then(() => this.#hurry.abort());
    await this.#closed;
    patience.settle();
  }

  /** For `await using`: as `close`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Rejects with the error of a call that gets no lease. Throws as `Shards.acquire`. */
  #leaseFor(call: AcquireCall): Promise<Lease> {
    return this.#shards.acquire(call).then((result) => {
      if (result instanceof Lease) return result;
      return this.#shards.error(result, call).then((error) => Promise.reject(error as Error));
    });
  }

  async #close(): Promise<void> {
    this.#closing.abort();
    await this.#parts.awake(Promise.all(this.#shards.all.map((shard) => shard.close(this.#hurry.signal))));
    this.#parts.closeClocks();
  }
}
