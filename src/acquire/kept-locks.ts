/**
 * Locks that outlive their lease: `holdAtLeastMs` (K10, K11) and `lockDelayMs`. While the process lives, it
 * extends them as needed and releases them on time. Otherwise they end with their ttl.
 */
import type { Instant, Timer } from "../clock/clock.ts";
import { sleep } from "../clock/latch.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import type { LeaseControl } from "../lease/lease-control.ts";
import type { Work } from "../lease/terms.ts";
import { slotIn } from "../node/slot-names.ts";
import type { HeldLock, ReleaseReport } from "../quorum/contract.ts";
import type { Renewal } from "../quorum/extend.ts";
import type { AcquireParts, Acquisition } from "./acquirer.ts";
import type { HandOver } from "./hand-over.ts";

const EXTENSION_RETRY_MS = 100;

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

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Undefined if the lock need not stay. */
  keep(acquisition: Acquisition, control: LeaseControl, work: Work): Promise<ReleaseReport> | undefined {
    const { clock, open, queue } = this.#parts;
    const { holdAtLeastMs, keys, lockDelayMs } = acquisition.call;
    if (holdAtLeastMs === 0 && lockDelayMs === 0) return undefined;
    const { grantedUntil, lock } = control;
    const wasLost = control.loss() !== undefined || clock.now() >= grantedUntil;
    if (lockDelayMs > 0 && wasLost) {
      queue.leave(acquisition);
      this.#at(grantedUntil + lockDelayMs, () => void open.during(lock.release()));
      return Promise.resolve({ ...lock.report(clock.now(), false), outcome: "expired" });
    }
    // A lock stays for finished work, and a permit for any call that was made (K10).
    const stays = slotIn(keys[0] ?? "") === undefined ? work === "done" && !wasLost : work !== "unused";
    return holdAtLeastMs > 0 && stays ? open.during(this.#hold(acquisition, control)) : undefined;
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
    const { call, handedOutAt } = acquisition;
    const until = handedOutAt + Math.min(call.holdAtLeastMs, call.holdMsAt?.(handedOutAt) ?? Infinity);
    const now = clock.now();
    if (now >= until || now >= lock.endsAt) return free();
    // The lock of `oncePer` must not outlast a dead process by a whole period, even where any ttl is allowed.
    const stepMs = call.holdMsAt ? this.#parts.settings.namedTtlMs : Infinity;
    const extend = async (leftMs: number) => (await lock.extend(Math.min(Math.ceil(leftMs), stepMs))).kind;
    const first = lastsUntil(until, lock) ? "renewed" : await extend(until - now);
    if (first === "lost") return free();
    const timer = closing.aborted ? undefined : this.#at(until, () => void free());
    void this.extending.during(this.#extendUntil(until, lock, first, extend)).then((last) => {
      if (last !== "lost" || timer === undefined) return;
      // The remaining minority keeps the lock, since the other nodes may vote again before `until` (K11).
      timer.cancel();
      if (this.#timers.delete(timer)) queue.leave(acquisition);
    });
    return { outcome: "detached", uncertain: [] };
  }

  /** Retries an unconfirmed extension, and repeats one that `maxTtlMs` cut short. */
  async #extendUntil(
    until: Instant,
    lock: HeldLock,
    last: Renewal["kind"],
    extend: (leftMs: number) => Promise<Renewal["kind"]>,
  ): Promise<Renewal["kind"]> {
    const { background: clock, closing } = this.#parts;
    while (last === "unknown" || (last === "renewed" && !lastsUntil(until, lock))) {
      if (last === "unknown") await sleep(clock, EXTENSION_RETRY_MS);
      else await sleep(clock, lock.extendedAt + lock.ttlMs / 3 - clock.now(), [closing]);
      const leftMs = until - clock.now();
      if (this.isClosed || leftMs <= 0 || (last === "renewed" && closing.aborted)) break;
      last = await extend(leftMs);
    }
    return last;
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

function lastsUntil(until: Instant, { extendedAt, ttlMs }: HeldLock): boolean {
  return extendedAt + ttlMs >= until;
}
