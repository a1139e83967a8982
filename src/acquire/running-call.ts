/**
 * Takes the steps that call-step.ts decides on, and decides nothing itself. Written with callbacks, because a suspended async function
 * would add to the memory of each waiting call.
 */
import { assert } from "../support/assert.ts";
import type { Clock, Instant } from "../clock/clock.ts";
import { type Ends, hasAborted, sleep, within } from "../clock/latch.ts";
import { LockerClosedError } from "../errors.ts";
import { type Pause, votersOf } from "../node/fleet.ts";
import { contactMsOf, patienceEnd, patienceMsOf, startOf } from "../node/patience.ts";
import type { AttemptOptions, Denial, Grant, QueuePlace } from "../quorum/contract.ts";
import type { AcquireParts, Acquisition, AcquireResult } from "./acquirer.ts";
import {
  type CallEvent,
  type CallFacts,
  type CallTerms,
  nextStep,
  type Send,
  type Wait,
} from "./call-step.ts";
import { isSingleTry } from "./call.ts";
import type { AcquireFailure } from "./failures.ts";
import type { NoticeSubscription } from "./release-notices.ts";

/** The retry interval while the nodes need an operator. */
const REPAIR_POLL_MS = 2_000;
/** A longer delay of one call's strategy doesn't hold up the calls behind it (X4). With less, the usual strategies would cost them their order. */
const RETRY_BLOCKS_MS = 1_000;
const NO_KEYS: readonly string[] = [];
/** Of nodes in memory. */
const NO_PAUSE: Pause = { noticedAt: 0, endsAt: 0 };

type ServerFacts = Pick<CallFacts, "outlook" | "patientUntil">;
const VOTING: ServerFacts = { outlook: "votes", patientUntil: undefined };

function termsOf({ call, home: { fleet, settings } }: Acquisition): CallTerms {
  return {
    isSingleTry: isSingleTry(call),
    patienceMs: patienceMsOf(call),
    contactMs: contactMsOf(settings),
    followsQuietTime: fleet.activity?.wasWakingAt(call.began) === true,
    retry: isSingleTry(call) ? undefined : call.retry,
  };
}

/** Undefined if the attempt takes longer, or the signal aborts. A grant is then released, since no caller will use it (C5). */
export async function outcomeWithin(
  clock: Clock,
  ms: number,
  attempt: Promise<Grant | Denial>,
  signal: AbortSignal | undefined,
): Promise<Grant | Denial | undefined> {
  const outcome = await within(clock, ms, attempt, [signal]);
  if (outcome !== undefined && signal?.aborted !== true) return outcome;
  void attempt.then((late) => (late.kind === "granted" ? late.lock.release() : undefined));
  return undefined;
}

export class RunningCall implements AttemptOptions {
  hasEnded = false;
  readonly #acquisition: Acquisition;
  readonly #parts: AcquireParts;
  readonly #resolve: (result: AcquireResult) => void;
  readonly #subscription: NoticeSubscription | undefined;
  #repairPollAt: Instant | undefined;

  constructor(acquisition: Acquisition, resolve: (result: AcquireResult) => void) {
    const { call, home } = acquisition;
    this.#acquisition = acquisition;
    this.#parts = home;
    this.#resolve = resolve;
    if (!isSingleTry(call))
      this.#subscription = home.notices?.subscribe(call.nodeKeys, call.sharedKeys, call.owner);
  }

