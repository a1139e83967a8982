/**
 * Extends a command's lock, and reports two deadlines if that fails: the start of the grace period, and the time to kill the
 * command. The lease's own signal only covers the second.
 */
import { formatDuration, messageOf, printableJson } from "../../src/for-cli.ts";
import type { Lease } from "../../src/index.ts";
import type { JobTimes } from "./grace.ts";

export interface JobControl {
  /** Called with each check once the grace period is due. */
  readonly terminate: (why: string) => void;
  /** Called at most once, after `terminate`, when the grace period must end. */
  readonly kill: () => void;
  /** Called with each check: how much longer the command may live. */
  readonly allow: (leftMs: number) => void;
}

export interface KeeperOptions extends JobTimes {
  /** --max: the command is stopped after this time, even if the lock is held. */
  readonly maxMs?: number | undefined;
}

/** The polling interval, which bounds how late a suspension of the machine is noticed. */
const POLL_MS = 250;
const TIME_LIMIT = "the command has reached its time limit (--max)";

/** Extends the lease, which has aged while the watchdog started, and tells whether it covers a grace period. */
export async function prepareLease(lease: Lease, times: JobTimes): Promise<boolean> {
  await lease.extend(times.ttlMs).catch(() => {});
  return lease.remainingMs() > times.outageGraceMs + times.marginMs + times.extendEveryMs;
}

export class LockKeeper {
  readonly #lease: Lease;
  readonly #options: KeeperOptions;
  readonly #control: JobControl;
  readonly #began: number = performance.now();
  #killAt = Infinity;
  #checkTimer: NodeJS.Timeout | undefined;
  #extendTimer: NodeJS.Timeout | undefined;
  #lastFailure = "";
  #loss: string | undefined;
  #isStopped = false;

  constructor(lease: Lease, options: KeeperOptions, control: JobControl) {
    this.#lease = lease;
    this.#options = options;
    this.#control = control;
  }

  start(): void {
    this.#lease.signal.addEventListener("abort", this.#onLoss);
    this.#extendLater();
    this.check();
  }

  stop(): void {
    this.#isStopped = true;
    this.#lease.signal.removeEventListener("abort", this.#onLoss);
    clearTimeout(this.#checkTimer);
    clearTimeout(this.#extendTimer);
  }

  /** Checks the deadlines. Also call it when this process resumes from a suspension. */
  check(): void {
    if (this.#isStopped) return;
    const { outageGraceMs, marginMs, maxMs = Infinity } = this.#options;
    const [now, validMs] = [performance.now(), this.#lease.remainingMs()];
    // If the key is gone, SIGKILL can't come in time anyway, and only SIGTERM stops work that the command relays.
    this.#killAt = validMs > 0 ? now + validMs - marginMs : Math.min(this.#killAt, now + outageGraceMs);
    const leftMs = this.#killAt - now;
    const untilMaxMs = this.#began + maxMs - now;
    const untilTermMs = validMs > 0 ? Math.min(leftMs - outageGraceMs, untilMaxMs) : 0;
    if (untilTermMs <= 0)
      this.#control.terminate(untilMaxMs <= 0 ? TIME_LIMIT : this.#describeExpiry(validMs));
    this.#control.allow(this.#killAt - performance.now());
    if (leftMs > 0) return this.#checkIn(untilTermMs > 0 ? untilTermMs : this.#killAt - performance.now());
    this.stop();
    this.#control.kill();
  }

  readonly #onLoss = (): void => {
    this.#loss = messageOf(this.#lease.signal.reason);
    this.#checkIn(0);
  };

  /** After a suspension, `setImmediate` lets a pending message from the watchdog arrive first. */
  #checkIn(ms: number): void {
    clearTimeout(this.#checkTimer);
    this.#checkTimer = setTimeout(() => setImmediate(() => this.check()), Math.min(POLL_MS, Math.max(1, ms)));
  }

  #describeExpiry(validMs: number): string {
    const keys = this.#lease.keys.map((key) => printableJson(key)).join(", ");
    const end = validMs > 0 ? `expires in ${formatDuration(validMs)}` : "has expired";
    return this.#loss ?? `the lock on ${keys} was not extended in time, and ${end}${this.#lastFailure}`;
  }

  #extendLater(): void {
    this.#extendTimer = setTimeout(() => void this.#extend(), this.#options.extendEveryMs);
  }

  async #extend(): Promise<void> {
    try {
      await this.#lease.extend(this.#options.ttlMs);
      this.#lastFailure = "";
    } catch (error) {
      this.#lastFailure = `: ${messageOf(error)}`;
    }
    this.check();
    if (!this.#isStopped) this.#extendLater();
  }
}
