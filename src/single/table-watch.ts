/**
 * What one client knows of a server's table: its incarnation, and whether that is still young (C3).
 * Kernel: one holder depends on this file.
 */
import type { Clock, Paced } from "../clock/clock.ts";
import type { Reckoning } from "../clock/reckoning.ts";
import type { Succession } from "../mandate/mandate.ts";
import type { Incarnation, Terms } from "../rules.ts";
import { digestOf, type Head, parseHead } from "../table/calls.ts";
import type { Quarantine } from "./standing.ts";

/** A smaller difference may be the delay of a reply. */
const JUMP_US_MIN = 500_000;
/** Of the names in a head, which every call carries. Clients with more names for one server would evict each other's dates. */
const DATES_MAX = 64;
/** More would be kept for nothing: a table returns through SWAPDB, and so soon. */
const NAMES_MAX = 8;

type Clocks = Pick<Clock & Paced, "now" | "coarseNow" | "steadyNow">;

const FIRST = { epoch: 0, handOverMs: 0, contestMs: 0 };

export class TableWatch {
  /** As the server has it. */
  text = "";
  stored: Head | undefined;
  /** With the date that counts for this client. */
  head: Head | undefined;
  /** Set before a reading is seen. */
  succession: Succession | undefined;
  /** A remote server's. Another client may need a date for it, even if this one doesn't. */
  address: string | undefined;
  /** As votes count. */
  incarnation: Incarnation | undefined;
  /** Undefined once it has ended, and without a date. */
  quarantine: Quarantine | undefined;
  /** Set if a lone server has jumped: its date as its clock counts now. Other clients would wait too little, or the server for too long. */
  movedDateUs: number | undefined;
  /** Whether this client has seen the server grant locks, in any incarnation. */
  hasSeenUse = false;
  /** The mark has fallen, or an earlier incarnation is back, so an older table has replaced a newer one under this name (C12). */
  isRolledBack = false;
  readonly #terms: Terms;
  readonly #reckoning: Reckoning | undefined;
  readonly #clock: Clocks;
  readonly #horizonMsOf: (dateUs: number) => number;
  #mark = 0;
  /** The last incarnations that this client has seen replaced. */
  #formerNames: readonly string[] = [];
  /** When this client first saw the incarnation, and when it began at the latest. By the monotonic clock, which shares no step with the server. */
  #seenAt = 0;
  #beganBy = 0;
  /** Of a lone server: the quarantine that this client has seen it serve. */
  #servedMs = 0;
  /** Of the succession that those times are for. */
  #key: string | undefined;

  constructor(
    terms: Terms,
    reckoning: Reckoning | undefined,
    clock: Clocks,
    horizonMsOf: (dateUs: number) => number,
  ) {
    this.#clock = clock;
    this.#reckoning = reckoning;
    this.#horizonMsOf = horizonMsOf;
    this.#terms = terms;
  }

  get isYoung(): boolean {
    return this.incarnation?.isOld === false;
  }

