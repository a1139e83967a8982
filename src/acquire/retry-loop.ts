/**
 * The attempts of one call: ask, wait as `nextAttempt` decides, ask again. Written with callbacks, because a
 * suspended async function would add to the memory of each waiting call.
 */
import { assert } from "../assert.ts";
import type { Instant } from "../clock/clock.ts";
import { type Ends, sleep, within } from "../clock/latch.ts";
import { votersOf } from "../node/fleet.ts";
import type { Vote } from "../node/lock-node.ts";
import type { AttemptOptions, Denial, Grant, QueuePlace } from "../protocol/contract.ts";
import { AWAITS_ADMISSION } from "../protocol/report.ts";
import type { AcquireParts, Acquisition, AcquireResult } from "./acquirer.ts";
import { type Next, nextAttempt, probesFirst, waitsForHolder } from "./backoff.ts";
import { isSingleTry } from "./call.ts";
import { Claim } from "./claim.ts";
import { deadlineOf } from "./deadline.ts";
import type { AcquireFailure } from "./failures.ts";
import type { NoticeSubscription } from "./release-notices.ts";

/** The retry interval while the nodes need an operator. */
const REPAIR_POLL_MS = 2_000;

/** Whether a connection ended under the attempt. Its successor may be ready already. */
function wasCutOff({ tally }: Denial): boolean {
  return (
    tally?.votes.some((vote) => vote?.kind === "faulted" && vote.reason === "unreachable" && vote.sent) ===
    true
  );
}

/** Whether the attempt met a server that had yet to be admitted. Its vote may have waited for that admission (G14). */
function missedAdmission({ tally }: Denial): boolean {
  const lacksAdmission = (vote: Vote | undefined) =>
    vote !== undefined && vote.kind !== "granted" && AWAITS_ADMISSION.includes(vote.reason);
  return tally?.votes.some(lacksAdmission) === true;
}

/**
 * After a quiet time, τ may be far off. The release of such a proposal raises the key's fence as far as each node allows (R2), which a node
 * with a slower clock accepts only up to one clock window later.
 */
function fenceAheadMs({ tally }: Denial): number {
  const isAhead = tally?.votes.some(
    (vote) => vote?.kind === "refused" && (vote.reason === "clock" || vote.reason === "stale"),
  );
  return isAhead === true ? (tally?.context.rules.clockWindowMs ?? 0) : 0;
}

export class RetryLoop implements AttemptOptions {
  bypassesLimit = false;
  probeFirst = false;
  timeoutsInARow = 0;
  hasEnded = false;
  readonly #acquisition: Acquisition;
  readonly #parts: AcquireParts;
  readonly #resolve: (result: AcquireResult) => void;
  readonly #subscription: NoticeSubscription | undefined;
  /** The denial that the error reports: the last one that was no probe. */
  #reported: Denial | undefined;
  #failures = 0;
  #claim: Claim | undefined;
  #repairPollAt: Instant | undefined;

  constructor(acquisition: Acquisition, resolve: (result: AcquireResult) => void) {
    const { call, home } = acquisition;
    this.#acquisition = acquisition;
    this.#parts = home;
    this.#resolve = resolve;
    if (!isSingleTry(call)) this.#subscription = home.notices?.subscribe(call.nodeKeys, call.sharedKeys);
  }

