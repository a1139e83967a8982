/**
 * Extends a command's lock, and reports two deadlines if that fails: the start of the grace period, and the time to kill the
 * command. The lease's own signal (K2) only covers the second.
 */
import { messageOf, printableJson } from "../../src/support/text.ts";
import { type Lease, QuorumUnreachableError } from "../../src/index.ts";
import { controlOf } from "../../src/lease/lease.ts";
import { formatDuration } from "../flags.ts";
import { extensionPauseMs, killMarginMs } from "./grace.ts";

export interface JobControl {
  /** Called at most once, when the grace period must begin. */
  readonly terminate: (why: string) => void;
  /** Called at most once, when the lock is about to expire or is lost. */
  readonly kill: (why: string) => void;
  /** Called when the command must pause, and when it may go on. */
  readonly pause: (isPaused: boolean) => void;
  /** Reports how much longer the command may run. */
  readonly allow: (leftMs: number) => void;
}

export interface KeeperOptions {
  /** The ttl of the lease, which each extension asks for. */
  readonly ttlMs: number;
  readonly graceMs: number;
  /** See `GracePlan`. */
  readonly pausedMs?: number | undefined;
  /** --max: the command is stopped after this time, even if the lock is held. */
  readonly maxMs?: number | undefined;
}

/** The polling interval, which bounds how late a suspension of this process is noticed. */
const POLL_MS = 250;
const LOST_IN_PAUSE =
  "the server has lost the lock, and was out of reach for so long that another client may have had it";

/** Whether the lease still covers the grace period. This process may have been suspended since the acquire. */
export async function lastsLongEnough(
  lease: Lease,
  { ttlMs, graceMs, pausedMs }: KeeperOptions,
): Promise<boolean> {
  const leftMs = (): number => lease.remainingMs() - killMarginMs(ttlMs) - (pausedMs ?? graceMs);
  if (leftMs() <= 0) await lease.extend(ttlMs).catch(() => {});
  return leftMs() > 0;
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
  #killAt = Infinity;
  /** As of the last check. */
  #seen = { pauseAt: Infinity, proposal: Infinity };
  #isTerminating = false;
  #isStopped = false;

  constructor(lease: Lease, options: KeeperOptions, control: JobControl) {
    this.#lease = lease;
    this.#options = options;
    this.#control = control;
  }

  start(): void {
    this.#lease.signal.addEventListener("abort", this.check);
    this.check();
    this.#extendLater();
  }

  stop(): void {
    this.#isStopped = true;
    this.#lease.signal.removeEventListener("abort", this.check);
    clearTimeout(this.#checkTimer);
    clearTimeout(this.#extendTimer);
  }

  /** The time until the command must be killed. */
  get #leftMs(): number {
    const validMs = this.#lease.remainingMs() - killMarginMs(this.#options.ttlMs);
    return this.#lease.signal.aborted ? 0 : Math.min(validMs, this.#killAt - performance.now());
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
    const leftMs = this.#leftMs;
    if (leftMs <= 0) {
      this.stop();
      const { aborted, reason } = this.#lease.signal;
      return this.#control.kill(aborted ? messageOf(reason) : this.#describeExpiry(leftMs));
    }
    if (this.#wasReclaimedInPause(leftMs)) {
      this.stop();
      return this.#control.kill(LOST_IN_PAUSE);
    }
    this.#control.allow(leftMs);
    const isPaused = leftMs <= (this.#options.pausedMs ?? 0);
    if (isPaused !== this.isPaused) this.#control.pause((this.isPaused = isPaused));
    const nextMs = isPaused ? leftMs : this.#terminateIfDue(leftMs);
    // After a suspension, `setImmediate` lets a pending message from the watchdog arrive first.
    this.#checkTimer = setTimeout(() => setImmediate(this.check), Math.min(POLL_MS, Math.max(1, nextMs)));
  };

  /**
   * A reclaim (E5) has a new proposal. It is refused only if a rival has had the key since the last data loss. But once a default
   * quarantine can have passed, a rival may have got the key after an earlier one, and hold it still.
   */
  #wasReclaimedInPause(leftMs: number): boolean {
    const { clock, lock } = controlOf(this.#lease);
    const { pausedMs = -Infinity } = this.#options;
    const { pauseAt, proposal } = this.#seen;
    this.#seen = { pauseAt: clock.now() + leftMs - pausedMs, proposal: lock.largestProposal };
    return lock.largestProposal > proposal && clock.now() >= pauseAt;
  }

  /** Returns the time until the next deadline. */
  #terminateIfDue(leftMs: number): number {
    const { graceMs } = this.#options;
    const allowedMs = this.#allowedMs;
    if (!this.#isTerminating && (leftMs <= graceMs || allowedMs <= 0)) {
      this.#isTerminating = true;
      this.#control.terminate(
        allowedMs <= 0 ? "the command has reached its time limit (--max)" : this.#describeExpiry(leftMs),
      );
    }
    return this.#isTerminating ? leftMs : Math.min(leftMs - graceMs, allowedMs);
  }

  #describeExpiry(leftMs: number): string {
    const { keys } = this.#lease;
    const end = leftMs > 0 ? `and expires in ${formatDuration(leftMs)}` : "and expires now";
    return `the lock on ${keys.map((key) => printableJson(key)).join(", ")} was not extended in time, ${end}${this.#lastFailure}`;
  }

  #extendLater(): void {
    this.#extendTimer = setTimeout(() => {
      void this.#extend().then(() => {
        if (!this.#isStopped) this.#extendLater();
      });
    }, extensionPauseMs(this.#options.ttlMs));
  }

  async #extend(): Promise<void> {
    try {
      await this.#lease.extend(this.#options.ttlMs);
      this.#lastFailure = "";
    } catch (error) {
      this.#lastFailure = `: ${messageOf(error)}`;
      if (hasLostItsQuorum(error))
        this.#killAt = Math.min(this.#killAt, performance.now() + this.#options.graceMs);
    }
    if (!this.#isStopped) this.check();
  }
}

/**
 * G3: if a majority has lost its data, no marker may be left with this command's long ttl, and other clients wait only for their own
 * quarantine. The grace period must then begin at once.
 */
function hasLostItsQuorum(error: unknown): boolean {
  if (!(error instanceof QuorumUnreachableError) || error.nodes.length <= 1) return false;
  return error.nodes.filter(({ reason }) => reason !== "quarantined").length < error.quorum;
}
