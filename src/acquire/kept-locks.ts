/**
 * Locks that outlive their lease: `holdAtLeastMs` (K10, K11), `lockDelayMs`, and a finished job's (O1). While the process lives, it
 * releases the first two on time. Otherwise they end with their ttl.
 */
import type { Instant, Timer } from "../clock/clock.ts";
import { sleep } from "../clock/latch.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import type { LeaseControl } from "../lease/lease-control.ts";
import type { Work } from "../lease/terms.ts";
import { slotIn } from "../node/slot-names.ts";
import type { ReleaseReport } from "../quorum/contract.ts";
import type { Renewal } from "../quorum/extend.ts";
import type { AcquireParts, Acquisition } from "./acquirer.ts";
import { DoneLock, EXTENSION_RETRY_MS } from "./done-lock.ts";
import type { HandOver } from "./hand-over.ts";

export class KeptLocks {
  /** Locks that still need an extension; a closing locker waits for them. */
  readonly extending: OpenCalls = new OpenCalls();
  readonly #parts: AcquireParts;
  readonly #handOver: HandOver;
  readonly #timers = new Set<Timer>();
  #isClosed = false;

  constructor(parts: AcquireParts, handOver: HandOver) {
    this.#parts = parts;
    this.#handOver = handOver;
  }

  /** Undefined if the lock need not stay. */
  keep(acquisition: Acquisition, control: LeaseControl, work: Work): Promise<ReleaseReport> | undefined {
    const { clock, open, queue } = this.#parts;
    const { holdAtLeastMs, keys, lockDelayMs } = acquisition.call;
    const { doneUntil } = acquisition;
    const { grantedUntil, lock } = control;
    const wasLost = control.loss() !== undefined || clock.now() >= grantedUntil;
    if (lockDelayMs > 0 && wasLost) {
      queue.leave(acquisition);
      this.#at(grantedUntil + lockDelayMs, () => void open.during(lock.release()));
      return Promise.resolve({ ...lock.report(clock.now(), false), outcome: "expired" });
    }
    if (!stays(keys, work, wasLost)) return undefined;
    if (doneUntil !== undefined)
      return this.extending.during(this.#storeDone(acquisition, control, doneUntil));
    return holdAtLeastMs > 0 ? open.during(this.#hold(acquisition, control)) : undefined;
  }

  close(): void {
    this.#isClosed = true;
    for (const timer of this.#timers) timer.cancel();
    this.#timers.clear();
  }

  async #hold(acquisition: Acquisition, control: LeaseControl): Promise<ReleaseReport> {
    const { lock } = control;
    const { clock, closing, queue } = this.#parts;
    const free = () => this.#handOver.releaseOrHandOver(acquisition, lock);
    await control.lastRound();
    const until = acquisition.handedOutAt + acquisition.call.holdAtLeastMs;
    const now = clock.now();
    if (now >= until || now >= lock.endsAt) return free();
    const extend = async (leftMs: number) => (await lock.extend(Math.ceil(leftMs))).kind;
    const first = lock.extendedAt + lock.ttlMs >= until ? "renewed" : await extend(until - now);
    if (first === "lost") return free();
    const timer = closing.aborted ? undefined : this.#at(until, () => void free());
    void this.extending.during(this.#extendUntil(until, first, extend)).then((last) => {
      if (last !== "lost" || timer === undefined) return;
      // The remaining minority keeps the lock, since the other nodes may vote again before `until` (K11).
      timer.cancel();
      if (this.#timers.delete(timer)) queue.leave(acquisition);
    });
    return { outcome: "detached", uncertain: [] };
  }

  /** Retries an unconfirmed extension. */
  async #extendUntil(
    until: Instant,
    last: Renewal["kind"],
    extend: (leftMs: number) => Promise<Renewal["kind"]>,
  ): Promise<Renewal["kind"]> {
    const { background: clock } = this.#parts;
    while (last === "unknown") {
      await sleep(clock, EXTENSION_RETRY_MS);
      const leftMs = until - clock.now();
      if (this.#isClosed || leftMs <= 0) break;
      last = await extend(leftMs);
    }
    return last;
  }

  async #storeDone(acquisition: Acquisition, control: LeaseControl, until: Instant): Promise<ReleaseReport> {
    await control.lastRound();
    this.#parts.queue.leave(acquisition);
    return new DoneLock(acquisition, until, this.extending, () => this.#isClosed).store(control.lock);
  }

  #at(instant: Instant, run: () => void): Timer {
    const timer = this.#parts.background.at(instant, () => {
      this.#timers.delete(timer);
      run();
    });
    this.#timers.add(timer);
    return timer;
  }
}

/** A lock stays for finished work, and a permit for any call that was made (K10). */
function stays([key = ""]: readonly string[], work: Work, wasLost: boolean): boolean {
  return slotIn(key) === undefined ? work === "done" && !wasLost : work !== "unused";
}