  on(event: CallEvent, grant?: Grant): void {
    const acquisition = this.#acquisition;
    let state;
    try {
      state = nextStep(acquisition.state, event, termsOf(acquisition), this.#facts(event));
    } catch (error) {
      return this.#end({ kind: "given-up", error }); // From the user's retry strategy.
    }
    // The nodes would go on reserving keys for a claim that the call has given up (Q9).
    if (acquisition.state.claim.ms > 0 && state.claim.ms === 0) this.#subscription?.leaveQueues();
    acquisition.state = state;
    const { step } = state;
    if (step.do === "send") this.#send(step);
    else if (step.do === "settle") this.#end(grant ?? this.#failure(step.answer === "held"));
    else
      void this.#wait(step).then(() =>
        this.on({ type: "woke", freed: this.#subscription?.freed ?? NO_KEYS }),
      );
  }

  onOutcome(outcome: Grant | Denial): void {
    const { clock, notices, pace, queue, settings } = this.#parts;
    if (this.#isFirstAttempt) notices?.watch.noteFirstAttempt(outcome.kind === "granted");
    if (outcome.kind === "granted") return this.on({ type: "granted" }, outcome);
    this.#acquisition.call.agent?.onDenied();
    queue.noteBlocked(this.#acquisition, outcome.heldNodeKeys);
    pace.noteFailure(this.#acquisition.nodeKeys, outcome);
    const ageMs = outcome.tally === undefined ? 0 : clock.coarseNow() - outcome.tally.t0;
    // Longer means a paused process (C7).
    this.on({ type: "denied", denial: outcome, tookMs: Math.min(ageMs, settings.nodeTimeoutMs) });
  }

  get breaksTie(): boolean {
    const { step } = this.#acquisition.state;
    return step?.do === "send" && step.breaksTie;
  }

  get bypassesLimit(): boolean {
    const { step } = this.#acquisition.state;
    return step?.do === "send" && step.isNotified;
  }

  get timeoutsInARow(): number {
    return this.#acquisition.state.timeoutsInARow;
  }

  startsInQueue(onJoined: () => void): boolean {
    if (!this.#isFirstAttempt || this.#parts.notices?.watch.expectsToWait !== true) return false;
    const leftMs = this.#start + this.#acquisition.call.waitMs - this.#parts.clock.now();
    return this.#subscription?.startInQueue(leftMs, onJoined) === true;
  }

  queuePlace(): QueuePlace | undefined {
    return this.#subscription?.join(this.#acquisition.state.claim);
  }

  get #isFirstAttempt(): boolean {
    return this.#acquisition.state.last === undefined;
  }

  get #start(): Instant {
    const { call } = this.#acquisition;
    return startOf(call, votersOf(this.#parts.fleet, call.nodeKeys).pause, this.#parts.settings);
  }

  get #ends(): Ends {
    return [this.#acquisition.call.signal, this.#parts.closing];
  }

  #facts(event: CallEvent): CallFacts {
    const { clock, entropy, pace } = this.#parts;
    const { call, nodeKeys, state } = this.#acquisition;
    const denial = "denial" in event ? event.denial : undefined;
    const [now, start, last] = [clock.now(), this.#start, denial ?? state.last];
    const { outlook, patientUntil } = last?.why === "unreachable" ? this.#serversAfter(last, now) : VOTING;
    return {
      now,
      start,
      deadline: start + call.waitMs,
      patientUntil,
      isCancelled: hasAborted(this.#ends),
      outlook,
      queue: this.#subscription?.factsAfter(denial),
      paceMs: pace.delayMs(nodeKeys),
      chance: denial === undefined ? 0 : entropy.random(),
    };
  }

  #serversAfter({ hindrance, tally }: Denial, now: Instant): ServerFacts {
    const { call, nodeKeys, state } = this.#acquisition;
    const { outlook = "votes", pause = NO_PAUSE } = votersOf(this.#parts.fleet, nodeKeys);
    const isOut = pause.outSince !== undefined;
    const hasMetPause = isOut || outlook === "quarantined" || pause.endsAt > (tally?.t0 ?? now);
    if (!hasMetPause && (outlook === "out" || hindrance === undefined))
      return { outlook, patientUntil: undefined };
    return {
      // No event ends a silence, so the call polls.
      outlook: outlook === "away" && !isOut ? "votes" : outlook,
      patientUntil: patienceEnd(
        call,
        { outlook, pause },
        this.#parts.settings,
        Math.min(state.deniedAt, now),
      ),
    };
  }

  #send({ isNotified, withinMs }: Send): void {
    const request = this.#acquisition.nextRequest();
    const { call } = this.#acquisition;
    const { signal } = call;
    this.#subscription?.beginAttempt();
    const attempt = this.#parts.protocol.attempt(request, this);
    const fail = (error: unknown) => this.#end({ kind: "given-up", error });
    // A notified call bypasses the limit, so its attempt takes two ttls at most (C6).
    const endsInTime = withinMs === Infinity || (isNotified && withinMs > 2 * call.ttlMs);
    if (signal === undefined && endsInTime)
      return void attempt.then((outcome) => this.onOutcome(outcome), fail);
    outcomeWithin(this.#parts.clock, withinMs, attempt, signal).then(
      (outcome) => (outcome === undefined ? this.on({ type: "overdue" }) : this.onOutcome(outcome)),
      fail,
    );
  }

  #wait({ on, afterMs, notBeforeMs }: Wait): Promise<unknown> {
    const { clock, fleet, notices } = this.#parts;
    const subscription = this.#subscription;
    if (subscription !== undefined) notices?.noteAsleep(subscription);
    // A call that holds back will meet the waiter's lock, so it subscribes meanwhile (Q6).
    if (on === "notice" || this.#isFirstAttempt) subscription?.open();
    if (afterMs > RETRY_BLOCKS_MS) this.#stepAside();
    if (afterMs === 0) return Promise.resolve();
    if (on === "timer") return sleep(clock, afterMs, this.#ends);
    if (on === "quorum") return this.#awaitQuorum(afterMs, notBeforeMs);
    const { call, nodeKeys } = this.#acquisition;
    const restMs = afterMs - notBeforeMs;
    const awaitEvent = () =>
      on === "notice" && subscription !== undefined
        ? subscription.sleep(restMs, call.signal)
        : within(clock, restMs, Promise.resolve(votersOf(fleet, nodeKeys).recovery?.()), this.#ends);
    return notBeforeMs > 0 ? sleep(clock, notBeforeMs, this.#ends).then(awaitEvent) : awaitEvent();
  }

  /** Before a long delay of the call's own strategy, unless the nodes have queued the call (X4). */
  #stepAside(): void {
    const { call, state } = this.#acquisition;
    if (call.retry !== undefined && state.last?.ahead === undefined)
      this.#parts.queue.letPass(this.#acquisition);
  }

  /** `ready` fails as soon as the nodes need an operator. The next attempt reports that (T1), and must not become a busy loop (C9). */
  #awaitQuorum(withinMs: number, notBeforeMs: number): Promise<unknown> {
    const { clock, fleet } = this.#parts;
    const until = clock.now() + withinMs;
    const recovered = votersOf(fleet, this.#acquisition.nodeKeys)
      .ready(until)
      .catch(() => false);
    return within(clock, withinMs, recovered, this.#ends).then((isBack) => {
      if (isBack) return sleep(clock, notBeforeMs, this.#ends);
      const now = clock.now();
      const at = Math.min(until, Math.max(now + notBeforeMs, this.#repairPollAt ?? now));
      this.#repairPollAt = at + REPAIR_POLL_MS;
      return sleep(clock, at - now, this.#ends);
    });
  }

  #failure(isHeld: boolean): AcquireFailure {
    const { call, state } = this.#acquisition;
    if (call.signal?.aborted === true) return { kind: "given-up", error: call.signal.reason };
    if (state.reported !== undefined)
      return { kind: "denied", denial: state.reported, isHeld, attempts: state.attempts };
    assert(this.#parts.closing.aborted, "a call gave up without an attempt");
    return { kind: "given-up", error: new LockerClosedError() };
  }

  #end(outcome: Grant | AcquireFailure): void {
    this.hasEnded = true;
    this.#subscription?.close({ isGranted: outcome.kind === "granted" });
    this.#resolve(this.#parts.acquirer.finish(this.#acquisition, outcome));
  }
}
