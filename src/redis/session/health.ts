/**
 * Is the server busy or dead? A server that replies to any request of this process is busy, however late its replies are.
 * Only the time since its last reply counts against it.
 */
import { assert } from "../../support/assert.ts";
import type { Clock, Instant, Timer } from "../../clock/clock.ts";
import { deadline } from "../../clock/running-time.ts";

/** Spans two check-ups, so a server without locks is measured in each period. */
const PERIOD_MS = 10_000;

/** When a session may have been dropped without a reset: its first request after `idleMs` has no reply for `silentMs` and two round trips. */
export interface StallWatch {
  readonly idleMs: number;
  readonly silentMs: number;
  stalled(): void;
}

/** The requests and replies of one session, as counts and times. */
export class Health {
  /** Whether `dead` was called. */
  isDead = false;
  /** From the call of `stalled` until the next reply. */
  isStalled = false;
  readonly #clock: Clock;
  readonly #silenceMs: number;
  readonly #dead: (detail: string) => void;
  readonly #stallWatch: StallWatch | undefined;
  readonly #drains: { readonly requests: number; readonly done: () => void }[] = [];
  #requests = 0;
  #replies = 0;
  /** The last reply, or the first request after an idle time. */
  #heardAt: Instant = 0;
  #repliedAt: Instant = Infinity;
  /** Time blocked in WAIT does not count as silence. */
  #blocksUntil: Instant = -Infinity;
  #wasIdle = false;
  /** From the first request after a period without any, until the next reply. */
  #followsQuietTime = false;
  #fastestMs = Infinity;
  #formerFastestMs = Infinity;
  #periodEnd: Instant = -Infinity;
  #timer: Timer | undefined;
  #stall: Timer | undefined;

  /** Calls `dead` after `silenceMs` with open requests and no reply. */
  constructor(clock: Clock, silenceMs: number, dead: (detail: string) => void, stallWatch?: StallWatch) {
    this.#stallWatch = stallWatch;
    this.#clock = clock;
    this.#silenceMs = silenceMs;
    this.#dead = dead;
  }

  get quietForMs(): number {
    const isBlocked = this.#replies < this.#requests && this.#blocksUntil > this.#heardAt;
    return Math.max(0, this.#clock.coarseNow() - (isBlocked ? this.#blocksUntil : this.#heardAt));
  }

  /** Suspected, but not yet dead. */
  get isSilent(): boolean {
    return this.#replies < this.#requests && this.quietForMs > this.#silenceMs / 4;
  }

  /** No reply has come since a quiet time, or since this process was frozen. A NAT may have dropped so idle a connection silently. */
  get mayBeDropped(): boolean {
    const isAsking = this.isDead || this.#replies < this.#requests;
    const wasFrozen = this.#clock.coarseNow() - this.#repliedAt > PERIOD_MS + this.#silenceMs;
    return isAsking && (this.#followsQuietTime || wasFrozen);
  }

  /** The minimum of the last two periods. A mean would include the times when the server hung. */
  get roundTripMs(): number | undefined {
    return this.#replies === 0 ? undefined : Math.min(this.#fastestMs, this.#formerFastestMs);
  }

  sent(now: Instant = this.#clock.coarseNow()): void {
    const isFirstOpen = this.#requests === this.#replies;
    this.#requests++;
    if (isFirstOpen) {
      this.#heardAt = now;
      this.#blocksUntil = -Infinity;
      this.#wasIdle = true;
      this.#followsQuietTime = now - this.#repliedAt > PERIOD_MS;
      const watch = this.#stallWatch;
      if (watch !== undefined && this.#heardAt - this.#repliedAt >= watch.idleMs) this.#watchForStall(watch);
    }
    this.#timer ??= this.#watch();
  }

  /** Counts the first round trip, which has just ended. The dial's own timeout watched over it. */
  greeted(askedAt: Instant): void {
    this.#requests++;
    this.#heardAt = askedAt;
    this.#wasIdle = true;
    this.replied();
  }

  /** Call after `sent`. */
  mayBlock(ms: number): void {
    this.#blocksUntil = this.#clock.coarseNow() + ms;
    if (this.#requests === this.#replies + 1) this.#endStall();
  }

  /** Returns the time. */
  replied(): Instant {
    assert(this.#replies < this.#requests, "more replies than requests on one session");
    this.#replies++;
    const now = this.#clock.coarseNow();
    if (this.#wasIdle && now > this.#periodEnd) this.#startPeriod(now);
    if (this.#wasIdle) this.#fastestMs = Math.min(this.#fastestMs, now - this.#heardAt);
    this.#wasIdle = false;
    this.#followsQuietTime = false;
    if (this.#stall !== undefined) this.#endStall();
    this.#heardAt = this.#repliedAt = now;
    while (this.#drains.length > 0 && this.#drains[0]?.requests === this.#replies)
      this.#drains.shift()?.done();
    return now;
  }

  /** Resolves when every request sent so far has its reply. */
  drained(): Promise<void> {
    const requests = this.#requests;
    return new Promise((done) => (this.#replies < requests ? this.#drains.push({ requests, done }) : done()));
  }

  close(): void {
    this.#timer?.cancel();
    this.#stall?.cancel();
  }

  #watchForStall(watch: StallWatch): void {
    this.#stall = deadline(this.#clock, this.#heardAt + watch.silentMs + 2 * (this.roundTripMs ?? 0), () => {
      this.isStalled = true;
      watch.stalled();
    });
  }

  #endStall(): void {
    this.#stall?.cancel();
    this.#stall = undefined;
    this.isStalled = false;
  }

  #startPeriod(now: Instant): void {
    this.#formerFastestMs = this.#fastestMs;
    this.#fastestMs = Infinity;
    this.#periodEnd = now + PERIOD_MS;
  }

  #watch(): Timer {
    const before = this.#replies;
    return deadline(this.#clock, this.#clock.coarseNow() + this.#silenceMs, () => {
      if (this.#replies === this.#requests) this.#timer = undefined;
      else if (this.#replies > before) this.#timer = this.#watch();
      else this.#die();
    });
  }

  #die(): void {
    this.isDead = true;
    this.#dead(`no reply to any request for ${this.#silenceMs} ms`);
  }
}
