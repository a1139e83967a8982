/**
 * The end of a lease: its lock is released on the nodes, or handed over in one round trip to the next call of this locker that wants the same
 * keys (rules X1–X3). A lock that has to stay (`holdAtLeastMs`, `lockDelayMs`) is given back later. The nodes end such a lock by its ttl. While this
 * process lives, it gives the lock back when the time has come, since the ttl may be longer, and it extends a lock that has to stay for longer than the
 * nodes keep one.
 */
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import { Fifo } from "../clock/fifo.ts";
import { sleep } from "../clock/latch.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import { slotIn } from "../node/slot-names.ts";
import type { HeldLock, ReleaseReport, Renewal } from "../protocol/contract.ts";
import type { AcquireParts, Acquisition } from "./acquirer.ts";

/** `background`: for locks that stay, which need not keep the process alive. */
type HandOverParts = Pick<AcquireParts, "background" | "clock" | "closing" | "open" | "pace" | "queue">;

/** X3: after so many hand-overs, or so much time, a process must release the lock, so that other processes get a chance. */
const HAND_OVERS_MAX = 32;
const HELD_MS_MAX = 100;
/** Between two attempts to extend a lock that has to stay. */
const RETRY_MS = 100;
/**
 * So many locks are given back at a time. A process that gives back 100,000 at once would otherwise be busy with that for seconds before it reads or writes
 * anything, and those who wait for the locks as long.
 */
const RELEASES_MAX = 1_024;

/** A lock that waits until it can be given back. */
interface Leaving {
  readonly acquisition: Acquisition;
  readonly lock: HeldLock;
  readonly beganAt: Instant;
  readonly settle: (report: ReleaseReport | Promise<ReleaseReport>) => void;
}

export class HandOver {
  readonly #parts: HandOverParts;
  /** For the ends of the locks that stay. */
  readonly #timers = new Set<Timer>();
  /** The extensions of such locks that too few nodes have confirmed so far, or that others have to follow. */
  readonly #extending = new OpenCalls();
  /** How many locks are being given back, and those that wait for their turn. */
  #releasing = 0;
  readonly #leaving = new Fifo<Leaving>();
  /** How many releases in a row had no answer. */
  #unanswered = 0;
  #isClosed = false;

  constructor(parts: HandOverParts) {
    this.#parts = parts;
  }

