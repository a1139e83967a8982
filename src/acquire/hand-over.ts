/** After a lease: releases its lock, or hands it to the next call of this locker for the same keys (X1–X3). */
import type { Instant } from "../clock/clock.ts";
import { Fifo } from "../clock/fifo.ts";
import type { HeldLock, ReleaseReport } from "../protocol/contract.ts";
import type { AcquireParts, Acquisition } from "./acquirer.ts";

type HandOverParts = Pick<AcquireParts, "clock" | "closing" | "open" | "pace" | "protocol" | "queue">;

/** X3: larger limits save round trips, and keep other processes waiting longer. */
const HAND_OVERS_MAX = 32;
const HELD_MS_MAX = 100;
/** K5: releases in flight. 100,000 at once would block the event loop for seconds. */
const RELEASES_MAX = 1_024;

export class HandOver {
  readonly #parts: HandOverParts;
  readonly #backlog = new Fifo<(endsAt?: Instant) => void>();
  #inFlight = 0;
  #unansweredInARow = 0;

  constructor(parts: HandOverParts) {
    this.#parts = parts;
  }

  /** Never rejects. The call leaves the local queue when the nodes have replied. */
  giveBack(acquisition: Acquisition, lock: HeldLock): Promise<ReleaseReport> {
    const beganAt = this.#parts.clock.coarseNow();
    this.#parts.open.begin();
    if (this.#inFlight < RELEASES_MAX) return this.#send(acquisition, lock, beganAt);
    return new Promise((resolve) =>
      this.#backlog.push((endsAt) => resolve(this.#send(acquisition, lock, beganAt, endsAt))),
    );
  }

  /** Sends the whole backlog, and waits for silent nodes until `endsAt`. */
  releaseAll(endsAt?: Instant): void {
    while (this.#backlog.size > 0) this.#backlog.shift()?.(endsAt);
  }

  #send(from: Acquisition, lock: HeldLock, beganAt: Instant, endsAt?: Instant): Promise<ReleaseReport> {
    const { clock, closing, queue, pace, open } = this.#parts;
    this.#inFlight++;
    const askedAt = clock.coarseNow();
    const mustRelease = from.handOvers >= HAND_OVERS_MAX || askedAt - from.heldSince > HELD_MS_MAX;
    const next = mustRelease || closing.aborted ? undefined : queue.after(from);
    const given = next === undefined ? lock.release(beganAt, endsAt) : this.#handOver(from, lock, next);
    return given.then((report) => {
      this.#inFlight--;
      if (report.outcome === "released" || report.uncertain.length === 0) this.#unansweredInARow = 0;
      // K5: the nodes are silent, so the backlog should not wait for one timeout after another.
      else if (++this.#unansweredInARow >= RELEASES_MAX) this.releaseAll(clock.coarseNow());
      this.#backlog.shift()?.();
      if (lock.hasNotifiedWaiter) pace.noteNotified(lock.nodeKeys, clock.coarseNow() - askedAt);
      queue.leave(from);
      open.end();
      return report;
    });
  }

  async #handOver(from: Acquisition, lock: HeldLock, next: Acquisition): Promise<ReleaseReport> {
    const { pace, protocol, queue } = this.#parts;
    const { outcome, report } = await protocol.handOver(lock, next.request);
    if (outcome.kind === "denied") {
      pace.noteFailure(lock.nodeKeys, outcome);
    } else if (queue.hand(next)) {
      next.grant = outcome;
      next.attempts = 1;
      next.heldSince = from.heldSince;
      next.handOvers = from.handOvers + 1;
    } else {
      await outcome.lock.release();
    }
    return report;
  }
}
