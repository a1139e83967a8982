/**
 * Orders the calls of one locker by arrival: for each key, only the first asks the nodes. A ticket stays until
 * its lease has ended: first it waits, then it is active. A call for several keys queues for all of them at once, so calls cannot deadlock.
 */
import { assert } from "../support/assert.ts";
import type { Clock, Instant } from "../clock/clock.ts";
import { latchUntil } from "../clock/latch.ts";
import { isShared } from "../node/format/readers.ts";
import { conflictsOf, LOOKAHEAD_MAX, mayGo, type Rows } from "./overtaking.ts";
import { addTo, removeFrom } from "./rows.ts";
import type { Ticket } from "./ticket.ts";

/** `first`: the call may ask the nodes. `handed`: an earlier holder handed its lock on. `late`: the deadline came, or the locker closes. */
export type Turn = "first" | "handed" | "late";

/** How long a call waits behind one holder before it asks the nodes (X4). With less, ordinary local contention would open a connection for notices. */
export const PASS_HOLDER_MS = 250;

export interface WaitLimits {
  readonly deadline: () => Instant;
  readonly signal: AbortSignal | undefined;
  readonly closing: AbortSignal;
}

export class LocalQueue<T extends Ticket> {
  readonly #clock: Clock;
  readonly #rows: Rows<T> = { waiting: new Map(), active: new Map(), readers: new Map() };
  #waiting = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get waiting(): number {
    return this.#waiting;
  }

  isInUse(key: string): boolean {
    const { active, readers, waiting } = this.#rows;
    return (
      active.has(key) || (this.#waiting > 0 && waiting.has(key)) || (readers.size > 0 && readers.has(key))
    );
  }

  /** Makes the ticket active if no other call of this locker uses its keys. */
  joinIfIdle(ticket: T): boolean {
    const { nodeKeys, sharedKeys } = ticket;
    for (const key of nodeKeys) if (this.isInUse(key)) return false;
    ticket.isInQueue = ticket.isActive = true;
    ticket.isAlone = sharedKeys === undefined;
    if (ticket.isAlone) for (const key of nodeKeys) this.#rows.active.set(key, [ticket]);
    else this.#list(ticket);
    return true;
  }

  /** The ticket becomes active at once if no other blocks it. */
  join(ticket: T): void {
    assert(!ticket.isInQueue && !ticket.isActive, "a ticket joined the local queue twice");
    if (this.joinIfIdle(ticket)) return;
    ticket.isInQueue = true;
    for (const key of ticket.nodeKeys) {
      const first = this.#rows.active.get(key)?.[0];
      if (first !== undefined) first.isAlone = false;
      addTo(this.#rows.waiting, key, ticket);
    }
    this.#waiting++;
    if (this.#mayGo(ticket)) this.#endWait(ticket);
  }

  /** Rejects with the reason of the signal. */
  async turn(ticket: T, { deadline, signal, closing }: WaitLimits): Promise<Turn> {
    if (ticket.isActive) return "first";
    ticket.latch = latchUntil(this.#clock, deadline, [signal, closing]);
    if (ticket.nodeKeys.some((key) => this.#rows.waiting.get(key)?.[0] === ticket)) {
      const ms = Math.min(PASS_HOLDER_MS, (deadline() - this.#clock.coarseNow()) / 2);
      for (const holder of this.holdersBefore(ticket)) this.#passAfter(ms, holder);
    }
    await ticket.latch.settled;
    ticket.hasStoppedWaiting = true;
    if (ticket.hasLock) return "handed";
    signal?.throwIfAborted();
    return ticket.isActive && !closing.aborted ? "first" : "late";
  }

  /** How many tickets wait for a key of this one, and cannot share it. */
  waitingFor(ticket: T): number {
    const waiting = ticket.nodeKeys.flatMap((key) =>
      (this.#rows.waiting.get(key) ?? []).filter((each) => !ticket.sharesWith(each, key)),
    );
    return new Set(waiting).size;
  }

  holdersBefore(ticket: T): T[] {
    return ticket.nodeKeys
      .flatMap((key) => this.#activeConflicts(ticket, key))
      .filter(({ hasLock }) => hasLock);
  }

  /** The tickets that this one waits for. */
  before(ticket: T): T[] {
    const before = ticket.nodeKeys.flatMap((key) =>
      this.#activeConflicts(ticket, key).concat(this.#aheadOf(ticket, key)),
    );
    return [...new Set(before)];
  }

  /** The ticket with the same keys that may go when this one leaves. */
  after(ticket: T): T | undefined {
    if (!ticket.isInQueue || this.#waiting === 0) return undefined;
    const next = this.#front(ticket.nodeKeys[0] ?? "").find((each) => each.wantsTheSameAs(ticket));
    return next !== undefined && this.#mayGo(next, ticket) ? next : undefined;
  }

  /** Marks a waiting ticket as locked; false if it no longer waits. */
  handLockTo(ticket: T): boolean {
    if (!ticket.isInQueue || ticket.hasStoppedWaiting || ticket.isActive) return false;
    this.#endWait(ticket);
    this.noteLocked(ticket);
    return true;
  }

  noteLocked(ticket: T): void {
    ticket.hasLock = true;
    if (ticket.timesStarved > 0) ticket.allowOvertaking();
    if (this.#waiting > 0 && ticket.nodeKeys.some((key) => this.#rows.waiting.has(key)))
      this.#passAfter(PASS_HOLDER_MS, ticket);
  }

  /** The next call no longer waits for this active ticket. */
  letPass(ticket: T): void {
    ticket.isPassable = true;
    // To the end of its rows, so that a writer finds the first reader that is still in its way at once.
    this.#relist(ticket, () => {});
    if (ticket.isInQueue && this.#waiting > 0) this.#activateNext(ticket.nodeKeys);
  }

  /** The lock was downgraded, so readers may go (J6). */
  share(ticket: T): void {
    this.#relist(ticket, () => (ticket.sharedKeys = ticket.nodeKeys));
    if (ticket.isInQueue && this.#waiting > 0) this.#activateNext(ticket.nodeKeys);
  }

  /** The nodes reported these keys as held. */
  noteBlocked(ticket: T, nodeKeys: readonly string[]): void {
    if (!ticket.isInQueue || ticket.hasLock) return;
    ticket.blockedOn = nodeKeys;
    if (ticket.nodeKeys.length === 1) return;
    if (ticket.wasOvertaken) this.#stopOvertakingIfStarved(ticket);
    if (this.#waiting > 0) this.#activateNext(ticket.nodeKeys);
  }

  /** Idempotent. */
  leave(ticket: T): void {
    if (!ticket.isInQueue) return;
    ticket.isInQueue = false;
    if (ticket.isAlone) {
      for (const key of ticket.nodeKeys) removeFrom(this.#rows.active, key, ticket);
      return;
    }
    if (ticket.isActive) this.#unlist(ticket);
    else this.#unqueue(ticket);
    ticket.unlink();
    if (this.#waiting === 0) return;
    for (const key of ticket.nodeKeys)
      for (const each of this.#front(key)) if (each.wasOvertaken) this.#stopOvertakingIfStarved(each);
    this.#activateNext(ticket.nodeKeys);
  }

  #passAfter(ms: number, holder: T): void {
    const at = this.#clock.coarseNow() + ms;
    if (!holder.isInQueue || at >= (holder.passing?.at ?? Infinity)) return;
    holder.passing?.timer.cancel();
    holder.passing = { at, timer: this.#clock.at(at, () => this.letPass(holder)) };
  }

  #front(key: string): readonly T[] {
    return this.#rows.waiting.get(key)?.slice(0, LOOKAHEAD_MAX) ?? [];
  }

  #activeConflicts(ticket: T, key: string): readonly T[] {
    return [...conflictsOf(ticket, key, this.#rows)];
  }

  #aheadOf(ticket: T, key: string): readonly T[] {
    const row: readonly T[] = this.#rows.waiting.get(key) ?? [];
    return row.slice(0, Math.max(0, row.indexOf(ticket)));
  }

  #mayGo(ticket: T, without?: T): boolean {
    return mayGo(ticket, this.#rows, this.#clock.coarseNow(), without);
  }

  /** Activates a waiting ticket, and records whom it overtakes. */
  #endWait(ticket: T): void {
    for (const key of ticket.nodeKeys) {
      for (const each of this.#aheadOf(ticket, key))
        if (!ticket.sharesWith(each, key)) each.noteOvertakenBy(ticket);
      for (const each of this.#activeConflicts(ticket, key)) if (!each.hasLock) each.noteOvertakenBy(ticket);
    }
    this.#unqueue(ticket);
    assert(!ticket.isActive, "a ticket was activated twice");
    ticket.isActive = true;
    this.#list(ticket);
    ticket.latch?.settle();
  }

  #list(ticket: T): void {
    const { active, readers } = this.#rows;
    for (const key of ticket.nodeKeys) {
      if (isShared(ticket.sharedKeys, key)) readers.set(key, (readers.get(key) ?? new Set<T>()).add(ticket));
      else addTo(active, key, ticket);
    }
  }

  #unlist(ticket: T): void {
    const { active, readers } = this.#rows;
    for (const key of ticket.nodeKeys) {
      if (!isShared(ticket.sharedKeys, key)) removeFrom(active, key, ticket);
      else if (readers.get(key)?.delete(ticket) === true && readers.get(key)?.size === 0) readers.delete(key);
    }
  }

  #relist(ticket: T, change: () => unknown): void {
    const isListed = ticket.isInQueue && ticket.isActive;
    ticket.isAlone = false;
    if (isListed) this.#unlist(ticket);
    change();
    if (isListed) this.#list(ticket);
  }

  #unqueue(ticket: T): void {
    assert(this.#waiting > 0, "more tickets left the queue than joined it");
    this.#waiting--;
    for (const key of ticket.nodeKeys) removeFrom(this.#rows.waiting, key, ticket);
  }

  #activateNext(nodeKeys: readonly string[]): void {
    const concerned = new Set(nodeKeys);
    // The loop adds keys to the set: a ticket that is blocked on one key may be overtaken on its other keys.
    for (const key of concerned) {
      const others = this.#activateFront(key);
      if (concerned.size < LOOKAHEAD_MAX) for (const other of others) concerned.add(other);
    }
  }

  /** Activates one writer, or all readers at the front. Returns the keys of the skipped tickets. */
  #activateFront(key: string): readonly string[] {
    const skipped: string[] = [];
    for (;;) {
      const front = this.#front(key);
      let areAllActivated = front.length > 0;
      for (const ticket of front) {
        const isActivated = this.#mayGo(ticket);
        areAllActivated &&= isActivated;
        if (isActivated) this.#endWait(ticket);
        else skipped.push(...ticket.nodeKeys);
        // An active writer blocks all tickets behind it, and so does a waiting call for one key.
        const isLast = isActivated ? !isShared(ticket.sharedKeys, key) : ticket.nodeKeys.length === 1;
        if (isLast) return skipped;
      }
      if (!areAllActivated) return skipped;
    }
  }

  /** A ticket that only its overtakers block is starved. No further call may overtake it for a while. */
  #stopOvertakingIfStarved(ticket: T): void {
    const nodeKeys = ticket.isActive ? ticket.blockedOn : ticket.nodeKeys;
    const blockers = nodeKeys.map((key) => this.#activeConflicts(ticket, key));
    if (ticket.isActive && blockers.some(({ length }) => length === 0)) return; // Another process has the key.
    const all = blockers.flat();
    if (all.length > 0 && ticket.noteStarvedBy(all))
      ticket.stopOvertaking(this.#clock, () => this.#activateNext(ticket.nodeKeys));
  }
}
