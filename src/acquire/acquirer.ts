/** Turns a call into a lease: a ticket in the local queue, its turn, and attempts until one is granted. */
import { assert } from "../support/assert.ts";
import type { Clock, Entropy, Instant, Paced } from "../clock/clock.ts";
import { hasAborted, sleep, within } from "../clock/latch.ts";
import type { NodeTime } from "../clock/node-time.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import { LeaseLostError, LockerClosedError, QueueFullError, QuorumUnreachableError } from "../errors.ts";
import type { Events } from "../events.ts";
import { AdoptionRounds } from "../lease/adoption.ts";
import { Beats } from "../lease/beats.ts";
import { CONTROL, LeaseControl } from "../lease/lease-control.ts";
import { controlOf, type Lease } from "../lease/lease.ts";
import { Restoration } from "../lease/restoration.ts";
import type { LeaseServices, LeaseTerms } from "../lease/terms.ts";
import { waiterName } from "../node/client-name.ts";
import type { Fleet, NoticeSource } from "../node/fleet.ts";
import { deadlineOf, despitePauses } from "../node/patience.ts";
import { checkTtl, type Settings } from "../options/settings.ts";
import type { AttemptLimit } from "../quorum/attempt-limit.ts";
import type { AttemptOptions, AttemptRequest, DetachedLock, LockProtocol } from "../quorum/contract.ts";
import type { Grant } from "../quorum/held-lock.ts";
import { reportsOfTally } from "../quorum/report.ts";
import { type CallEvent, type CallState, NEW_CALL } from "./call-step.ts";
import { type AcquireCall, isSingleTry } from "./call.ts";
import type { AcquireFailure } from "./failures.ts";
import { HeldLeases } from "./held-leases.ts";
import { LocalQueue } from "./local-queue.ts";
import { AttemptPace } from "./pace.ts";
import { ReleaseNotices } from "./release-notices.ts";
import { outcomeWithin, RunningCall } from "./running-call.ts";
import { Ticket } from "./ticket.ts";

export interface AcquirerContext {
  readonly settings: Settings;
  readonly protocol: LockProtocol;
  readonly releaseLimit: AttemptLimit;
  readonly noticeSources: readonly NoticeSource[];
  readonly quorum: number;
  readonly fleet: Pick<Fleet, "nodes" | "outlook" | "recovery" | "ready" | "activity" | "pause" | "partFor">;
  readonly fleetOf: (nodeKey: string) => Promise<Pick<Fleet, "nodes">>;
  /** Undefined in a cluster, where each node has its own time. */
  readonly nodeTime?: Pick<NodeTime, "estimateUs">;
  readonly clock: Clock;
  /** For timers that must not keep the process alive. */
  readonly background: Clock;
  readonly entropy: Entropy;
  readonly events: Events;
  readonly closing: AbortSignal;
  readonly ignoresGarbage?: boolean;
  readonly thread: LeaseThread;
}

/** The thread that renews the leases of calls with `maxBlockMs` (H2). */
export interface LeaseThread {
  ready(): Promise<void>;
  /** Resolves to a lease once the thread has extended the lock. `otherwise`: what the thread does with a lock that it has got too late. */
  keep(
    grant: Grant,
    acquisition: Acquisition,
    otherwise: "release" | "detach",
  ): Promise<LeaseControl | Refusal>;
}

/** The lock is still the caller's. */
export interface Refusal {
  readonly error: unknown;
}

export type AcquireResult = Lease | AcquireFailure | Promise<Lease | AcquireFailure>;

/** What the calls and leases of one shard share. */
export interface AcquireParts extends AcquirerContext, LeaseServices<Acquisition> {
  readonly clock: Clock & Partial<Paced>;
  readonly settings: Settings;
  readonly fleet: AcquirerContext["fleet"];
  readonly queue: LocalQueue<Acquisition>;
  readonly pace: AttemptPace;
  readonly notices: ReleaseNotices | undefined;
  /** Calls and releases that `close` waits for. */
  readonly open: OpenCalls;
  readonly acquirer: Acquirer;
  readonly held: HeldLeases;
}

/** Longer keeps idle connections for notices open; shorter reconnects more often. */
const LISTENING_IDLE_MS = 5_000;
/** Further calls wait for the limit (C8), and may start in the nodes' queue by then (Q5). */
const DIRECT_CALLS_MAX = 256;

