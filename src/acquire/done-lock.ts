/** The lock of a finished job (O1). The nodes get its whole remaining time, so it ends on time whatever becomes of this process. */
import type { Instant } from "../clock/clock.ts";
import { sleep } from "../clock/latch.ts";
import type { OpenCalls } from "../clock/open-calls.ts";
import type { HeldLock, ReleaseReport } from "../quorum/contract.ts";
import type { Renewal } from "../quorum/extend.ts";
import type { AcquireParts, Acquisition } from "./acquirer.ts";
import { overwrite, readCopies } from "./overwrite.ts";

export const EXTENSION_RETRY_MS = 100;
/** Between the attempts to lock a job's key again, if its lock has expired during an outage. */
const RETAKE_RETRY_MS = 500;
/** The release after the end comes later by this share of the wait, so that a client clock that runs fast frees no job early. */
const RELEASE_LATE = 0.05;
const DETACHED: ReleaseReport = { outcome: "detached", uncertain: [] };

export class DoneLock {
  readonly #parts: AcquireParts;
  readonly #acquisition: Acquisition;
  readonly #until: Instant;
  readonly #extending: OpenCalls;
  readonly #isClosed: () => boolean;

  /** A closing locker waits for `extending`, until it `isClosed`. */
  constructor(acquisition: Acquisition, until: Instant, extending: OpenCalls, isClosed: () => boolean) {
    this.#parts = acquisition.home;
    this.#acquisition = acquisition;
    this.#until = until;
    this.#extending = extending;
    this.#isClosed = isClosed;
  }

  /** Resolves once a quorum has the lock's end, so that the process may exit, or the lock has expired without that. */
  async store(lock: HeldLock): Promise<ReleaseReport> {
    if (this.#leftMs <= 0) return lock.release();
    const endsLate = lock.askedUntil > this.#until;
    const last = await this.#lengthen(lock);
    // A lock that is gone was released by force, or has had another holder.
    if (last.kind === "lost" && last.cause === "expired") void this.#extending.during(this.#retake(lock));
    if (last.kind !== "renewed") return lock.report(this.#parts.clock.now(), false);
    if (endsLate) await this.#shorten(lock);
    else void this.#extending.during(this.#restore(lock));
    void this.#releaseAfterEnd(lock);
    return DETACHED;
  }

  get #leftMs(): number {
    return Math.ceil(this.#until - this.#parts.clock.now());
  }

  get #isOver(): boolean {
    return this.#leftMs <= 0 || this.#parts.closing.aborted;
  }

  /** No extension can bring an end nearer (E3). */
  async #shorten(lock: HeldLock): Promise<void> {
    const { owner, note } = this.#acquisition.call;
    const copies = await Promise.all(lock.nodeKeys.map((nodeKey) => readCopies(this.#parts, nodeKey)));
    const own = copies.flat().filter(({ holder }) => holder === lock.holder);
    const tauUs = lock.nodeTime.estimateUs(this.#parts.clock.now());
    await overwrite(this.#parts, own, tauUs, { owner, note, ttlMs: Math.max(1, this.#leftMs) });
  }

  /** For a node that has missed the exchange, or has executed an extension late and so ends the lock late. */
  async #releaseAfterEnd(lock: HeldLock): Promise<void> {
    const { background, closing } = this.#parts;
    await sleep(background, (1 + RELEASE_LATE) * this.#leftMs, [closing]);
    if (!closing.aborted) await lock.release();
  }

  async #lengthen(lock: HeldLock): Promise<Renewal> {
    lock.outliveLease();
    let last = await lock.extend(this.#leftMs);
    while (last.kind === "unknown" && !this.#isClosed()) {
      await sleep(this.#parts.clock, EXTENSION_RETRY_MS);
      if (this.#leftMs <= 0 || this.#isClosed()) break;
      last = await lock.extend(this.#leftMs);
    }
    return last;
  }

  /** While the process lives, its rounds put the lock back on nodes that have lost their data (K4, E5). */
  async #restore(lock: HeldLock): Promise<void> {
    const { background, closing, settings } = this.#parts;
    for (;;) {
      await sleep(background, Math.min(settings.quarantineTtlMs / 3, this.#leftMs), [closing]);
      if (this.#isOver || (await lock.extend(this.#leftMs)).kind === "lost") return;
    }
  }

  /** Ends when a quorum shows another holder. The nodes may still have the `old` lock, which outlasts its validity. */
  async #retake(old: HeldLock): Promise<void> {
    const { background, closing, protocol } = this.#parts;
    while (!this.#isOver) {
      const outcome = await protocol.attempt(this.#acquisition.call);
      if (outcome.kind === "granted") {
        await this.store(outcome.lock);
        return;
      }
      const isOwn = outcome.blocker === old.holder;
      if (outcome.showsHolder && !isOwn) return;
      const freeInMs = (isOwn ? outcome.freeInMs : undefined) ?? RETAKE_RETRY_MS;
      await sleep(background, Math.max(freeInMs, EXTENSION_RETRY_MS), [closing]);
    }
  }
}
