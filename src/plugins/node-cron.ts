/** `holdfast/node-cron`: elects one process to run each occurrence of a distributed task. */
import type { Lease } from "../lease/lease.ts";
import { maxHoldMsOf, type OncePerOptions } from "../locker/once-per.ts";
import type { WorkspaceLocks } from "../locker/workspace.ts";

/** The `runCoordinator` interface of node-cron 4.4 and later. */
export interface RunCoordinator {
  /** Whether this process runs the occurrence. Rejects without a quorum; node-cron then skips it with `coordinator-error`. */
  shouldRun(key: string, ttlMs: number): Promise<boolean>;
  /** Called when the run has ended. */
  onComplete?(key: string): void;
}

/** node-cron names an occurrence after its task and its time. */
const OCCURRENCE = /:\d{4}-\d\d-\d\dT\d\d:(\d\d:\d\d)\.\d{3}Z$/;
/** Longer leases cannot safely reuse their key every hour. */
const LEASE_MS_MAX = 1_800_000;
/** `oncePer` keeps its lock for 90 % of a period of at least 1 s. */
const PERIODS_IN_LEASE = 0.9;
const PERIOD_MS_MIN = 1_000;

/**
 * Creates a node-cron run coordinator from a locker or workspace. Give each task `distributed: true` and a unique `name` that is the same
 * in all processes.
 *
 * The first process to ask runs the occurrence. Clocks may differ by the task's `distributedLease` (default 30 s), or by the locker's
 * `maxTtlMs` (default 10 s) if that process dies. If a second run is harmful, record the occurrence in the same transaction as its result.
 *
 * A second lock, `<name>:running`, keeps other processes out until the run ends, exceeds `maxHoldMs`, or its process has been dead for
 * `ttlMs`. To prevent overlap within one process, set `noOverlap: true`.
 *
 * @example
 * import { runCoordinator } from "holdfast/node-cron";
 * import cron from "node-cron";
 *
 * cron.setRunCoordinator(runCoordinator(locker));
 * const task = cron.schedule("0 3 * * *", () => console.log("makes the report"), { name: "report", distributed: true });
 * await task.destroy();
 */
export function runCoordinator(
  locker: Pick<WorkspaceLocks, "oncePer"> & Partial<Pick<WorkspaceLocks, "whenFree">>,
  options?: OncePerOptions,
): Required<RunCoordinator> {
  maxHoldMsOf(options ?? {}, PERIOD_MS_MIN); // Fails at startup instead of at the first run.
  const tasks = new Map<string, TaskLock>();
  const runs = new Map<string, TaskLock>();

  /** Undefined if the occurrence has already run: a process with a late clock must not block the next one. */
  const taskLock = async (name: string, occurrence: string, periodMs: number) => {
    const last = tasks.get(name);
    const shared = last?.join();
    if (shared !== undefined) return shared;
    await last?.released;
    // Outages are left to `oncePer`, which retries.
    if ((await locker.whenFree?.(occurrence, { waitMs: 0 }).catch(() => true)) === false) return undefined;
    const other = tasks.get(name)?.join();
    if (other !== undefined) return other;
    const own = new TaskLock((job) => locker.oncePer(periodMs, `${name}:running`, job, options));
    tasks.set(name, own);
    return own.join();
  };

  return {
    async shouldRun(key, ttlMs) {
      const periodMs = Math.max(PERIOD_MS_MIN, Math.ceil(ttlMs / PERIODS_IN_LEASE));
      const occurrence = lockOf(key, ttlMs);
      const isElected = async () => (await locker.oncePer(periodMs, occurrence, () => {})).ran;
      // A user's wrapper may implement only `oncePer`.
      if (locker.whenFree === undefined) return isElected();
      const task = await taskLock(key.replace(OCCURRENCE, ""), occurrence, periodMs);
      if (task === undefined || !(await task.during(isElected))) return false;
      runs.set(key, task);
      return true;
    },
    onComplete(key) {
      runs.get(key)?.leave();
      runs.delete(key);
    },
  };
}

/** `<task>:<minute>:<second>` bounds the keys that nodes retain for a task that runs every second. */
function lockOf(key: string, ttlMs: number): string {
  return ttlMs > LEASE_MS_MAX ? key : key.replace(OCCURRENCE, ":$1");
}

/** A task's lock, shared by its local runs: node-cron itself decides whether those may overlap. */
class TaskLock {
  /** Undefined until the last run leaves. */
  released: Promise<unknown> | undefined;
  readonly #isOurs: Promise<boolean>;
  readonly #held: Promise<unknown>;
  #lease: Lease | undefined;
  #runs = 0;
  #end: () => void = () => {};

  constructor(hold: (job: (lease: Lease) => Promise<void>) => Promise<{ readonly ran: boolean }>) {
    const ended = new Promise<void>((resolve) => (this.#end = resolve));
    let begin: (isOurs: true) => void = () => {};
    const begun = new Promise<true>((resolve) => (begin = resolve));
    this.#held = hold(async (lease) => {
      this.#lease = lease;
      begin(true);
      await ended;
      await lease.release({ done: false });
    });
    this.#isOurs = Promise.race([begun, this.#held.then(() => false)]);
  }

  /** Adds a run; undefined if the lock has ended. */
  join(): this | undefined {
    if (this.released !== undefined || this.#lease?.isHeld() === false) return undefined;
    this.#runs++;
    return this;
  }

  /** Runs `ask` under the lock, and leaves unless it returns true. */
  async during(ask: () => Promise<boolean>): Promise<boolean> {
    let isYes = false;
    try {
      isYes = (await this.#isOurs) && (await ask());
      return isYes;
    } finally {
      if (!isYes) this.leave();
    }
  }

  leave(): void {
    if (--this.#runs > 0) return;
    this.#end();
    // A lost lock is not an error of the runs.
    this.released = this.#held.catch(() => {});
  }
}
