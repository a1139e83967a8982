/** Elects one process for each occurrence of a node-cron task, with one lock for the occurrence and one for the task. */
import type { Lease } from "../../lease/lease.ts";
import type { Locks } from "../../locker/locker.ts";
import { NO_SCHEDULE, type OncePerOptions } from "../../recipes/periods/once-per.ts";
import { EARLY } from "../../recipes/periods/period-rule.ts";
import { type ChildRun, claimChildRun } from "./cron-children.ts";

/** node-cron names an occurrence after its task and its time. */
const OCCURRENCE = /:\d{4}-\d\d-\d\dT\d\d:(\d\d:\d\d)\.\d{3}Z$/;
/** Longer leases cannot safely reuse their key every hour. */
const LEASE_MS_MAX = 1_800_000;
export const PERIOD_MS_MIN = 1_000;
/** node-cron has the schedule. */
const UNSCHEDULED: OncePerOptions = { [NO_SCHEDULE as symbol]: true };

export type CronLocks = Pick<Locks, "oncePer" | "whenFree">;

/** One call of `shouldRun`. */
interface RunRequest {
  readonly key: string;
  /** The lock of the occurrence. */
  readonly occurrence: string;
  readonly periodMs: number;
  readonly child: ChildRun | undefined;
  /** The options of the task's lock. */
  readonly options: OncePerOptions | undefined;
}

export class Elections {
  readonly #locker: CronLocks;
  readonly #options: OncePerOptions | undefined;
  /** By the name of the task. */
  readonly #tasks = new Map<string, TaskLock>();
  /** By the key of the occurrence. */
  readonly #runs = new Map<string, TaskLock>();
  #hasSeenCompletion = false;

  constructor(locker: CronLocks, options: OncePerOptions | undefined) {
    this.#locker = locker;
    this.#options = options;
  }

  async shouldRun(key: string, ttlMs: number, isWrapped: boolean): Promise<boolean> {
    const periodMs = Math.max(PERIOD_MS_MIN, Math.ceil(ttlMs / (1 - EARLY)));
    const child = claimChildRun(key);
    const options = this.#taskOptions(periodMs, isWrapped && child === undefined);
    const request = { key, occurrence: lockOf(key, ttlMs), periodMs, child, options };
    const task = await this.#taskLock(request);
    if (task === undefined || !(await task.during(() => this.#isElected(request), child?.ended)))
      return false;
    for (const [other, lock] of this.#runs) if (lock.isLost) this.#leave(other);
    this.#runs.set(key, task);
    void child?.ended.then(() => this.#leave(key));
    return true;
  }

  onComplete(key: string): void {
    this.#hasSeenCompletion = true;
    this.#leave(key);
  }

  /** A wrapper may drop `onComplete`. Until the first one arrives, its runs count as finished after the task's `distributedLease`. */
  #taskOptions(periodMs: number, isWrapped: boolean): OncePerOptions | undefined {
    if (!isWrapped || this.#hasSeenCompletion) return this.#options;
    return { ...this.#options, maxHoldMs: this.#options?.maxHoldMs ?? periodMs };
  }

  #leave(key: string): void {
    this.#runs.get(key)?.leave();
    this.#runs.delete(key);
  }

  /** A child may stop waiting for the answer, so the occurrence counts as run only once the child starts it. */
  async #isElected({ occurrence, periodMs, child }: RunRequest): Promise<boolean> {
    if (child === undefined)
      return (await this.#locker.oncePer(periodMs, occurrence, UNSCHEDULED, () => {})).ran;
    if (child.isOver) return false;
    const asking = new AbortController();
    void child.ended.then(() => asking.abort());
    return new Promise((resolve, reject) => {
      const job = async (lease: Lease) => {
        resolve(!child.isOver);
        if (!(await child.begun)) await lease.release({ done: false });
      };
      const claim = this.#locker.oncePer(
        periodMs,
        occurrence,
        { ...UNSCHEDULED, signal: asking.signal },
        job,
      );
      claim.then(({ ran }) => resolve(ran), reject);
    });
  }

  /** Undefined if the occurrence has already run: a process with a late clock must not block the next one. */
  async #taskLock({ key, occurrence, periodMs, child, options }: RunRequest): Promise<TaskLock | undefined> {
    const name = key.replace(OCCURRENCE, "");
    const last = this.#tasks.get(name);
    const shared = last?.join();
    if (shared !== undefined) return shared;
    await last?.released;
    // Outages are left to `oncePer`, which retries.
    const isFree = await this.#locker.whenFree(occurrence, { waitMs: 0 }).catch(() => true);
    if (!isFree || child?.isOver === true) return undefined;
    const other = this.#tasks.get(name)?.join();
    if (other !== undefined) return other;
    const own = new TaskLock((job, signal) =>
      this.#locker.oncePer(
        periodMs,
        `${name}:running`,
        { ...UNSCHEDULED, ...options, ...(child && { signal }) },
        job,
      ),
    );
    this.#tasks.set(name, own);
    return own.join();
  }
}

/** `<task>:<minute>:<second>` bounds the keys that nodes retain for a task that runs every second. */
function lockOf(key: string, ttlMs: number): string {
  return ttlMs > LEASE_MS_MAX ? key : key.replace(OCCURRENCE, ":$1");
}

/** A task's lock, shared by its local runs: node-cron itself decides whether those may overlap. */
class TaskLock {
  /** Undefined until the last run leaves. */
  released: Promise<unknown> | undefined;
  readonly #isAcquired: Promise<boolean>;
  readonly #held: Promise<unknown>;
  /** Stops the retries of an outage once no run waits for the lock. */
  readonly #stopWaiting = new AbortController();
  #lease: Lease | undefined;
  #runs = 0;
  readonly #ended = Promise.withResolvers<void>();

  constructor(
    hold: (job: (lease: Lease) => Promise<void>, signal: AbortSignal) => Promise<{ readonly ran: boolean }>,
  ) {
    const begun = Promise.withResolvers<true>();
    this.#held = hold(async (lease) => {
      this.#lease = lease;
      begun.resolve(true);
      await this.#ended.promise;
      await lease.release({ done: false });
    }, this.#stopWaiting.signal);
    this.#isAcquired = Promise.race([begun.promise, this.#held.then(() => false)]);
  }

  get isLost(): boolean {
    return this.#lease?.isHeld() === false;
  }

  /** Adds a run; undefined if the lock has ended. */
  join(): this | undefined {
    if (this.released !== undefined || this.isLost) return undefined;
    this.#runs++;
    return this;
  }

  /** Runs `ask` under the lock, and leaves unless it returns true. Stops waiting for the lock when `abandoned` resolves. */
  async during(ask: () => Promise<boolean>, abandoned?: Promise<void>): Promise<boolean> {
    let mayRun = false;
    try {
      const isAcquired = await (abandoned ? Promise.race([this.#isAcquired, abandoned]) : this.#isAcquired);
      mayRun = isAcquired === true && (await ask());
      return mayRun;
    } finally {
      if (!mayRun) this.leave();
    }
  }

  leave(): void {
    if (--this.#runs > 0) return;
    this.#ended.resolve();
    this.#stopWaiting.abort();
    // A lost lock is not an error of the runs.
    this.released = this.#held.catch(() => {});
  }
}
