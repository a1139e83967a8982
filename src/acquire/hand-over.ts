/** After a lease: releases its lock, or hands it to the next call of this locker for the same keys (X1–X3). */
import type { Instant } from "../clock/clock.ts";
import type { HeldLock, ReleaseReport } from "../quorum/contract.ts";
import type { Acquisition } from "./acquirer.ts";
import { UnconfirmedReleases } from "./unconfirmed-releases.ts";

/** Larger limits save round trips, and keep other processes waiting longer (X3). */
export const HAND_OVERS_MAX = 32;
export const HELD_MS_MAX = 100;
/** After a full window of unanswered releases, the queued ones stop waiting for the silent nodes (K5). */
const UNANSWERED_MAX = 1_024;

export class HandOver {
  #unconfirmed: UnconfirmedReleases | undefined;
  #unansweredInARow = 0;

  /** Never rejects. The call leaves the local queue when the nodes have replied, unless its caller does not wait for that. */
  releaseOrHandOver(acquisition: Acquisition, lock: HeldLock): Promise<ReleaseReport> {
    const { clock, open, releaseLimit } = acquisition.home;
    const beganAt = clock.coarseNow();
    open.begin();
    if (releaseLimit.hasRoom) {
      releaseLimit.takeSlot();
      return this.#send(acquisition, lock, beganAt, beganAt);
    }
    return releaseLimit.waitForSlot().then(() => {
      const askedAt = clock.coarseNow();
      const endsAt = this.#unansweredInARow >= UNANSWERED_MAX ? askedAt : undefined;
      return this.#send(acquisition, lock, beganAt, askedAt, endsAt);
    });
  }

  #send(
    from: Acquisition,
    lock: HeldLock,
    beganAt: Instant,
    askedAt: Instant,
    endsAt?: Instant,
  ): Promise<ReleaseReport> {
    const { clock, queue, pace, open, releaseLimit } = from.home;
    const next = from.isAlone ? undefined : this.#successorOf(from, askedAt);
    const given = next === undefined ? lock.release(beganAt, endsAt) : this.#handOver(from, lock, next);
    if (from.onReleaseWritten) {
      this.#unconfirmed ??= new UnconfirmedReleases(from.home);
      this.#unconfirmed.follow(from, lock, given, from.onReleaseWritten);
    }
    return given.then((report) => {
      releaseLimit.freeSlot(askedAt);
      const isAnswered = report.outcome === "released" || report.uncertain.length === 0;
      this.#unansweredInARow = isAnswered ? 0 : this.#unansweredInARow + 1;
      if (this.#unansweredInARow >= UNANSWERED_MAX) releaseLimit.admitAll();
      if (lock.hasNotifiedWaiter) pace.noteNotified(lock.nodeKeys, clock.coarseNow() - askedAt);
      queue.leave(from);
      open.end();
      return report;
    });
  }

  #successorOf(from: Acquisition, now: Instant): Acquisition | undefined {
    const { closing, queue } = from.home;
    const mustRelease = from.handOvers >= HAND_OVERS_MAX || now - from.heldSince > HELD_MS_MAX;
    return mustRelease || closing.aborted ? undefined : queue.after(from);
  }

  async #handOver(from: Acquisition, lock: HeldLock, next: Acquisition): Promise<ReleaseReport> {
    const { pace, protocol, queue } = from.home;
    const { outcome, report } = await protocol.handOver(lock, next.nextRequest());
    if (outcome.kind === "denied") {
      pace.noteFailure(lock.nodeKeys, outcome);
      next.call.agent?.onDenied();
    } else if (queue.handLockTo(next)) {
      next.grant = outcome;
      next.heldSince = from.heldSince;
      next.handOvers = from.handOvers + 1;
    } else {
      await outcome.lock.release();
    }
    return report;
  }
}
