/**
 * The acquirer turns a call into a lease: a ticket in the local queue, a turn, and attempts until one is granted. hand-over.ts takes the lock back.
 * Queue, retry loop, protocol and leases meet here; none of them knows the others.
 */
import { assert } from "../assert.ts";
import type { Clock, Entropy, Instant } from "../clock/clock.ts";
import { sleep, within } from "../clock/latch.ts";
import type { NodeTime } from "../clock/node-time.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import { LeaseLostError, LockerClosedError, QueueFullError, QuorumUnreachableError } from "../errors.ts";
import type { Events } from "../events.ts";
import { Beats } from "../lease/beats.ts";
import { Lease } from "../lease/lease.ts";
import type { LeaseHome, LeaseTerms } from "../lease/terms.ts";
import { waiterName } from "../node/client-name.ts";
import type { Fleet, NoticeSource } from "../node/lock-node.ts";
import { checkTtl, type Settings } from "../options/settings.ts";
import type { AttemptRequest, Denial, DetachedLock, Grant, LockProtocol } from "../protocol/contract.ts";
import { type AcquireCall, isSingleTry } from "./call.ts";
import type { AcquireFailure, QueuedCall } from "./failures.ts";
import { HandOver } from "./hand-over.ts";
import { LocalQueue, Ticket } from "./local-queue.ts";
import { AttemptPace } from "./pace.ts";
import { ReleaseNotices } from "./release-notices.ts";
import { RetryLoop } from "./retry-loop.ts";

/** What the calls of one shard work with. */
export interface AcquirerContext {
  readonly settings: Settings;
  readonly protocol: LockProtocol;
  readonly noticeSources: readonly NoticeSource[];
  readonly quorum: number;
  readonly fleet: Pick<Fleet, "isOut" | "ready">;
  /** Undefined where each node has a time of its own. */
  readonly nodeTime?: Pick<NodeTime, "estimateUs">;
  readonly clock: Clock;
  /** For timers that need not keep the process alive. */
  readonly background: Clock;
  readonly entropy: Entropy;
  readonly events: Events;
  /** Aborts when the locker closes, which ends the waiting like the deadline. */
  readonly closing: AbortSignal;
}

/** The same, with what the calls share among them. */
export interface AcquireParts extends AcquirerContext {
  readonly queue: LocalQueue<Acquisition>;
  readonly pace: AttemptPace;
  readonly notices: ReleaseNotices | undefined;
  /** Calls and releases; `close` waits for them. */
  readonly open: OpenCalls;
}

/** How long connections for notices stay open after the last waiter: the next waiter is likely to come soon. */
const LISTENING_IDLE_MS = 5_000;

/**
 * One call of acquire, from its first moment until its lease has ended: the ticket in the local queue, the last answers of the nodes, and
 * the lease. Everything that travels with a call travels in this one object.
 */
export class Acquisition extends Ticket implements LeaseTerms {
  readonly call: AcquireCall;
  readonly home: LeaseHome<Acquisition>;
  attempts: number = 0;
  denial: Denial | undefined;
  /** The grant under the lease. A hand-over sets the grant of a waiting call before the call wakes up. */
  grant: Grant | undefined;
  lease: Lease | undefined;
  /** In the list of the leases that have not ended; negative where it is not there. */
  place: number = -1;
  /** Since when this process has held the lock without a break, and how often the lock was handed over meanwhile (rule X3). */
  heldSince: Instant = -Infinity;
  handOvers: number = 0;
  /** When the caller got the lease, where the lock has to stay for a least time: the process may have stood still while the grant was on its way. 0 and no -Infinity, which would take memory in each of thousands. */
  handedOutAt: Instant = 0;

  constructor(call: AcquireCall, home: LeaseHome<Acquisition>) {
    super(call.nodeKeys, call.sharedKeys);
    this.call = call;
    this.home = home;
  }

  /** Whether the call may ask the nodes, without waiting for other calls of this locker. */
  get mayAsk(): boolean {
    return this.isCalled || !this.isInQueue;
  }

  /** What to ask the nodes for: the call, with its keys in asking order. */
  get request(): AttemptRequest {
    const nodeKeys = this.keysInAskingOrder();
    return nodeKeys === this.nodeKeys ? this.call : { ...this.call, nodeKeys };
  }
}

/** The attempt of a further call does not begin at once, and may know by then that the call has to wait: see `RetryLoop.beginsInLine`. */
const CALLS_IN_A_HURRY_MAX = 1_000;

export class Acquirer {
  /** Undefined where notices are switched off. */
  readonly notices: ReleaseNotices | undefined;
  readonly #parts: AcquireParts;
  readonly #handOver: HandOver;
  readonly #home: LeaseHome<Acquisition>;
  /**
   * Those whose leases have not ended, in no order. An array and no Set: V8 gives a Set that changes all the time a new table again and again, and each
   * old table refers to the next one. So one old table in the old generation keeps all later ones, with the leases in them, until the next full
   * collection. That took a third of the client's time with 200 locks at once.
   */
  readonly #held: Acquisition[] = [];

