/**
 * What one client knows of a server's table: its incarnation, and whether that is still young (C3).
 * Kernel: one holder depends on this file.
 */
import type { Instant } from "../clock/clock.ts";
import type { Reckoning } from "../clock/reckoning.ts";
import type { Incarnation, Terms } from "../rules.ts";
import { type Head, parseHead } from "../table/calls.ts";
import type { Moment } from "./reading.ts";
import type { Quarantine } from "./standing.ts";

/** A smaller difference may be the delay of a reply. */
const JUMP_US_MIN = 500_000;
/** More would be kept for nothing: a table returns through SWAPDB, and so soon. */
const NAMES_MAX = 8;

export class TableWatch {
  /** As the server has it. */
  text = "";
  head: Head | undefined;
  /** As votes count. */
  incarnation: Incarnation | undefined;
  /** Undefined once it has ended, and without a date. */
  quarantine: Quarantine | undefined;
  /** Whether this client has seen the server grant locks, in any incarnation. */
  hasSeenUse = false;
  /** The mark has fallen, or an earlier incarnation is back, so an older table has replaced a newer one (C12). */
  isRolledBack = false;
  readonly #terms: Terms;
  readonly #reckoning: Reckoning | undefined;
  readonly #horizonMsOf: (dateUs: number) => number;
  #mark = 0;
  /** The last incarnations that this client has seen replaced. */
  #formerNames: readonly string[] = [];
  /** When this client first saw the incarnation, and the latest instant at which it can have begun by this client's clock. */
  #seenAt: Instant = 0;
  #beganBy: Instant = 0;
  /** Of a lone server: the quarantine that this client has seen it serve. */
  #servedMs = 0;

  constructor(terms: Terms, reckoning: Reckoning | undefined, horizonMsOf: (dateUs: number) => number) {
    this.#reckoning = reckoning;
    this.#horizonMsOf = horizonMsOf;
    this.#terms = terms;
  }

  get isYoung(): boolean {
    return this.incarnation?.isOld === false;
  }

  /** The date of a lone server that has jumped, as its clock counts now. Other clients would wait too little, or the server for too long. */
  dateAfterJump(nowUs: number, now: Instant): number | undefined {
    const { head } = this;
    if (head === undefined || this.#terms.servers > 1) return undefined;
    const dateUs = Math.round(nowUs - (now - this.#beganBy) * 1_000);
    if (this.isYoung) return dateUs > head.dateUs + JUMP_US_MIN ? dateUs : undefined;
    const servedUs = nowUs - this.#servedMs * 1_000;
    return this.#terms.isGuarded && !head.isUsed && servedUs < head.dateUs ? servedUs : undefined;
  }

  /** Takes the head from a reply. */
  see(text: string, { nowUs, answeredAt }: Omit<Moment, "askedAt">): void {
    const [before, head] = [this.head, parseHead(text)];
    const isAnother = head?.name !== before?.name;
    if (isAnother) this.#begin(head, answeredAt);
    [this.text, this.head] = [text, head];
    this.incarnation = this.quarantine = undefined;
    if (head === undefined) return;
    this.hasSeenUse ||= head.isUsed || head.past !== "new";
    const datedAt = answeredAt - (nowUs - head.dateUs) / 1_000;
    // A later reply doesn't move it, since the server's clock may have jumped ahead. Nor does a jump that this client has seen (C8).
    if (isAnother || head.dateUs !== before?.dateUs)
      this.#beganBy = Math.min(this.#seenAt, datedAt + this.#jumpMs(nowUs));
    const horizonMs = this.#horizonMsOf(head.dateUs);
    this.#judge(head, Math.max(this.#beganBy, datedAt) + horizonMs, answeredAt, horizonMs);
  }

  #begin(head: Head | undefined, now: Instant): void {
    [this.#seenAt, this.#mark, this.#servedMs] = [now, 0, 0];
    this.isRolledBack = this.#formerNames.includes(head?.name ?? "");
    if (this.head !== undefined)
      this.#formerNames = [this.head.name, ...this.#formerNames].slice(0, NAMES_MAX);
  }

  #jumpMs(nowUs: number): number {
    return Math.max(0, nowUs - (this.#reckoning?.nowUs() ?? nowUs)) / 1_000;
  }

  #judge(head: Head, endsAt: Instant, now: Instant, horizonMs: number): void {
    const hasServed = this.#servedMs >= (head.isUsed ? 1 : horizonMs);
    const isOld = !this.#terms.isGuarded || hasServed || head.dateUs === 0 || endsAt <= now;
    // On a quorum, a vote also needs its own time to be past the quarantine, since this reply's may have been wrong.
    const isLone = this.#terms.servers === 1;
    if (isOld && isLone) this.#servedMs = horizonMs;
    this.incarnation = { ...head, isOld: isOld && !isLone ? undefined : isOld };
    const longerMs = horizonMs > this.#terms.horizonMs ? horizonMs : undefined;
    if (!isOld && endsAt < Infinity) this.quarantine = { past: head.past, endsAt, longerMs };
  }

  /** Takes the mark from a reply of this incarnation. One connection has them in order. */
  seeMark(mark: number): void {
    this.isRolledBack ||= mark < this.#mark;
    this.#mark = mark;
  }
}