  /** Never rejects; settles as `HeldLock.release`. K5: an extension that is under way would put the lock back behind the release. */
  giveBack(acquisition: Acquisition, extending: Promise<unknown> | undefined): Promise<ReleaseReport> {
    const { grant, call, lease } = acquisition;
    if (grant === undefined) throw new Error("bug: a lease without a grant");
    const { lock } = grant;
    // A closed locker has no connections to release the lock with.
    if (this.#isClosed) return Promise.resolve(lock.abandon());
    const endedAt = call.lockDelayMs > 0 ? lease?.endedAt : undefined;
    if (endedAt !== undefined) return this.#delay(acquisition, lock, endedAt + call.lockDelayMs);
    this.#parts.open.begin();
    if (call.holdAtLeastMs > 0 && lease?.hasToStay(slotIn(call.keys[0] ?? "") !== undefined) !== false)
      return this.#keepOrGiveBack(acquisition, lock, extending);
    return extending === undefined
      ? this.#handOverOrRelease(acquisition, lock)
      : extending.then(() => this.#handOverOrRelease(acquisition, lock));
  }

  /** Settles when the nodes have confirmed all locks that have to stay, or cannot any more. */
  allKept(): Promise<void> {
    return this.#extending.allEnded();
  }

  /** Leaves the locks that stay to their ttl. */
  close(): void {
    this.#isClosed = true;
    for (const timer of this.#timers) timer.cancel();
    this.#timers.clear();
  }

  /** Leaves the lock on the nodes until late writes have had their time. */
  #delay(acquisition: Acquisition, lock: HeldLock, until: Instant): Promise<ReleaseReport> {
    const { queue, open } = this.#parts;
    queue.leave(acquisition);
    this.#at(until, () => void open.during(lock.release()));
    return Promise.resolve({ ...lock.abandon(), outcome: "expired" });
  }

  /** Leaves the lock on the nodes for its least time, unless that is over, or the lock is not held any more. */
  async #keepOrGiveBack(
    acquisition: Acquisition,
    lock: HeldLock,
    extending: Promise<unknown> | undefined,
  ): Promise<ReleaseReport> {
    const { queue, open, closing, background: clock } = this.#parts;
    await extending;
    const until = acquisition.handedOutAt + acquisition.call.holdAtLeastMs;
    const now = clock.now();
    if (now >= until || now >= lock.validUntil) return this.#handOverOrRelease(acquisition, lock);
    const extended = lastsUntil(until, lock) ? "renewed" : await extendTo(until, lock, clock);
    if (extended === "lost") return this.#handOverOrRelease(acquisition, lock);
    const free = (): void => {
      open.begin();
      void this.#handOverOrRelease(acquisition, lock);
    };
    const cancel = closing.aborted ? () => false : this.#at(until, free);
    // Fewer than a quorum of nodes have a lock that is lost, and they keep it: the others may have forgotten it and vote again before the instant.
    const lost = (): void => {
      if (cancel()) queue.leave(acquisition);
    };
    // Too few nodes answered, perhaps for a moment only; or the lock has to stay for longer than `maxTtlMs`.
    if (extended === "unknown" || !lastsUntil(until, lock))
      void this.#extending.during(this.#extendAgain(until, lock, extended, lost));
    open.end();
    return { outcome: "detached", uncertain: [] };
  }

  /** Calls `free` at the instant, unless the locker closes. Answers with a function that cancels this; it is false where that is too late. */
  #at(until: Instant, free: () => void): () => boolean {
    const timer = this.#parts.background.at(until, () => {
      this.#timers.delete(timer);
      free();
    });
    this.#timers.add(timer);
    return () => {
      timer.cancel();
      return this.#timers.delete(timer);
    };
  }

  async #extendAgain(
    until: Instant,
    lock: HeldLock,
    first: Renewal["kind"],
    lost: () => void,
  ): Promise<void> {
    const { background: clock, closing } = this.#parts;
    for (let last = first; last === "unknown" || !lastsUntil(until, lock);) {
      if (last === "unknown") await sleep(clock, RETRY_MS);
      else await sleep(clock, lock.extendedAt + lock.ttlMs / 3 - clock.now(), [closing]);
      if (this.#isClosed || clock.now() >= until) return;
      // What the nodes have confirmed stays for its ttl, and nobody extends it any more.
      if (last === "renewed" && closing.aborted) return;
      last = await extendTo(until, lock, clock);
      if (last === "lost") return lost();
    }
  }

  #handOverOrRelease(acquisition: Acquisition, lock: HeldLock): Promise<ReleaseReport> {
    const beganAt = this.#parts.clock.coarseNow();
    if (this.#releasing < RELEASES_MAX) return this.#handOverOrReleaseNow(acquisition, lock, beganAt);
    return new Promise((settle) => this.#leaving.push({ acquisition, lock, beganAt, settle }));
  }

  /**
   * The parameter is the report on a release that has ended. Where as many in a row as may be under way had no answer, the nodes are silent: the others need not
   * wait for each other, and all end at once.
   */
  #releaseNext({ outcome, uncertain }: ReleaseReport): void {
    this.#unanswered = outcome === "released" || uncertain.length === 0 ? 0 : this.#unanswered + 1;
    if (this.#unanswered >= RELEASES_MAX) this.releaseAll(this.#parts.clock.coarseNow());
    else this.#release(this.#leaving.shift());
  }

  /** Those that wait for their turn begin now. Silent nodes are waited for until `endsAt`; default as for any release. */
  releaseAll(endsAt?: Instant): void {
    while (this.#leaving.size > 0) this.#release(this.#leaving.shift(), endsAt);
  }

  #release(next: Leaving | undefined, endsAt?: Instant): void {
    if (next === undefined) return;
    const { acquisition, lock, beganAt, settle } = next;
    settle(this.#handOverOrReleaseNow(acquisition, lock, beganAt, endsAt));
  }

  /** Also leaves the queue, and ends what `open` has counted. */
  #handOverOrReleaseNow(
    acquisition: Acquisition,
    lock: HeldLock,
    beganAt: Instant,
    endsAt?: Instant,
  ): Promise<ReleaseReport> {
    const { clock, closing, queue, pace, open } = this.#parts;
    this.#releasing++;
    const askedAt = clock.coarseNow();
    const isOthersTurn =
      acquisition.handOvers >= HAND_OVERS_MAX || askedAt - acquisition.heldSince > HELD_MS_MAX;
    const next = isOthersTurn || closing.aborted ? undefined : queue.after(acquisition);
    const given =
      next === undefined ? lock.release(beganAt, endsAt) : this.#handOver(acquisition, lock, next);
    return given.then((report) => {
      this.#releasing--;
      this.#releaseNext(report);
      if (lock.hasToldWaiter) pace.noteTold(lock.nodeKeys, clock.coarseNow() - askedAt);
      queue.leave(acquisition);
      open.end();
      return report;
    });
  }

  async #handOver(from: Acquisition, lock: HeldLock, next: Acquisition): Promise<ReleaseReport> {
    const { queue, pace } = this.#parts;
    const { outcome, report } = await lock.handOver(next.request);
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

/** Whether the nodes keep the lock until then without another extension. */
function lastsUntil(until: Instant, { extendedAt, ttlMs }: HeldLock): boolean {
  return extendedAt + ttlMs >= until;
}

/** Extends the lock to the instant, or by `maxTtlMs` if that is less. */
async function extendTo(until: Instant, lock: HeldLock, clock: Clock): Promise<Renewal["kind"]> {
  const leftMs = until - clock.now();
  return leftMs <= 0 ? "renewed" : (await lock.extend(Math.ceil(leftMs))).kind;
}
