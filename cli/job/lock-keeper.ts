/**
 * Extends a command's lock, and reports two deadlines if that fails: the start of the grace period, and the time to kill the
 * command. The lease's own signal (K2) only covers the second. If the lock outlasts the lease's validity, the command is paused instead
 * while the lease is in doubt, and the lease alone decides whether it goes on (E6).
 */
import { messageOf, printableJson } from "../../src/support/text.ts";
import type { Lease } from "../../src/index.ts";
import { controlOf } from "../../src/lease/lease.ts";
import { formatDuration } from "../flags.ts";
import { extensionPauseMs, killMarginMs } from "./grace.ts";

/** How much longer the command may live. With `runsMs`, it is paused after that time, and gets no grace period. */
export interface Deadlines {
  readonly leftMs: number;
  readonly runsMs?: number | undefined;
}

export interface JobControl {
  /** Called at most once, when the grace period must begin. */
  readonly terminate: (why: string) => void;
  /** Called at most once, when the lock is about to expire or is lost. */
  readonly kill: (why: string) => void;
  /** Called when the command must pause, and when it may go on. */
  readonly pause: (isPaused: boolean) => void;
  /** Called with each check. */
  readonly allow: (deadlines: Deadlines) => void;
}

export interface KeeperOptions {
  /** The ttl of the lease, which each extension asks for. */
  readonly ttlMs: number;
  readonly graceMs: number;
  /** --max: the command is stopped after this time, even if the lock is held. */
  readonly maxMs?: number | undefined;
}

/** The polling interval, which bounds how late a suspension of this process is noticed. */
const POLL_MS = 250;
const TIME_LIMIT = "the command has reached its time limit (--max)";
const NOT_VOUCHED =
  "the server is back after a restart, flush or failover, but so late that another client may have had the key. " +
  "To outlast that, raise quarantineTtlMs in all clients";

/** The part of the ttl on which one extension lets the command run (K13). */
function reliedMs(lease: Lease, ttlMs: number): number {
  return Math.min(ttlMs, controlOf(lease).lock.horizonMs);
}

export function deadlinesOf(lease: Lease, ttlMs: number): Deadlines {
  const leftMs = controlOf(lease).lastsMs() - killMarginMs(ttlMs);
  if (reliedMs(lease, ttlMs) === ttlMs) return { leftMs };
  return { leftMs, runsMs: lease.remainingMs() - killMarginMs(reliedMs(lease, ttlMs)) };
}

/** Whether the lease still covers the grace period, or for a command that can be paused its first extension. This process may have been suspended since the acquire. */
export async function lastsLongEnough(lease: Lease, { ttlMs, graceMs }: KeeperOptions): Promise<boolean> {
  const isEnough = (): boolean => {
    const { leftMs, runsMs } = deadlinesOf(lease, ttlMs);
    return runsMs === undefined ? leftMs > graceMs : runsMs > extensionPauseMs(reliedMs(lease, ttlMs));
  };
  if (!isEnough()) await lease.extend(ttlMs).catch(() => {});
  return isEnough();
}

export class LockKeeper {
  isPaused = false;
  readonly #lease: Lease;
  readonly #options: KeeperOptions;
  readonly #control: JobControl;
  readonly #began: number = performance.now();
  #checkTimer: NodeJS.Timeout | undefined;
  #extendTimer: NodeJS.Timeout | undefined;
  #lastFailure = "";
  #signal: AbortSignal | undefined;
  #isTerminating = false;
  #isStopped = false;

  constructor(lease: Lease, options: KeeperOptions, control: JobControl) {
    this.#lease = lease;
    this.#options = options;
    this.#control = control;
  }

  start(): void {
    // A lease whose signal is in use ends with its validity (K13). The polls then find any other loss.
    if (deadlinesOf(this.#lease, this.#options.ttlMs).runsMs === undefined) this.#signal = this.#lease.signal;
    this.#signal?.addEventListener("abort", this.check);
    this.check();
    this.#extendLater();
  }

  stop(): void {
    this.#isStopped = true;
    this.#signal?.removeEventListener("abort", this.check);
    clearTimeout(this.#checkTimer);
    clearTimeout(this.#extendTimer);
  }

  /** A paused command may not run, so this is the only way to end it. */
  kill(why: string): void {
    if (this.#isStopped) return;
    this.stop();
    this.#control.kill(why);
  }

  /** The time until --max is reached. */
  get #allowedMs(): number {
    const { maxMs = Infinity } = this.#options;
    return maxMs - (performance.now() - this.#began);
  }

  /** Checks the deadlines. Also call it when this process resumes from a suspension. */
  readonly check = (): void => {
    if (this.#isStopped) return;
    clearTimeout(this.#checkTimer);
    const loss = controlOf(this.#lease).loss();
    const { leftMs, runsMs } = deadlinesOf(this.#lease, this.#options.ttlMs);
    if (loss !== undefined) return this.kill(messageOf(loss));
    if (leftMs <= 0) return this.kill(this.#describeExpiry(leftMs));
    this.#control.allow({ leftMs, runsMs });
    const isPaused = runsMs !== undefined && runsMs <= 0;
    if (isPaused !== this.isPaused) this.#control.pause((this.isPaused = isPaused));
    if (isPaused && this.#allowedMs <= 0) return this.kill(TIME_LIMIT);
    const graceEndsMs = runsMs === undefined ? leftMs : Infinity;
    const nextMs = isPaused ? leftMs : Math.min(runsMs ?? leftMs, this.#terminateIfDue(graceEndsMs));
    // After a suspension, `setImmediate` lets a pending message from the watchdog arrive first.
    this.#checkTimer = setTimeout(() => setImmediate(this.check), Math.min(POLL_MS, Math.max(1, nextMs)));
  };

  /** Returns the time until the next deadline. */
  #terminateIfDue(leftMs: number): number {
    const { graceMs } = this.#options;
    const allowedMs = this.#allowedMs;
    if (!this.#isTerminating && (leftMs <= graceMs || allowedMs <= 0)) {
      this.#isTerminating = true;
      this.#control.terminate(allowedMs <= 0 ? TIME_LIMIT : this.#describeExpiry(leftMs));
    }
    return this.#isTerminating ? leftMs : Math.min(leftMs - graceMs, allowedMs);
  }

  #describeExpiry(leftMs: number): string {
    const { keys } = this.#lease;
    const end = leftMs > 0 ? `and expires in ${formatDuration(leftMs)}` : "and expires now";
    return `the lock on ${keys.map((key) => printableJson(key)).join(", ")} was not extended in time, ${end}${this.#lastFailure}`;
  }

  #extendLater(): void {
    this.#extendTimer = setTimeout(
      () => {
        void this.#extend().then(() => {
          if (!this.#isStopped) this.#extendLater();
        });
      },
      extensionPauseMs(reliedMs(this.#lease, this.#options.ttlMs)),
    );
  }

  async #extend(): Promise<void> {
    try {
      await this.#lease.extend(this.#options.ttlMs);
      this.#lastFailure = "";
    } catch (error) {
      const { isInDoubt, lock } = controlOf(this.#lease);
      if (isInDoubt && lock.failure?.won === true) return this.kill(NOT_VOUCHED);
      this.#lastFailure = `: ${messageOf(error)}`;
    }
    if (!this.#isStopped) this.check();
  }
}