  constructor(context: AcquirerContext) {
    const { settings, clock } = context;
    const queue = new LocalQueue<Acquisition>(clock);
    const isInUse = (key: string) => !queue.isIdle([key]);
    const waiter = waiterName(settings.owner, context.entropy.unique());
    const idleMs = settings.mode === "memory" ? 0 : LISTENING_IDLE_MS;
    const notices = settings.notify ? new ReleaseNotices({ ...context, waiter, idleMs, isInUse }) : undefined;
    this.notices = notices;
    this.#parts = { ...context, queue, notices, pace: new AttemptPace(clock), open: new OpenCalls() };
    this.#handOver = new HandOver(this.#parts);
    this.#home = {
      ...context,
      beats: new Beats(clock, context.protocol, settings.ttlMs),
      checkTtl: (ttlMs) => checkTtl(settings, ttlMs),
      giveBack: (acquisition, extending) => this.#handOver.giveBack(acquisition, extending),
      waitingFor: (acquisition) => queue.waitingFor(acquisition),
      share: (acquisition) => queue.share(acquisition),
      leaveQueue: (acquisition) => queue.leave(acquisition),
      ended: (acquisition) => this.#unlist(acquisition),
    };
  }

  /** Answers with the lease, or with the reason why there is none. Never rejects. */
  acquire(call: AcquireCall): Promise<Lease | AcquireFailure> {
    const { queue, pace, protocol, open, closing, notices } = this.#parts;
    const { queueLengthMax } = this.#parts.settings;
    const goesPast = isSingleTry(call) && !queue.isIdle(call.nodeKeys);
    if (queue.waiting >= queueLengthMax && !isSingleTry(call) && !queue.isIdle(call.nodeKeys))
      return Promise.resolve({ kind: "given-up", error: new QueueFullError(queueLengthMax) });
    const acquisition = new Acquisition(call, this.#home);
    if (!goesPast) queue.join(acquisition);
    const holdBackMs = acquisition.mayAsk ? pace.holdBackMs(call.nodeKeys) : 0;
    open.begin();
    if (!acquisition.mayAsk || call.signal !== undefined || holdBackMs > 0)
      return this.#acquireSlowly(acquisition, holdBackMs);
    // The first attempt is nearly always granted, and such a call needs no deadline, no signal and no retry loop.
    const way = open.count > CALLS_IN_A_HURRY_MAX ? new RetryLoop(acquisition, this.#parts) : undefined;
    return protocol.attempt(call, way).then((first) => {
      acquisition.attempts = 1;
      if (way !== undefined || first.kind === "denied") notices?.noteFirstAttempt(first.kind === "granted");
      if (first.kind === "denied") {
        const loop = way ?? new RetryLoop(acquisition, this.#parts);
        loop.denied(first);
        const goOn = () => this.#acquireSlowly(acquisition, 0, loop);
        // 100,000 calls may rest here: none is in an async function meanwhile. A strategy of the user's may throw, and is asked in there.
        const rest = call.retry === undefined ? loop.rest() : undefined;
        return rest === undefined ? goOn() : rest.then(goOn);
      }
      way?.end(true);
      if (!closing.aborted) {
        open.end();
        return this.#handOut(acquisition, first);
      }
      acquisition.grant = first;
      return this.#acquireSlowly(acquisition, 0);
    });
  }

  /**
   * Answers with a lease on a detached lock: one extension by the known holder value. Throws `LeaseLostError` where a quorum is without the lock, and
   * `QuorumUnreachableError` where nobody can know, or too late.
   */
  adopt(call: AcquireCall, lock: DetachedLock): Promise<Lease> {
    return this.#parts.open.during(this.#adopt(new Acquisition(call, this.#home), lock));
  }

  /** Every lease that was not lost and whose release has not begun. */
  leases(): readonly Lease[] {
    return this.#held.flatMap(({ lease }) => lease ?? []);
  }

  hasMade(lease: Lease): boolean {
    return lease.isOf(this.#home);
  }

  /**
   * Tells all holders at once, and waits until they have released their leases or the validities have ended. When `hurry` aborts, the
   * waiting ends: leases that are still held keep their ttl on the nodes, since their holders may still work under them.
   */
  async close(hurry: AbortSignal): Promise<void> {
    const patiently = (work: Promise<unknown>) => within(this.#parts.clock, Infinity, work, [hurry]);
    await patiently(Promise.all(this.leases().map((lease) => lease.close())));
    void sleep(this.#parts.clock, Infinity, [hurry]).then(() => this.#handOver.releaseAll());
    await this.#parts.open.allEnded();
    await patiently(this.#handOver.allKept());
    this.#handOver.close();
    this.notices?.close();
  }

  /**
   * The way of a call that one attempt does not serve: it waits in the local queue for its turn, then enters the retry loop. `loop` knows the first
   * attempt, if there was one. `holdBackMs`: how long to let others go first.
   */
  async #acquireSlowly(
    acquisition: Acquisition,
    holdBackMs: number,
    loop?: RetryLoop,
  ): Promise<Lease | AcquireFailure> {
    const { closing, queue, open } = this.#parts;
    const { signal } = acquisition.call;
    try {
      const outcome =
        acquisition.grant ??
        (await (acquisition.mayAsk
          ? (loop ?? new RetryLoop(acquisition, this.#parts)).run(holdBackMs)
          : this.#waitForTurn(acquisition)));
      if (outcome.kind === "queued") return outcome;
      if (outcome.kind === "denied")
        return { kind: "denied", denial: outcome, attempts: acquisition.attempts };
      // Last chance to give up: after this the caller owns the lease.
      if (!closing.aborted && signal?.aborted !== true) return this.#handOut(acquisition, outcome);
      await outcome.lock.release();
      signal?.throwIfAborted();
      throw new LockerClosedError();
    } catch (error) {
      return { kind: "given-up", error };
    } finally {
      if (acquisition.lease === undefined) queue.leave(acquisition);
      open.end();
    }
  }

  /** Q7: the observer hears that somebody waits for a lease of this locker. */
  #tellHolders(acquisition: Acquisition): void {
    const { events, queue } = this.#parts;
    if (events.isHeard) for (const { lease } of queue.holdersBefore(acquisition)) lease?.noteWaiter();
  }

  /** Waits in line until the call may ask the nodes or is handed the lock. Rejects with the reason of its signal. */
  async #waitForTurn(acquisition: Acquisition): Promise<Grant | Denial | QueuedCall> {
    const { queue, closing, pace } = this.#parts;
    const { signal, began, waitMs, nodeKeys } = acquisition.call;
    this.#tellHolders(acquisition);
    const turn = await queue.turn(acquisition, { deadline: began + waitMs, signal, closing });
    if (turn === "late") return { kind: "queued", before: queue.before(acquisition), attempts: 0 };
    if (turn === "handed" && acquisition.grant !== undefined) return acquisition.grant;
    // After many failures of the calls before this one, the call goes on from their last denial (C9).
    const loop = new RetryLoop(acquisition, this.#parts);
    const known = pace.last(nodeKeys);
    if (known !== undefined) loop.note(known);
    return loop.run(pace.holdBackMs(nodeKeys));
  }

  #handOut(acquisition: Acquisition, grant: Grant): Lease {
    const { clock, events, queue, pace } = this.#parts;
    assert(acquisition.lease === undefined, "an acquisition got a second lease");
    acquisition.grant = grant;
    if (acquisition.handOvers === 0) acquisition.heldSince = clock.coarseNow();
    if (acquisition.call.holdAtLeastMs > 0) acquisition.handedOutAt = clock.now();
    const lease = new Lease(grant, acquisition);
    acquisition.lease = lease;
    queue.noteLocked(acquisition);
    pace.noteGrant(grant.lock.nodeKeys);
    acquisition.place = this.#held.push(acquisition) - 1;
    if (events.isHeard) this.#tellAcquired(acquisition, lease, grant);
    grant.settle();
    return lease;
  }

  /** An element knows its own place, so that it leaves without a search, and the last one takes the free place. Idempotent. */
  #unlist(acquisition: Acquisition): void {
    const { place } = acquisition;
    if (place < 0) return;
    acquisition.place = -1;
    const last = this.#held.pop();
    if (last === undefined || last === acquisition) return;
    this.#held[place] = last;
    last.place = place;
  }

  #tellAcquired({ call, attempts }: Acquisition, lease: Lease, grant: Grant): void {
    const { clock, events } = this.#parts;
    const { keys, tell = (send) => send() } = call;
    const { holder, fence } = lease;
    const waitedMs = clock.coarseNow() - call.began;
    tell(() =>
      events.emit(() => ({
        type: "acquired",
        keys,
        holder,
        fence,
        attempts,
        waitedMs,
        remainingMs: lease.remainingMs(),
        nodes: grant.reports(),
      })),
    );
  }

  async #adopt(acquisition: Acquisition, detached: DetachedLock): Promise<Lease> {
    const { closing, queue, protocol, quorum } = this.#parts;
    const { keys, ttlMs, minValidityMs, signal } = acquisition.call;
    const { lock, outcome } = await protocol.adopt(detached, ttlMs, minValidityMs);
    if (outcome.kind === "lost") {
      void lock.release(); // The rest of the lock, on a minority of nodes, would block others.
      throw new LeaseLostError({ keys, fence: lock.fence }, outcome.cause, outcome.reports());
    }
    if (outcome.kind === "slow")
      throw new QuorumUnreachableError("adopted with too little validity left", quorum, outcome.reports());
    if (outcome.kind === "unknown")
      throw new QuorumUnreachableError("adoption not confirmed", quorum, outcome.reports());
    signal?.throwIfAborted();
    if (closing.aborted) throw new LockerClosedError();
    if (queue.isIdle(acquisition.nodeKeys)) queue.join(acquisition);
    acquisition.attempts = 1;
    return this.#handOut(acquisition, { ...outcome, kind: "granted", lock, settle: () => {} });
  }
}