/** One call of acquire, from its start until its lease has ended. */
export class Acquisition extends Ticket implements LeaseTerms, AttemptOptions {
  call: AcquireCall;
  readonly home: AcquireParts;
  state: CallState = NEW_CALL;
  /** Set by a hand-over, before the call wakes. */
  grant: Grant | undefined;
  lease: Lease | undefined;
  /** In the list of held leases, or -1. */
  index = -1;
  /** Since when this process has held the lock without a break, through how many hand-overs (X3). */
  heldSince: Instant = -Infinity;
  handOvers = 0;
  /** When the caller got the lease; set only with `holdAtLeastMs` (K11). */
  handedOutAt: Instant = 0;
  onReleaseWritten: (() => void) | undefined;
  doneUntil: Instant | undefined;

  constructor(call: AcquireCall, home: AcquireParts) {
    super(call.nodeKeys, call.sharedKeys);
    this.call = call;
    this.home = home;
  }

  /** For a first attempt that waits for the limit (C8). */
  get hasEnded(): boolean {
    return this.call.signal?.aborted === true;
  }

  /** Call once for each attempt. */
  nextRequest(): AttemptRequest {
    if (this.call.agent !== undefined) this.call = { ...this.call, ...this.call.agent.nextTerms() };
    const nodeKeys = this.keysInAskingOrder();
    return nodeKeys === this.nodeKeys ? this.call : { ...this.call, nodeKeys };
  }
}

export class Acquirer {
  readonly notices: ReleaseNotices | undefined;
  readonly held: HeldLeases = new HeldLeases();
  readonly #parts: AcquireParts;

