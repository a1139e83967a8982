/**
 * Limits the attempts that are under way at once (rule C8): back-pressure. The client reads τ before it sends an attempt, and nodes refuse a τ
 * older than W. So a burst must wait before τ is read: in front of the nodes all of it comes too late, is tried again, and comes too late
 * again (found with 20,000 acquires in one turn: 22 s and many failures; under one second with this limit). First come, first served.
 *
 * A slow machine answers fewer in time, so there is a second limit, which follows the answers: see `CommonLimit`.
 *
 * No more than are needed begin: whatever is under way lives for as long as the garbage collector takes to come twice, and then costs as much again. With
 * 1,024 instead of 256, a burst of 30,000 locks took 1.3 times the processor time.
 */
import { assert } from "../assert.ts";
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import { Fifo } from "../clock/fifo.ts";
import { patiently } from "../clock/patiently.ts";

/** So few that slow nodes answer all of them in some 30 ms. */
const ATTEMPTS_MAX = 1_024;
/** Enough to keep five nodes busy that are near. */
const ATTEMPTS_ENOUGH = 256;
/** Where none of all lockers' attempts ends for so long, their number is not what they wait for. A busy process has more time. */
const STILL_MS = 1_000;

export class AttemptLimit implements Waiting {
  readonly #clock: Clock;
  readonly #attemptsMax: number;
  /** The callbacks of those that wait. */
  readonly #queue = new Fifo<() => void>();
  #underWay = 0;
  #common: CommonLimit;
  /** The narrowings of the common limit that this one knows of, and when it learned of the last one. */
  #narrowings = 0;
  #narrowedAt: Instant = -Infinity;
  /** While anybody waits there, nobody enters here. */
  readonly #before: AttemptLimit | undefined;
  #behind: AttemptLimit | undefined;
  readonly #enough: () => number;
  #watch: Timer | undefined;

  /** `enough`: how many the nodes need now to be busy, where this is more than usual. `common`: what other lockers share. */
  constructor(
    clock: Clock,
    attemptsMax: number = ATTEMPTS_MAX,
    before?: AttemptLimit,
    enough: () => number = () => attemptsMax,
    common: CommonLimit = new CommonLimit(),
  ) {
    this.#enough = enough;
    this.#clock = clock;
    this.#attemptsMax = attemptsMax;
    this.#common = common;
    this.#narrowings = common.narrowings;
    this.#before = before;
    if (before !== undefined) before.#behind = this;
  }

  get hasRoom(): boolean {
    return this.#common.hasRoom && this.#hasOwnRoom;
  }

  get #hasOwnRoom(): boolean {
    if (this.#underWay >= this.#attemptsMax || this.#before?.isWaitedFor === true) return false;
    return this.#underWay < ATTEMPTS_ENOUGH || this.#underWay < this.#enough();
  }

  get isWaitedFor(): boolean {
    return this.#queue.size > 0;
  }

  get wants(): boolean {
    return this.isWaitedFor && this.#hasOwnRoom;
  }

  /** Enters at once, even without room: for hand-overs, which must not wait, and for whoever has seen that there is room. */
  enter(): void {
    this.#underWay++;
    this.#common.enter();
    this.#learn();
  }

