/** Releases whose caller waits only until they are written to the sockets: `using` with `awaitRelease: false` (K5). */
import type { Clock } from "../clock/clock.ts";
import type { HeldLock, ReleaseReport } from "../quorum/contract.ts";
import type { AcquireParts, Acquisition } from "./acquirer.ts";

/** Bounds memory. A forgotten key costs its next waiter one turn. */
const KEYS_MAX = 10_000;

export class UnconfirmedReleases {
  readonly #parts: AcquireParts;
  /** The keys whose last unconfirmed release notified a waiter, and how long that release took. */
  readonly #contended = new Map<string, number>();

  constructor(parts: AcquireParts) {
    this.#parts = parts;
  }

  /**
   * Takes a release or handover that has just been queued at the nodes. `onWritten` is not called if too few nodes
   * could write it, so the caller must also wait for the report.
   */
  follow(from: Acquisition, lock: HeldLock, report: Promise<ReleaseReport>, onWritten: () => void): void {
    const { clock, queue, quorum } = this.#parts;
    // A node runs requests in order, so the next call need not wait for the reply. Calls that are already waiting do:
    // they get the lock by this handover, or must give other processes a turn (X3).
    if (from.isAlone || queue.waitingFor(from) === 0) queue.leave(from);
    this.#yieldToWaiters(lock, report);
    afterWrites(clock, () => {
      if (lock.nodes.filter((node) => node.isFlushed === true).length >= quorum) onWritten();
    });
  }

  /** Yielding to a waiter needs the reply, which comes too late to delay the next attempt (Q6). The previous release of the key stands in for it. */
  #yieldToWaiters(lock: HeldLock, report: Promise<ReleaseReport>): void {
    const { clock, pace } = this.#parts;
    const sentAt = clock.coarseNow();
    for (const key of lock.nodeKeys) {
      const tookMs = this.#contended.get(key);
      if (tookMs !== undefined) pace.noteNotified([key], tookMs, sentAt + tookMs);
    }
    void report.then(() => this.#noteReply(lock, clock.coarseNow() - sentAt));
  }

  #noteReply({ nodeKeys, hasNotifiedWaiter }: HeldLock, tookMs: number): void {
    if (this.#contended.size >= KEYS_MAX) this.#contended.clear();
    for (const key of nodeKeys) {
      if (hasNotifiedWaiter) this.#contended.set(key, tookMs);
      else this.#contended.delete(key);
    }
  }
}

/**
 * Requests are batched in microtasks, which have all run after one turn of the event loop. node-redis then writes
 * in an immediate, and TLS holds a write back until the previous one has completed. Both take a second turn.
 */
function afterWrites(clock: Clock, run: () => void): void {
  clock.whenRead(() => clock.whenRead(run));
}