  constructor(context: AcquirerContext) {
    const { settings, clock } = context;
    const queue = new LocalQueue<Acquisition>(clock);
    const isInUse = (key: string) => queue.isInUse(key);
    const waiter = waiterName(settings.owner, context.entropy.unique());
    const idleMs = settings.mode === "memory" ? 0 : LISTENING_IDLE_MS;
    if (settings.notify) this.notices = new ReleaseNotices({ ...context, waiter, idleMs, isInUse });
    this.#parts = {
      ...context,
      queue,
      notices: this.notices,
      pace: new AttemptPace(clock),
      open: new OpenCalls(),
      beats: new Beats(clock, context.protocol, settings.ttlMs),
      restoration: new Restoration(context.background),
      checkTtl: (ttlMs) => checkTtl(settings, ttlMs),
      despitePauses: (question) => despitePauses(context, context.fleet, question),
      acquirer: this,
      held: this.held,
    };
  }

  /** Never rejects. */
  acquire(call: AcquireCall): Promise<Lease | AcquireFailure> {
    const { clock, open, pace, protocol, queue } = this.#parts;
    const { signal } = call;
    const acquisition = new Acquisition(call, this.#parts);
    if (!queue.joinIfIdle(acquisition) && !isSingleTry(call)) return this.#waitForTurn(acquisition);
    open.begin();
    const holdBackMs = call.began < pace.delaysUntil ? pace.holdBackMs(call.nodeKeys) : 0;
    if (holdBackMs > 0 || open.count > DIRECT_CALLS_MAX)
      return this.#start(acquisition, { type: "began", holdBackMs });
    // Most first attempts are granted. Without a `RunningCall`, 200 locks in flight take 7 % less CPU.
    const attempt = protocol.attempt(call.agent ? acquisition.nextRequest() : call, signal && acquisition);
    const outcome = signal === undefined ? attempt : outcomeWithin(clock, Infinity, attempt, signal);
    return outcome.then((first) => {
      if (first === undefined) return this.finish(acquisition, { kind: "given-up", error: signal?.reason });
      if (first.kind === "denied")
        return new Promise((resolve) => new RunningCall(acquisition, resolve).onOutcome(first));
      return this.finish(acquisition, first);
    });
  }

  /** See `Locker.adopt` (H1). */
  adopt(call: AcquireCall, lock: DetachedLock): Promise<Lease> {
    return this.#parts.open.during(this.#adopt(new Acquisition(call, this.#parts), lock));
  }

  /** Whether a call is in progress, a lease is held, or a kept lock still needs extensions. */
  get isBusy(): boolean {
    return this.#parts.open.count > 0 || this.held.isBusy;
  }

  ownsLease(lease: Lease): boolean {
    return controlOf(lease).terms.home === (this.#parts as object);
  }

  /** Waits for the holders until `timeout` aborts (K7). Locks that are still held then are left to expire. */
  async close(timeout: AbortSignal): Promise<void> {
    const { clock, open, releaseLimit } = this.#parts;
    const waitFor = (work: Promise<unknown>) => within(clock, Infinity, work, [timeout]);
    await waitFor(Promise.all(this.held.leases().map((lease) => controlOf(lease).close())));
    void sleep(clock, Infinity, [timeout]).then(() => releaseLimit.admitAll());
    await open.allEnded();
    const { kept } = this.held;
    if (kept !== undefined) await waitFor(kept.extending.allEnded());
    this.held.close();
    this.notices?.close();
  }

  #start(acquisition: Acquisition, event: CallEvent): Promise<Lease | AcquireFailure> {
    return new Promise((resolve) => new RunningCall(acquisition, resolve).on(event));
  }

  #waitForTurn(acquisition: Acquisition): Promise<Lease | AcquireFailure> {
    const { closing, events, fleet, open, pace, queue, settings } = this.#parts;
    const { signal, nodeKeys } = acquisition.call;
    if (queue.waiting >= settings.queueLengthMax)
      return Promise.resolve({ kind: "given-up", error: new QueueFullError(settings.queueLengthMax) });
    open.begin();
    queue.join(acquisition);
    // It need not wait if it is a reader beside other readers, or overtakes a blocked call.
    if (acquisition.isActive)
      return this.#start(acquisition, { type: "began", holdBackMs: pace.holdBackMs(nodeKeys) });
    if (events.isHeard) this.#emitWanted(acquisition);
    const deadline = () => deadlineOf(acquisition.call, fleet, this.#parts);
    return queue.turn(acquisition, { deadline, signal, closing }).then(
      (turn) => {
        if (acquisition.grant !== undefined) return this.finish(acquisition, acquisition.grant);
        if (turn === "late")
          return this.finish(acquisition, {
            kind: "queued",
            before: queue.before(acquisition),
            attempts: 0,
          });
        const denial = pace.last(nodeKeys);
        if (denial !== undefined) return this.#start(acquisition, { type: "inherited", denial });
        return this.#start(acquisition, { type: "began", holdBackMs: pace.holdBackMs(nodeKeys) });
      },
      (error: unknown) => this.finish(acquisition, { kind: "given-up", error }),
    );
  }

  /** Emits `wanted` for each lease of this locker that gets its first waiter (Q7). */
  #emitWanted(waiter: Acquisition): void {
    for (const { lease } of this.#parts.queue.holdersBefore(waiter))
      if (lease !== undefined && !controlOf(lease).isWanted) controlOf(lease).noteWaiters();
  }

  /** Every call ends here, once. */
  finish(acquisition: Acquisition, outcome: Grant | AcquireFailure): AcquireResult {
    const { closing, open } = this.#parts;
    if (outcome.kind !== "granted") return this.#fail(acquisition, outcome);
    if (closing.aborted || acquisition.call.signal?.aborted === true)
      return this.#decline(acquisition, outcome);
    if (acquisition.call.inThread) return this.#entrust(acquisition, outcome);
    open.end();
    return this.#handOut(acquisition, outcome);
  }

  /** No lease before the thread has extended the lock. If the servers are at fault and not the thread, the call goes on (H2). */
  async #entrust(acquisition: Acquisition, grant: Grant): Promise<Lease | AcquireFailure> {
    const { clock, closing, fleet, open, thread } = this.#parts;
    const { call } = acquisition;
    const kept = await thread.keep(grant, acquisition, "release");
    if (kept instanceof LeaseControl) {
      open.end();
      return this.#handOut(acquisition, grant, kept);
    }
    const ends = [call.signal, closing];
    const finding = await within(clock, Infinity, grant.lock.verify(), ends);
    if (hasAborted(ends)) return this.#decline(acquisition, grant);
    await grant.lock.release();
    const failure = this.#fail(acquisition, { kind: "given-up", error: kept.error });
    const goesOn =
      finding !== "held" && !hasAborted(ends) && clock.now() < deadlineOf(call, fleet, this.#parts);
    return goesOn ? this.acquire(call) : failure;
  }

  #fail(acquisition: Acquisition, failure: AcquireFailure): AcquireFailure {
    const { open, queue } = this.#parts;
    const before = failure.kind === "denied" && failure.isHeld ? queue.holdersBefore(acquisition) : [];
    queue.leave(acquisition);
    open.end();
    return before.length === 0 ? failure : Object.assign(failure, { before });
  }

  /** The grant came after the call was aborted, or the locker began to close. */
  async #decline(acquisition: Acquisition, { lock }: Grant): Promise<AcquireFailure> {
    const { signal } = acquisition.call;
    const error: unknown = signal?.aborted === true ? signal.reason : new LockerClosedError();
    await lock.release();
    return this.#fail(acquisition, { kind: "given-up", error });
  }

  #handOut(acquisition: Acquisition, grant: Grant, kept?: LeaseControl): Lease {
    const { clock, events, queue, pace } = this.#parts;
    assert(acquisition.lease === undefined, "a call would get a second lease");
    const now = clock.coarseNow();
    if (acquisition.handOvers === 0) acquisition.heldSince = now;
    if (acquisition.call.holdAtLeastMs > 0) acquisition.handedOutAt = clock.now();
    const control = kept ?? new LeaseControl(grant, acquisition);
    acquisition.lease = control.lease;
    this.held.add(acquisition);
    if (acquisition.isAlone) acquisition.hasLock = true;
    else queue.noteLocked(acquisition);
    if (now < pace.delaysUntil) pace.noteGrant(acquisition.nodeKeys);
    if (events.isHeard) this.#emitAcquired(acquisition, control);
    acquisition.state = NEW_CALL;
    if (acquisition.call.leavesQueue) queue.leave(acquisition);
    grant.compact();
    grant.tally?.onLateVote(() => grant.compact());
    return control.lease;
  }

  #emitAcquired({ call, state }: Acquisition, control: LeaseControl): void {
    const attempts = state.attempts + 1;
    const { clock, events } = this.#parts;
    const { keys, agent } = call;
    const { holder, fence } = control.lock;
    const waitedMs = clock.coarseNow() - call.began;
    const [remainingMs, nodes] = [control.remainingMs(), control.reports()];
    const event = { type: "acquired", keys, holder, fence, attempts, waitedMs, remainingMs, nodes } as const;
    Object.defineProperty(event, CONTROL, { value: control });
    if (agent === undefined) events.emit(() => event);
    else agent.inCallerContext(() => events.emit(() => event));
  }

  async #adopt(acquisition: Acquisition, detached: DetachedLock): Promise<Lease> {
    const { closing, queue, protocol, quorum } = this.#parts;
    const { keys, nodeKeys, ttlMs, minValidityMs, signal } = acquisition.call;
    const rounds = new AdoptionRounds(this.#parts, nodeKeys, () =>
      protocol.adopt(detached, ttlMs, minValidityMs),
    );
    const outcome = await rounds.run([signal, closing]);
    const nodes = () => reportsOfTally(outcome?.tally, nodeKeys);
    if (outcome?.kind === "lost") throw new LeaseLostError({ keys, fence: detached.fence }, "gone", nodes());
    signal?.throwIfAborted();
    if (closing.aborted) throw new LockerClosedError();
    if (outcome?.kind !== "granted") {
      const what =
        outcome?.kind === "slow" ? "adopted with too little validity left" : "adoption not confirmed";
      throw new QuorumUnreachableError(what, quorum, nodes());
    }
    const kept = acquisition.call.inThread ? await this.#entrustAdopted(acquisition, outcome) : undefined;
    queue.joinIfIdle(acquisition);
    return this.#handOut(acquisition, outcome, kept);
  }

  /** After a refusal, the lock stays with its token. */
  async #entrustAdopted(acquisition: Acquisition, grant: Grant): Promise<LeaseControl> {
    const { closing, thread } = this.#parts;
    const kept = await thread.keep(grant, acquisition, "detach");
    if (kept instanceof LeaseControl) return kept;
    acquisition.call.signal?.throwIfAborted();
    throw closing.aborted ? new LockerClosedError() : kept.error;
  }
}