  /** Makes the first attempt, after notified waiters have had `holdBackMs` for theirs (Q6). */
  start(holdBackMs: number): void {
    const { clock, recentClaims } = this.#parts;
    const { isSpare, nodeKeys } = this.#acquisition.call;
    if (isSpare !== true) this.#claim = recentClaims.claimFor(nodeKeys, clock.coarseNow());
    if (this.#claim !== undefined) this.#subscription?.open();
    if (holdBackMs <= 0) return this.#ask();
    this.#subscription?.open();
    void sleep(clock, Math.min(holdBackMs, this.#leftMs), this.#ends).then(() => this.#ask());
  }

  /** Undefined if the deadline came first. */
  onOutcome(outcome: Grant | Denial | undefined): void {
    const { notices } = this.#parts;
    if (this.#reported === undefined) notices?.watch.noteFirstAttempt(outcome?.kind === "granted");
    this.#acquisition.attempts++;
    if (outcome?.kind !== "denied") return outcome === undefined ? this.#giveUp() : this.#end(outcome);
    if (this.#deservesSecondAttempt(outcome) || this.#deservesThirdAttempt(outcome))
      void this.#askOnNewConnection(outcome);
    else this.#onDenial(outcome);
  }

  #onDenial(denial: Denial): void {
    const { pace, queue } = this.#parts;
    queue.noteBlocked(this.#acquisition, denial.heldNodeKeys);
    pace.noteFailure(this.#acquisition.nodeKeys, denial);
    this.#updateClaim(denial);
    this.retryAfter(denial);
  }

  /** Q9 */
  #updateClaim(denial: Denial): void {
    if (this.#subscription === undefined || denial.tally === undefined) return;
    const { clock, recentClaims, settings } = this.#parts;
    const now = clock.coarseNow();
    const tookMs = Math.min(now - denial.tally.t0, settings.nodeTimeoutMs); // C7: longer means a paused process.
    const isSpare = this.#acquisition.call.isSpare === true;
    const loss = {
      tookMs,
      isSpare,
      wasQueued: this.#subscription.hasJoined,
      wasNotified: this.bypassesLimit,
    };
    (this.#claim ??= new Claim()).noteDenial(denial, loss, now);
    if (this.#claims) recentClaims.note(this.#acquisition.nodeKeys, tookMs, now);
  }

  get #claims(): boolean {
    return this.#claim !== undefined && this.#claim.ms > 0;
  }

  /**
   * A call that may wait retries anyway. But after a quiet time, finding out about the connection may take longer than its wait.
   * The first replies may also correct τ, or advance this client's clock past the attempt's validity (K6).
   */
  #deservesSecondAttempt({ why, isLasting }: Denial): boolean {
    const { attempts, call } = this.#acquisition;
    const wasMistimed = why === "stale" || (why === "slow" && (this.#parts.clock.pace ?? 1) > 1);
    return (
      (why === "unreachable" || (wasMistimed && this.#followsQuietTime)) &&
      !isLasting &&
      attempts === 1 &&
      (isSingleTry(call) || this.#followsQuietTime) &&
      this.#parts.reconnected !== undefined
    );
  }

  /** If only the second attempt's replies correct τ, its last proposal can be below the fence that the first one left. */
  #deservesThirdAttempt({ why }: Denial): boolean {
    const { attempts, call } = this.#acquisition;
    return attempts === 2 && why === "stale" && this.#followsQuietTime && isSingleTry(call);
  }

  /** A dead connection says nothing about its server: the process may have been frozen. The attempt is a new one, not a resend (C1). */
  async #askOnNewConnection(denial: Denial): Promise<void> {
    const { nodeKeys, signal } = this.#acquisition.call;
    const hasWaited = await this.#parts.reconnected?.(nodeKeys[0] ?? "", signal);
    const pauseMs = this.#followsQuietTime ? fenceAheadMs(denial) : 0;
    if (pauseMs > 0) await sleep(this.#parts.clock, pauseMs, this.#ends);
    const isBack = missedAdmission(denial) && votersOf(this.#parts.fleet, nodeKeys).isOut === false;
    const isWorthIt = hasWaited === true || isBack || wasCutOff(denial) || this.#followsQuietTime;
    if (isWorthIt && !this.#parts.closing.aborted) this.#ask();
    else this.#onDenial(denial);
  }

  /** `denial` is this call's own, or that of the call before it in the local queue (C9). */
  retryAfter(denial: Denial): void {
    const acquisition = this.#acquisition;
    this.#failures = denial.why === acquisition.denial?.why ? this.#failures + 1 : 1;
    this.timeoutsInARow = denial.isSilent === true ? this.timeoutsInARow + 1 : 0;
    acquisition.denial = denial;
    if (!this.probeFirst) this.#reported = denial;
    if (this.#subscription !== undefined) this.#parts.notices?.noteAsleep(this.#subscription);
    if (waitsForHolder(denial, this.#failures) || this.#claims) this.#subscription?.open();
    try {
      const next = this.#decide(denial);
      if (next.on === "never") return this.#giveUp();
      const [{ on }, deadline] = [next, this.#deadline];
      void this.#wait(next).then(() => this.#retry(on, denial, deadline));
    } catch (error) {
      this.#end({ kind: "given-up", error }); // From the user's retry strategy.
    }
  }

  startsInQueue(onJoined: () => void): boolean {
    if (this.#reported !== undefined || this.#parts.notices?.watch.expectsToWait !== true) return false;
    return this.#subscription?.startInQueue(this.#leftMs, onJoined) === true;
  }

  queuePlace(): QueuePlace | undefined {
    return this.#subscription?.join(this.#claim);
  }

  /** G13 */
  get #followsQuietTime(): boolean {
    return this.#parts.fleet.activity?.wasWakingAt(this.#acquisition.call.began) === true;
  }

  get #leftMs(): number {
    return Math.max(0, this.#deadline - this.#parts.clock.now());
  }

  get #deadline(): Instant {
    return deadlineOf(this.#acquisition.call, this.#parts.fleet, this.#parts.settings);
  }

  get #ends(): Ends {
    return [this.#acquisition.call.signal, this.#parts.closing];
  }

  #ask(): void {
    const { call, request } = this.#acquisition;
    const { signal } = call;
    if (signal?.aborted === true) return this.#giveUp();
    const attempt = this.#parts.protocol.attempt(request, this);
    const fail = (error: unknown) => this.#end({ kind: "given-up", error });
    // Only the first attempt and its repeat may outlast the deadline. One that bypasses the limit takes two ttls at most (C6).
    const leftMs = this.#reported === undefined ? Infinity : this.#leftMs;
    const endsInTime = leftMs === Infinity || (this.bypassesLimit && leftMs > 2 * call.ttlMs);
    if (signal === undefined && endsInTime)
      return void attempt.then((outcome) => this.onOutcome(outcome), fail);
    within(this.#parts.clock, leftMs, attempt, [signal]).then((outcome) => {
      if (outcome !== undefined && signal?.aborted !== true) return this.onOutcome(outcome);
      void attempt.then((late) => (late.kind === "granted" ? late.lock.release() : undefined)); // C5
      this.onOutcome(undefined);
    }, fail);
  }

  #decide(denial: Denial): Next {
    const { closing, entropy, fleet, notices, pace } = this.#parts;
    const { attempts, call } = this.#acquisition;
    if (closing.aborted) return { on: "never" };
    return nextAttempt(denial, {
      attempts,
      failures: this.#failures,
      claims: this.#claims,
      settlesByAge: this.#claim?.settlesByAge,
      renewalMs: this.#claim?.renewalMs,
      once: call.once,
      isSpare: call.isSpare,
      retry: call.retry,
      leftMs: this.#leftMs,
      paceMs: pace.delayMs(call.nodeKeys),
      chance: entropy.random(),
      place: this.#subscription?.placeAfter(denial),
      listening: notices?.calls,
      wasProbe: this.probeFirst,
      isOut: denial.why === "unreachable" && votersOf(fleet, call.nodeKeys).isOut,
    });
  }

  #wait({ on, afterMs, notBeforeMs }: Exclude<Next, { on: "never" }>): Promise<unknown> {
    const { clock } = this.#parts;
    if (on === "now") return Promise.resolve();
    if (on === "recovery") return this.#awaitRecovery(afterMs, notBeforeMs);
    const subscription = this.#subscription;
    if (subscription === undefined || !on.startsWith("notice")) return sleep(clock, afterMs, this.#ends);
    const listen = () => subscription.sleep(afterMs - notBeforeMs, this.#acquisition.call.signal);
    return notBeforeMs > 0 ? sleep(clock, notBeforeMs, this.#ends).then(listen) : listen();
  }

  /** `ready` fails as soon as the nodes need an operator. The next attempt reports that (T1), and must not become a busy loop (C9). */
  #awaitRecovery(withinMs: number, notBeforeMs: number): Promise<unknown> {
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

  /** `deadline`: as it was when the wait began. A quarantine may have moved it since. */
  #retry(on: Next["on"], last: Denial, deadline: Instant): void {
    const isNotified = this.#subscription?.isNotified === true;
    const wasLastWait = on === "deadline" || (on === "notice" && !isNotified);
    if (this.#parts.closing.aborted || (wasLastWait && this.#deadline <= deadline)) return this.#giveUp();
    this.bypassesLimit = isNotified;
    // Q9: among claims the oldest wins, and a probe would only add a round trip.
    const winsByAge = this.#claim?.settlesByAge === true && this.#subscription?.canJoin === true;
    this.probeFirst = !winsByAge && probesFirst(last, this.#failures);
    this.#subscription?.beginAttempt();
    this.#ask();
  }

  #giveUp(): void {
    const { attempts, call } = this.#acquisition;
    if (call.signal?.aborted === true) return this.#end({ kind: "given-up", error: call.signal.reason });
    assert(this.#reported !== undefined, "a call gave up without an attempt");
    this.#end({ kind: "denied", denial: this.#reported, attempts });
  }

  #end(outcome: Grant | AcquireFailure): void {
    this.hasEnded = true;
    this.#subscription?.close({ isGranted: outcome.kind === "granted" });
    this.#resolve(this.#parts.finish(this.#acquisition, outcome));
  }
}
