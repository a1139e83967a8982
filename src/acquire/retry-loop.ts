/**
 * The retry loop of one call: asks the nodes, sleeps until a notice or a timer, and asks again, until the lock is granted, the time is over
 * or the caller gives up. The loop decides nothing about safety.
 */
import { assert } from "../assert.ts";
import type { Instant } from "../clock/clock.ts";
import { type Ends, sleep, within } from "../clock/latch.ts";
import type { AttemptWay, Denial, Grant, LinePlace } from "../protocol/contract.ts";
import type { AcquireParts, Acquisition } from "./acquirer.ts";
import { delayMs, ignoresNoticesMs, isContested, ROUND_TRIP_MS_MIN, waitsForHolder } from "./backoff.ts";
import type { NoticeSubscription } from "./release-notices.ts";

/** How often a single try may ask while nobody wins, because contenders split the votes or because this process was paused. */
const ATTEMPTS_OF_ONE_TRY_MAX = 4;
/** After so many split votes in a row the probe has not helped (the probed node may be the fault): one attempt asks all nodes. */
const PROBES_IN_A_ROW_MAX = 8;
/** The last attempt begins this many round trips before the deadline. */
const LAST_ATTEMPT_ROUND_TRIPS = 4;
/** So often a call looks whether an operator has mended the nodes. */
const MENDED_MS = 2_000;

export class RetryLoop implements AttemptWay {
  /** C7: after a split vote, one node is probed first, except for every eighth. */
  probeFirst = false;
  goesFirst = false;
  silences = 0;
  isOver = false;
  readonly #acquisition: Acquisition;
  readonly #parts: AcquireParts;
  readonly #notices: NoticeSubscription | undefined;
  /** No attempt begins after this instant, and only the first attempt may end after it. */
  readonly #deadline: Instant;
  #last: Denial | undefined;
  /** The last denial of an attempt that asked all nodes. */
  #full: Denial | undefined;
  #hasAskedForPlace = false;
  /** How many attempts in a row failed for the reason of the last one. */
  #failures = 0;
  /** How many attempts in a row a notice caused. */
  #futile = 0;
  /** Whether another attempt follows the present rest; undefined where there is none. */
  #goesOn: "surely" | "if told" | "never" | undefined;
  /** Whether notices could end the rest. */
  #hasListened = false;

  constructor(acquisition: Acquisition, parts: AcquireParts) {
    const { call } = acquisition;
    this.#acquisition = acquisition;
    this.#parts = parts;
    this.#notices =
      call.once || call.waitMs === 0 ? undefined : parts.notices?.subscribe(call.nodeKeys, call.sharedKeys);
    this.#deadline = call.began + call.waitMs;
  }

