/**
 * Orders the calls of one locker by arrival: for each key, only the first asks the nodes. A ticket stays until
 * its lease has ended. A call for several keys joins all its rows at once, so calls cannot deadlock.
 */
import { assert } from "../assert.ts";
import type { Clock, Instant } from "../clock/clock.ts";
import { Latch } from "../clock/latch.ts";
import { isShared } from "../node/memory/readers.ts";
import { LOOKED_AT_MAX, mayGo, type Rows } from "./overtaking.ts";
import { addTo, removeFrom } from "./rows.ts";
import type { Ticket } from "./ticket.ts";

/** `first`: the call may ask the nodes. `handed`: an earlier holder handed its lock on. `late`: the deadline came, or the locker closes. */
export type Turn = "first" | "handed" | "late";

export interface Patience {
  readonly deadline: Instant;
  readonly signal: AbortSignal | undefined;
  readonly closing: AbortSignal;
}

export class LocalQueue<T extends Ticket> {
  readonly #clock: Clock;
  readonly #rows: Rows<T> = { waiting: new Map(), called: new Map() };
  #waiting = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get waiting(): number {
    return this.#waiting;
  }

  isIdle(nodeKeys: readonly string[]): boolean {
    return nodeKeys.every((key) => !this.#rows.called.has(key) && !this.#rows.waiting.has(key));
  }

  /** The ticket is called at once if no other is in its way. */
  join(ticket: T): void {
    assert(!ticket.isInQueue && !ticket.isCalled, "a ticket joined the local queue twice");
    ticket.isInQueue = true;
    if (this.isIdle(ticket.nodeKeys)) return this.#enter(ticket);
    for (const key of ticket.nodeKeys) addTo(this.#rows.waiting, key, ticket);
    this.#waiting++;
    if (this.#mayGo(ticket)) this.#admit(ticket);
  }

  /** Rejects with the reason of the signal. */
  async turn(ticket: T, { deadline, signal, closing }: Patience): Promise<Turn> {
    if (ticket.isCalled) return "first";
    ticket.latch = new Latch(this.#clock, Math.max(0, deadline - this.#clock.now()), [signal, closing]);
    await ticket.latch.settled;
    ticket.isDecided = true;
    if (ticket.hasLock) return "handed";
    signal?.throwIfAborted();
    return ticket.isCalled && !closing.aborted ? "first" : "late";
  }

  /** How many tickets wait for a key of this one, and cannot share it. */
  waitingFor(ticket: T): number {
    const waiting = ticket.nodeKeys.flatMap((key) =>
      (this.#rows.waiting.get(key) ?? []).filter((each) => !ticket.sharesWith(each, key)),
    );
    return new Set(waiting).size;
  }

  holdersBefore(ticket: T): T[] {
    return ticket.nodeKeys.flatMap((key) => this.#takers(ticket, key)).filter(({ hasLock }) => hasLock);
  }

  /** The tickets that this one waits for. */
  before(ticket: T): T[] {
    const before = ticket.nodeKeys.flatMap((key) =>
      this.#takers(ticket, key).concat(this.#aheadOf(ticket, key)),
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
  hand(ticket: T): boolean {
    if (!ticket.isInQueue || ticket.isDecided || ticket.isCalled) return false;
    this.#admit(ticket);
    this.noteLocked(ticket);
    return true;
  }

  noteLocked(ticket: T): void {
    ticket.hasLock = true;
    if (ticket.lostChances > 0) ticket.reopen();
  }

  /** J6: the lock was downgraded, so readers may go. */
  share(ticket: T): void {
    ticket.sharedKeys = ticket.nodeKeys;
    if (ticket.isInQueue && this.#waiting > 0) this.#callNext(ticket.nodeKeys);
  }

  /** The nodes reported these keys as held. */
  noteStuck(ticket: T, nodeKeys: readonly string[]): void {
    if (!ticket.isInQueue || ticket.hasLock) return;
    ticket.stuckOn = nodeKeys;
    if (ticket.nodeKeys.length === 1) return;
    if (ticket.wasPassed) this.#judgeChance(ticket);
    if (this.#waiting > 0) this.#callNext(ticket.nodeKeys);
  }

  /** Idempotent. */
  leave(ticket: T): void {
    if (!ticket.isInQueue) return;
    ticket.isInQueue = false;
    if (ticket.isCalled) for (const key of ticket.nodeKeys) removeFrom(this.#rows.called, key, ticket);
    else this.#unqueue(ticket);
    ticket.forget();
    if (this.#waiting === 0) return;
    for (const key of ticket.nodeKeys)
      for (const each of this.#front(key)) if (each.wasPassed) this.#judgeChance(each);
    this.#callNext(ticket.nodeKeys);
  }

  #front(key: string): readonly T[] {
    return this.#rows.waiting.get(key)?.slice(0, LOOKED_AT_MAX) ?? [];
  }

  /** The other tickets that were called for the key, and do not share it with this one. */
  #takers(ticket: T, key: string): readonly T[] {
    return (this.#rows.called.get(key) ?? []).filter(
      (each) => each !== ticket && !ticket.sharesWith(each, key),
    );
  }

  #aheadOf(ticket: T, key: string): readonly T[] {
    const row: readonly T[] = this.#rows.waiting.get(key) ?? [];
    return row.slice(0, Math.max(0, row.indexOf(ticket)));
  }

  #mayGo(ticket: T, without?: T): boolean {
    return mayGo(ticket, this.#rows, this.#clock.coarseNow(), without);
  }

  /** Calls a waiting ticket, and records whom it overtakes. */
  #admit(ticket: T): void {
    for (const key of ticket.nodeKeys) {
      for (const each of this.#aheadOf(ticket, key))
        if (!ticket.sharesWith(each, key)) each.notePassed(ticket);
      for (const each of this.#takers(ticket, key)) if (!each.hasLock) each.notePassed(ticket);
    }
    this.#unqueue(ticket);
    this.#enter(ticket);
    ticket.latch?.settle();
  }

  #enter(ticket: T): void {
    assert(!ticket.isCalled, "a ticket was called twice");
    ticket.isCalled = true;
    for (const key of ticket.nodeKeys) addTo(this.#rows.called, key, ticket);
  }

  #unqueue(ticket: T): void {
    assert(this.#waiting > 0, "more tickets left the queue than joined it");
    this.#waiting--;
    for (const key of ticket.nodeKeys) removeFrom(this.#rows.waiting, key, ticket);
  }

  #callNext(nodeKeys: readonly string[]): void {
    const concerned = new Set(nodeKeys);
    // The loop adds keys to the set: a ticket that is blocked on one key may be overtaken on its other keys.
    for (const key of concerned) {
      const others = this.#callFor(key);
      if (concerned.size < LOOKED_AT_MAX) for (const other of others) concerned.add(other);
    }
  }

  /** Calls one writer, or all readers at the front. Returns the keys of the skipped tickets. */
  #callFor(key: string): readonly string[] {
    const passed: string[] = [];
    for (;;) {
      const front = this.#front(key);
      let haveAllGone = front.length > 0;
      for (const ticket of front) {
        const isCalled = this.#mayGo(ticket);
        haveAllGone &&= isCalled;
        if (isCalled) this.#admit(ticket);
        else passed.push(...ticket.nodeKeys);
        // A called writer blocks the rest of the row, and so does a waiting call for one key.
        const isLast = isCalled ? !isShared(ticket.sharedKeys, key) : ticket.nodeKeys.length === 1;
        if (isLast) return passed;
      }
      if (!haveAllGone) return passed;
    }
  }

  /** Prevents starvation: a ticket that only its overtakers block is closed to further ones. */
  #judgeChance(ticket: T): void {
    const nodeKeys = ticket.isCalled ? ticket.stuckOn : ticket.nodeKeys;
    const takers = nodeKeys.map((key) => this.#takers(ticket, key));
    if (ticket.isCalled && takers.some(({ length }) => length === 0)) return; // Another process has the key.
    const all = takers.flat();
    if (all.length > 0 && ticket.losesChanceTo(all))
      ticket.close(this.#clock, () => this.#callNext(ticket.nodeKeys));
  }
}