  /** Takes the head from a reply. */
  see(text: string, nowUs: number): void {
    const [before, stored, at] = [this.head, parseHead(text), this.#clock.steadyNow()];
    const head = stored && { ...stored, dateUs: this.#dateIn(stored) };
    const isAnother = this.#noteName(head, at);
    [this.text, this.stored, this.head] = [text, stored, head];
    this.incarnation = this.quarantine = this.movedDateUs = undefined;
    if (head === undefined) return;
    this.hasSeenUse ||= head.isUsed || head.past !== "new";
    const ageMs = (nowUs - head.dateUs) / 1_000;
    // A later reply doesn't move it, since the server's clock may have jumped ahead. Nor does a jump that this client has seen (C8).
    if (isAnother || head.dateUs !== before?.dateUs)
      this.#beganBy = Math.min(this.#seenAt, at - ageMs + this.#jumpMs(nowUs, at));
    this.#judge(head, Math.min(at - this.#beganBy, ageMs));
    this.movedDateUs = this.#moved(head, nowUs, at);
  }

  /** Returns whether the wait begins anew: for another incarnation, or for this one as a successor. */
  #noteName(head: Head | undefined, at: number): boolean {
    const key = this.succession?.hasPredecessor === true ? this.succession.key : undefined;
    if (head?.name !== this.head?.name) this.#begin(head);
    else if (key === this.#key) return false;
    [this.#seenAt, this.#servedMs, this.#key] = [at, 0, key];
    return true;
  }

  /** Once the quarantine is served, the date only has to let it end. */
  #moved({ dateUs, isUsed }: Head, nowUs: number, at: number): number | undefined {
    if (this.#terms.servers > 1 || !this.#terms.isGuarded || isUsed) return undefined;
    const movedUs = Math.round(nowUs - 1_000 * (this.isYoung ? at - this.#beganBy : this.#servedMs));
    // This client's clock may be slow.
    const leastUs = dateUs + JUMP_US_MIN + this.#terms.driftFactor * (nowUs - dateUs);
    return (this.isYoung ? movedUs > leastUs : movedUs < dateUs) ? movedUs : undefined;
  }

  /** The head to store, so that this client finds that date. `init` dates all names. */
  dated(dateUs: number): Head | undefined {
    const [{ stored }, own] = [this, this.succession?.key ?? this.address];
    if (stored === undefined) return undefined;
    const names = Object.entries(stored.names).map(([key, us]) => [key, dateUs === 0 ? 0 : us] as const);
    if (own === undefined) return { ...stored, dateUs, names: Object.fromEntries(names) };
    const all = [...names, [digestOf(own), dateUs] as const].slice(-DATES_MAX);
    const earliestUs = this.succession?.key === undefined ? dateUs : Math.min(stored.dateUs, dateUs);
    return { ...stored, dateUs: earliestUs, names: Object.fromEntries(all) };
  }

  /** Another client may have dated it by another name, before this one led to it (M2). */
  #dateIn({ dateUs, isUsed, names }: Head): number {
    const { key, needsOwnDate, hasPredecessor } = this.succession ?? {};
    if (key === undefined) return dateUs;
    const needsOwn = needsOwnDate === true || (dateUs > 0 && (hasPredecessor === true || !isUsed));
    return names[digestOf(key)] ?? (needsOwn ? Infinity : dateUs);
  }

  #begin(head: Head | undefined): void {
    this.#mark = 0;
    const isFromBefore =
      head !== undefined && Math.max(head.beganUs, head.dateUs) < Number(this.succession?.elsewhereUs);
    this.isRolledBack = isFromBefore || this.#formerNames.includes(head?.name ?? "");
    if (this.head !== undefined)
      this.#formerNames = [this.head.name, ...this.#formerNames].slice(0, NAMES_MAX);
  }

  #jumpMs(nowUs: number, at: number): number {
    return Math.max(0, nowUs - (this.#reckoning?.at(at)?.nowUs ?? nowUs)) / 1_000;
  }

  #judge(head: Head, ageMs: number): void {
    const { epoch, handOverMs, contestMs } = (head.dateUs > 0 && this.succession) || FIRST;
    const horizonMs = this.#horizonMsOf(head.dateUs) + handOverMs;
    const isOld = this.#hasWaited(head, ageMs, horizonMs);
    // On a quorum, a vote also needs its own time to be past the quarantine, since this reply's may have been wrong.
    const isLone = this.#terms.servers === 1;
    if (isOld && isLone) this.#servedMs = horizonMs;
    this.incarnation = {
      ...head,
      // No stamp from before vouches for the time in which the name led elsewhere.
      name: epoch > 0 ? `${head.name} ${epoch}` : head.name,
      dateUs: head.dateUs + 1_000 * handOverMs,
      isOld: isOld && !isLone ? undefined : isOld,
      contestedUntil: contestMs > 0 && !isOld ? this.#clock.now() + contestMs - ageMs : undefined,
    };
    if (!isOld) this.#noteQuarantine(head, epoch, horizonMs - handOverMs, horizonMs - ageMs);
  }

  #hasWaited({ isUsed, dateUs }: Head, ageMs: number, horizonMs: number): boolean {
    const hasServed = this.#servedMs >= (isUsed ? 1 : horizonMs);
    return !this.#terms.isGuarded || hasServed || dateUs === 0 || ageMs >= horizonMs;
  }

  #noteQuarantine(head: Head, epoch: number, horizonMs: number, leftMs: number): void {
    const longerMs = horizonMs > this.#terms.horizonMs ? horizonMs : undefined;
    const endsAt = this.#clock.coarseNow() + leftMs;
    if (leftMs < Infinity) this.quarantine = { cause: this.#causeOf(head, epoch), endsAt, longerMs };
  }

  #causeOf({ past }: Head, epoch: number): Quarantine["cause"] {
    if (epoch > 0) return past === "eviction" ? past : "failover";
    return this.isNameNew ? "new-name" : past;
  }

  /** If it is young, then only under this client's name. */
  get isNameNew(): boolean {
    const { succession, stored } = this;
    return (
      succession?.needsOwnDate === true &&
      succession.epoch === 0 &&
      (stored?.isUsed === true || stored?.dateUs === 0)
    );
  }

  /** Call before it watches another table, so that a return to this one is no rollback. */
  forgetNames(): void {
    this.#formerNames = [];
  }

  /** Takes the mark from a reply of this incarnation. One connection has them in order. */
  seeMark(mark: number): void {
    this.isRolledBack ||= mark < this.#mark;
    this.#mark = mark;
  }
}