  /** An attempt that began at `began` has ended. */
  leave(began: Instant): void {
    assert(this.#underWay > 0, "an attempt left that had not entered");
    this.#underWay--;
    this.#common.leave();
    this.#learn();
    if (began > this.#narrowedAt) this.#common.widen();
    this.#callNext();
  }

  serve(): void {
    this.enter();
    this.#queue.shift()?.();
  }

  /** The τ of an attempt that began at `began` came to the nodes too late: too many attempts were under way. */
  narrow(began: Instant): void {
    this.#learn();
    if (began <= this.#narrowedAt) return;
    this.#common.narrow();
    this.#learn();
  }

  /**
   * Settles when the attempt has entered, in the order of arrival. Without a timeout: nobody here knows more of the nodes than that those before are
   * still asking them, and each of these ends within a node timeout.
   */
  entered(): Promise<void> {
    return new Promise((resolve) => {
      this.#queue.push(resolve);
      this.#common.wait(this);
      this.#watchOthers();
    });
  }

  /** The locker closes: what it still does concerns the others no more. */
  close(): void {
    const common = this.#common;
    this.#watch?.cancel();
    this.#common = new CommonLimit(undefined, this.#underWay);
    common.quit(this);
    common.leave(this.#underWay);
    common.serve();
    this.#callNext();
  }

  #watchOthers(): void {
    const { endings } = this.#common;
    this.#watch ??= patiently(this.#clock, STILL_MS, () => {
      this.#watch = undefined;
      if (this.isWaitedFor && !this.#common.hasRoom && this.#common.endings === endings) this.#common.open();
      if (this.isWaitedFor) this.#watchOthers();
    });
  }

  /** Clocks of different lockers cannot be compared. */
  #learn(): void {
    const { narrowings } = this.#common;
    if (narrowings === this.#narrowings) return;
    this.#narrowings = narrowings;
    this.#narrowedAt = this.#clock.now();
  }

  #callNext(): void {
    if (this.isWaitedFor) this.#common.wait(this);
    this.#common.serve();
    if (this.#behind !== undefined && !this.isWaitedFor) this.#behind.#callNext();
  }
}

/** So few attempts come in time wherever a lone one does. */
const LEAST = 4;
/** With so many, the limits of each locker are enough. */
const MOST = 1_024;

/** One locker's calls. */
interface Waiting {
  /** Whether somebody waits there, and only for the others. */
  readonly wants: boolean;
  /** Lets the first one in. */
  serve(): void;
}

/**
 * The part of rule C8 that lockers of one process with the same servers share: how many attempts may be under way where they came too late. A hundred lockers that
 * each ask for one lock are as much for a busy machine as one that asks for a hundred, and no single one of them could ask for less. (1,000 lockers in ten
 * processes on two cores: some 15 s until each had had a lock, and 1 to 2 s with this.)
 *
 * Half of what was under way where τ came too late, one more with each attempt that came in time.
 */
export class CommonLimit {
  /** How often the limit was narrowed. What began before the last time says nothing new: its burst has narrowed the limit already. */
  narrowings = 0;
  /** How many attempts have ended. */
  endings = 0;
  #limit = Infinity;
  #underWay: number;
  /** In the order of their turns. */
  readonly #waiting = new Set<Waiting>();
  readonly #least: number;

  constructor(least: number = LEAST, underWay = 0) {
    this.#least = least;
    this.#underWay = underWay;
  }

  get hasRoom(): boolean {
    return this.#underWay < this.#limit;
  }

  enter(): void {
    this.#underWay++;
  }

  leave(count = 1): void {
    assert(this.#underWay >= count, "more attempts left than had entered");
    this.#underWay -= count;
    this.endings++;
  }

  /** An attempt that began after the last narrowing came in time. */
  widen(): void {
    if (this.#limit < Infinity && ++this.#limit > MOST) this.#limit = Infinity;
  }

  narrow(): void {
    this.narrowings++;
    this.#limit = Math.min(this.#limit, Math.max(this.#least, Math.floor(this.#underWay / 2)));
  }

  /** None has ended for long. They may wait for a silent node, whose silence others would bear for a shorter time. */
  open(): void {
    this.#limit = 2 * Math.max(this.#limit, this.#underWay);
    this.serve();
  }

  wait(one: Waiting): void {
    this.#waiting.add(one);
  }

  quit(one: Waiting): void {
    this.#waiting.delete(one);
  }

  /** One call of each locker in turn. */
  serve(): void {
    for (const one of this.#waiting) {
      if (!this.hasRoom) return;
      this.#waiting.delete(one);
      if (!one.wants) continue;
      this.#waiting.add(one); // Comes again after the others.
      one.serve();
    }
  }
}