  /**
   * Settles with a grant, or with the last denial when the time is over; rejects with the reason of the call's signal. `holdBackMs`: how long to
   * let waiters go first that were notified of a release.
   */
  async run(holdBackMs: number): Promise<Grant | Denial> {
    const { signal } = this.#acquisition.call;
    let outcome: Grant | Denial | undefined;
    try {
      if (this.#last === undefined) {
        if (holdBackMs > 0) await this.#holdBack(holdBackMs);
        outcome = await this.#attempt();
      }
      while (outcome === undefined) {
        if (this.#goesOn === undefined) await this.rest();
        if (!this.#mayTryAgain()) break;
        this.goesFirst = this.#notices?.isTold === true;
        this.#notices?.forget();
        outcome = await this.#attempt();
      }
      // With a grant, an abort is no business of the loop: the acquirer then releases the lock.
      if (outcome === undefined) signal?.throwIfAborted();
      return outcome ?? this.#lastFull();
    } finally {
      this.end(outcome?.kind === "granted");
    }
  }

  get #ends(): Ends {
    return [this.#acquisition.call.signal, this.#parts.closing];
  }

  /** The call has its lock, or has given up. */
  end(isGranted: boolean): void {
    this.isOver = true;
    this.#notices?.close({ isGranted });
  }

  /** Lets others go first. The call listens already, since it will probably have to wait. */
  async #holdBack(holdBackMs: number): Promise<void> {
    this.#notices?.open();
    const roomMs = Math.max(0, this.#deadline - this.#parts.clock.now());
    await sleep(this.#parts.clock, Math.min(holdBackMs, roomMs), this.#ends);
  }

  /**
   * Makes one attempt. Answers with the outcome that ends the loop, or with undefined after a denial; rejects with the reason of the signal. No attempt but the
   * first outlasts the deadline. Makes few objects, as `rest`.
   */
  #attempt(): Promise<Grant | Denial | undefined> {
    const { call, request } = this.#acquisition;
    const { signal } = call;
    signal?.throwIfAborted();
    const isSplit = this.#last?.why === "split" || this.#last?.why === "stale";
    this.probeFirst = isSplit && this.#failures % PROBES_IN_A_ROW_MAX !== 0;
    this.#hasAskedForPlace = false;
    const attempt = this.#parts.protocol.attempt(request, this);
    const leftMs = this.#last === undefined ? Infinity : this.#deadline - this.#parts.clock.now();
    // One that waits behind no others ends within the ttl, and is repeated once at most (C6).
    const endsInTime = leftMs === Infinity || (this.goesFirst && leftMs > 2 * call.ttlMs);
    if (signal === undefined && endsInTime) return attempt.then((outcome) => this.#judge(outcome));
    return within(this.#parts.clock, Math.max(0, leftMs), attempt, [signal]).then((outcome) => {
      if (outcome !== undefined && signal?.aborted !== true) return this.#judge(outcome);
      // A grant that comes after either is released, so that no lock is left behind (C5).
      void attempt.then((late) => {
        if (late.kind === "granted") void late.lock.release();
      });
      signal?.throwIfAborted();
      return this.#judge(undefined);
    });
  }

  #judge(outcome: Grant | Denial | undefined): Grant | Denial | undefined {
    if (this.#last === undefined) this.#parts.notices?.noteFirstAttempt(outcome?.kind === "granted");
    this.#acquisition.attempts++;
    if (outcome === undefined) return this.#lastFull();
    return outcome.kind === "granted" ? outcome : this.denied(outcome);
  }

  /** Where the process is busy, it knows more now than when the call asked for the attempt. */
  beginsInLine(entered: () => void): boolean {
    if (this.#last !== undefined || this.#parts.notices?.expectsToWait !== true) return false;
    const leftMs = this.#deadline - this.#parts.clock.coarseNow();
    this.#hasAskedForPlace = this.#notices?.beginInLine(leftMs, entered) === true;
    return this.#hasAskedForPlace;
  }

  linePlace(): LinePlace | undefined {
    if (this.isOver) return undefined;
    const place = this.#notices?.join();
    this.#hasAskedForPlace = place !== undefined;
    return place;
  }

  /** An attempt of this call was denied, which may have been before `run`: all calls of this locker learn from it. */
  denied(outcome: Denial): undefined {
    const { queue, pace } = this.#parts;
    queue.noteStuck(this.#acquisition, outcome.heldNodeKeys);
    pace.noteFailure(this.#acquisition.nodeKeys, outcome);
    return this.note(outcome);
  }

  /** The call goes on from this denial: of its own last attempt, or of the calls before it. */
  note(outcome: Denial): undefined {
    this.#acquisition.denial = outcome;
    this.#notices?.rest();
    this.#failures = outcome.why === this.#last?.why ? this.#failures + 1 : 1;
    this.silences = outcome.isSilent === true ? this.silences + 1 : 0;
    this.#last = outcome;
    if (!this.probeFirst) this.#full = outcome;
    if (waitsForHolder(outcome, this.#failures)) this.#notices?.open();
  }

  /**
   * Rests after a denial, until the next attempt is due; `run` goes on from there. Makes few objects, since 100,000 calls may rest here. Never rejects, but
   * throws what the user's strategy throws.
   */
  rest(): Promise<unknown> | undefined {
    const last = this.#last;
    this.#hasListened = false;
    this.#goesOn = "never";
    if (last === undefined || this.#wasTheLast(last)) return undefined;
    const { pace, clock } = this.#parts;
    const paceMs = pace.delayMs(this.#acquisition.call.nodeKeys);
    const isHeld = waitsForHolder(last, this.#failures);
    const isOut = this.#isOut(last);
    // The call listens but is in no line yet: another attempt, at once, joins the lines and learns the position.
    if (paceMs === 0 && isHeld && !this.#hasAskedForPlace && this.#notices?.canJoin === true) {
      this.#goesOn = "surely";
      return undefined;
    }
    const delay = this.#delayMs(last, isOut);
    if (delay === undefined) return undefined;
    const roomMs = this.#roomForOneMoreMs(last);
    if (roomMs >= Math.max(ROUND_TRIP_MS_MIN, paceMs)) {
      const restMs = Math.min(Math.max(delay, paceMs), roomMs);
      this.#goesOn = "surely";
      return isOut ? this.#outage(restMs, paceMs) : this.#sleep(restMs, last);
    }
    // Too late for another timed attempt, but a notice may still cause one.
    this.#goesOn = "if told";
    return this.#sleep(Math.max(0, this.#deadline - clock.now()), last);
  }

  #mayTryAgain(): boolean {
    if (this.#parts.closing.aborted) return false;
    const isTold = this.#hasListened && this.#notices?.isTold === true;
    if (this.#hasListened) this.#futile = isTold ? this.#futile + 1 : 0;
    const mayGo = this.#goesOn === "surely" || (this.#goesOn === "if told" && isTold);
    this.#goesOn = undefined;
    return mayGo;
  }

  /** Undefined where the user's strategy gives up. */
  #delayMs(last: Denial, isOut: boolean): number | undefined {
    return delayMs(last, {
      failures: this.#failures,
      chance: this.#parts.entropy.random(),
      retry: this.#acquisition.call.retry,
      listening: this.#parts.notices?.calls,
      isWatched: last.ahead !== undefined && this.#notices?.isWatched,
      // With the votes of a quorum, the end of the lock would be known.
      isProbed: this.probeFirst && last.freeInMs === undefined,
      isOut,
      isLineFull: this.#hasAskedForPlace,
    });
  }

  /** Whether too few nodes may vote, and the fleet tells when that is over. A strategy of the user's decides for itself. */
  #isOut({ why }: Denial): boolean {
    const { retry } = this.#acquisition.call;
    return why === "unreachable" && retry === undefined && this.#parts.fleet.isOut === true;
  }

  /** Rests until enough nodes may vote again, for `ms` at most. */
  async #outage(ms: number, paceMs: number): Promise<void> {
    const { clock, fleet } = this.#parts;
    const until = clock.now() + ms;
    // The next attempt tells what is wrong.
    const back = fleet.ready(until).catch(() => false);
    const isBack = await within(clock, ms, back, this.#ends);
    // No wait brings them back: `ready` has answered at once, and the nodes must not be asked without a pause (C9).
    await sleep(clock, isBack === true ? paceMs : Math.min(until - clock.now(), MENDED_MS), this.#ends);
  }

  /** Sleeps for `ms`, or until a notice. */
  #sleep(ms: number, last: Denial): Promise<unknown> {
    const { clock, pace, entropy } = this.#parts;
    const notices = this.#notices;
    if (notices === undefined || !waitsForHolder(last, this.#failures)) return sleep(clock, ms, this.#ends);
    this.#hasListened = true;
    const { nodeKeys, signal } = this.#acquisition.call;
    const paceMs = pace.delayMs(nodeKeys);
    const deafMs = Math.min(ms, Math.max(ignoresNoticesMs(last, this.#futile, entropy.random()), paceMs));
    return deafMs > 0
      ? sleep(clock, deafMs, this.#ends).then(() => notices.sleep(ms - deafMs, signal))
      : notices.sleep(ms, signal);
  }

  /** Whether the last attempt was the final one. A single try (`once`) asks again only if nobody holds the key and nobody won. */
  #wasTheLast(last: Denial): boolean {
    const { attempts, call } = this.#acquisition;
    const isContestedTry = isContested(last.why) && attempts < ATTEMPTS_OF_ONE_TRY_MAX;
    return this.#parts.closing.aborted || last.isLasting || (call.once && !isContestedTry);
  }

  /** How long the call may sleep so that one more attempt can end before the deadline. */
  #roomForOneMoreMs({ roundTripMs }: Denial): number {
    // A fleet without connections answers at once: without a minimum, the last attempts would follow each other without end.
    const attemptMs = LAST_ATTEMPT_ROUND_TRIPS * Math.max(roundTripMs, ROUND_TRIP_MS_MIN);
    const { clock } = this.#parts;
    return this.#acquisition.call.once ? Infinity : this.#deadline - clock.now() - attemptMs;
  }

  /** The denial that the error reports: that of the last attempt that asked all nodes, as the first one does. A probe asks only one. */
  #lastFull(): Denial {
    assert(this.#full !== undefined, "no attempt was made");
    return this.#full;
  }
}
