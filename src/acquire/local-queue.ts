/**
 * Calls of one locker that want the same keys, in the order of their arrival: only the first in a line asks the nodes. A ticket stays in the
 * queue until its lease has ended, so that the next call neither asks in vain nor overtakes the lease; a call that gives up leaves at once.
 * A call for several keys joins several lines at the same moment, so that no two calls can wait for each other. The queue knows no nodes and
 * no leases.
 *
 * A call for several keys may be unable to get one of them yet (another call has the key, or the nodes refused it). Such a call does not
 * block its other keys: later calls overtake it (see `mayGo`). To prevent starvation, each chance that it loses to overtakers closes its
 * keys to others for a while, twice as long every time.
 */
import { assert } from "../assert.ts";
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import { Latch } from "../clock/latch.ts";
import type { SharedKeys } from "../node/lock-node.ts";
import { isShared } from "../node/readers.ts";

/** The longest time that the first lost chance closes a ticket's keys to others. */
const CLOSED_MS_MIN = 100;
/** Leases longer than this can overtake for ever. A longer closing would keep others from a free key for longer than they usually wait. */
const CLOSED_MS_MAX = 5_000;
/** A decision about overtaking looks at so many tickets at the front of a line. */
const LOOKED_AT_MAX = 32;
/** One search visits at most so many tickets; behind them the order of arrival holds. */
const FINDINGS_MAX = 1_024;

/** `first`: the call may ask the nodes. `handed`: an earlier holder handed its lock on. `late`: the deadline came, or the locker closes. */
export type Turn = "first" | "handed" | "late";

export interface Patience {
  readonly deadline: Instant;
  /** The caller's signal; the queue throws its reason. */
  readonly signal: AbortSignal | undefined;
  readonly closing: AbortSignal;
}

const NONE: readonly never[] = [];

export class LocalQueue<T extends Ticket> {
  readonly #clock: Clock;
  readonly #rows: Rows<T> = { lines: new Map(), called: new Map() };
  #waiting = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** How many tickets are in line, not called. */
  get waiting(): number {
    return this.#waiting;
  }

  /** Whether no ticket in the queue, waiting or called, wants one of these keys. */
  isIdle(nodeKeys: readonly string[]): boolean {
    return nodeKeys.every((key) => !this.#rows.called.has(key) && !this.#rows.lines.has(key));
  }

  join(ticket: T): void {
    assert(!ticket.isInQueue && !ticket.isCalled, "a ticket joined the local queue twice");
    ticket.isInQueue = true;
    if (this.isIdle(ticket.nodeKeys)) return this.#enter(ticket);
    for (const key of ticket.nodeKeys) addTo(this.#rows.lines, key, ticket);
    this.#waiting++;
    if (this.#mayGo(ticket)) this.#admit(ticket);
  }

  /** Settles when the ticket is called, is handed its lock, or runs out of patience. Rejects with the reason of the signal. */
  async turn(ticket: T, { deadline, signal, closing }: Patience): Promise<Turn> {
    if (ticket.isCalled) return "first";
    ticket.latch = new Latch(this.#clock, Math.max(0, deadline - this.#clock.now()), [signal, closing]);
    await ticket.latch.settled;
    ticket.isDecided = true;
    if (ticket.hasLock) return "handed";
    signal?.throwIfAborted();
    return ticket.isCalled && !closing.aborted ? "first" : "late";
  }

  /** How many tickets stand in line for a key of this one, and cannot share it. */
  waitingFor(ticket: T): number {
    const waiting = ticket.nodeKeys.flatMap((key) =>
      (this.#rows.lines.get(key) ?? []).filter((each) => !ticket.sharesWith(each, key)),
    );
    return new Set(waiting).size;
  }

  /** The tickets with a lock that keep this one waiting. */
  holdersBefore(ticket: T): T[] {
    return ticket.nodeKeys.flatMap((key) => this.#takers(ticket, key)).filter(({ hasLock }) => hasLock);
  }

  /** The tickets that this one has to wait for, called or ahead in a line; each once. */
  before(ticket: T): T[] {
    const before = ticket.nodeKeys.flatMap((key) => [
      ...this.#takers(ticket, key),
      ...this.#aheadOf(ticket, key),
    ]);
    return [...new Set(before)];
  }

  /** The ticket that wants exactly the same keys and may be called when this one leaves; undefined where there is none. */
  after(ticket: T): T | undefined {
    if (!ticket.isInQueue || this.#waiting === 0) return undefined;
    const next = this.#front(ticket.nodeKeys[0] ?? "").find((each) => each.wantsTheSameAs(ticket));
    return next !== undefined && this.#mayGo(next, ticket) ? next : undefined;
  }

  /** Hands a waiting ticket its lock; false where the ticket has left, was called or waits no longer. */
  hand(ticket: T): boolean {
    if (!ticket.isInQueue || ticket.isDecided || ticket.isCalled) return false;
    this.#admit(ticket);
    this.noteLocked(ticket);
    return true;
  }

  noteLocked(ticket: T): void {
    ticket.hasLock = true;
    ticket.reopen();
  }

  /** The holder of the ticket's lock shares all keys from now on: readers may come. */
  share(ticket: T): void {
    ticket.sharedKeys = ticket.nodeKeys;
    if (ticket.isInQueue && this.#waiting > 0) this.#callNext(ticket.nodeKeys);
  }

  /** The nodes said that others hold these keys of the ticket. */
  noteStuck(ticket: T, nodeKeys: readonly string[]): void {
    if (!ticket.isInQueue || ticket.hasLock) return;
    ticket.stuckOn = nodeKeys;
    if (ticket.nodeKeys.length === 1) return;
    if (ticket.wasPassed) this.#judgeChance(ticket);
    if (this.#waiting > 0) this.#callNext(ticket.nodeKeys);
  }

  /** Takes the ticket out of the queue and calls the next ones; idempotent. */
  leave(ticket: T): void {
    if (!ticket.isInQueue) return;
    ticket.isInQueue = false;
    if (!ticket.isCalled) this.#countOut();
    const rows = ticket.isCalled ? this.#rows.called : this.#rows.lines;
    for (const key of ticket.nodeKeys) removeFrom(rows, key, ticket);
    ticket.forget();
    if (this.#waiting === 0) return;
    for (const key of ticket.nodeKeys)
      for (const each of this.#front(key)) if (each.wasPassed) this.#judgeChance(each);
    this.#callNext(ticket.nodeKeys);
  }

  #front(key: string): readonly T[] {
    return this.#rows.lines.get(key)?.slice(0, LOOKED_AT_MAX) ?? NONE;
  }

  /** The other tickets that were called for the key, and do not share it with this one. */
  #takers(ticket: T, key: string): readonly T[] {
    return (this.#rows.called.get(key) ?? []).filter(
      (each) => each !== ticket && !ticket.sharesWith(each, key),
    );
  }

  #aheadOf(ticket: T, key: string): readonly T[] {
    const line: readonly T[] = this.#rows.lines.get(key) ?? NONE;
    return line.slice(0, Math.max(0, line.indexOf(ticket)));
  }

  #mayGo(ticket: T, without?: T): boolean {
    return mayGo(ticket, this.#rows, this.#clock.coarseNow(), without);
  }

  /** Calls a ticket out of its lines, and notes which earlier tickets it overtakes. */
  #admit(ticket: T): void {
    for (const key of ticket.nodeKeys) {
      for (const each of this.#aheadOf(ticket, key))
        if (!ticket.sharesWith(each, key)) each.notePassed(ticket);
      for (const each of this.#takers(ticket, key)) if (!each.hasLock) each.notePassed(ticket);
      removeFrom(this.#rows.lines, key, ticket);
    }
    this.#countOut();
    this.#enter(ticket);
    ticket.latch?.settle();
  }

  #countOut(): void {
    assert(this.#waiting > 0, "more tickets left the lines than joined them");
    this.#waiting--;
  }

  #enter(ticket: T): void {
    assert(!ticket.isCalled, "a ticket was called twice");
    ticket.isCalled = true;
    for (const key of ticket.nodeKeys) addTo(this.#rows.called, key, ticket);
  }

  /** Calls every ticket that may go now, among those that a change of these keys concerns. */
  #callNext(nodeKeys: readonly string[]): void {
    const concerned = new Set(nodeKeys);
    // The loop adds keys to the set: a ticket that is blocked on one key may be overtaken on its other keys.
    for (const key of concerned) {
      const others = this.#callFor(key);
      if (concerned.size < LOOKED_AT_MAX) for (const other of others) concerned.add(other);
    }
  }

  /** Calls at most one writer, or all readers at the front of the line. Answers with the keys of the tickets it skipped. */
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
        // All tickets behind a writer want the key that it now has, and nobody overtakes a call for a single key.
        const isLast = isCalled ? !isShared(ticket.sharedKeys, key) : ticket.nodeKeys.length === 1;
        if (isLast) return passed;
      }
      if (!haveAllGone) return passed; // Behind readers alone, more may follow.
    }
  }

  /** Where only overtakers block the ticket, the ticket has lost a chance: its keys are closed to further overtakers for a while. */
  #judgeChance(ticket: T): void {
    const nodeKeys = ticket.isCalled ? ticket.stuckOn : ticket.nodeKeys;
    const takers = nodeKeys.map((key) => this.#takers(ticket, key));
    if (ticket.isCalled && takers.some(({ length }) => length === 0)) return; // Another process has the key.
    const all = takers.flat();
    if (all.length > 0 && ticket.losesChanceTo(all))
      ticket.close(this.#clock, () => this.#callNext(ticket.nodeKeys));
  }
}

/** One call's place in the queue: the keys, the progress and the overtakers of the call. The queue decides; a ticket only remembers. */
export class Ticket {
  readonly nodeKeys: readonly string[];
  /** Those of the keys that the call shares with other readers. */
  sharedKeys: SharedKeys;
  /** False before the ticket joins the queue and after it has left. A single attempt past the queue never joins. */
  isInQueue: boolean = false;
  /** The call may ask the nodes. Stays true. */
  isCalled: boolean = false;
  /** The call has its lock: nobody overtakes the ticket. */
  hasLock: boolean = false;
  /** The wait for the turn is over. The call learns of the end in a microtask; until then the outcome must not change. */
  isDecided: boolean = false;
  /** The keys that others hold, as the nodes said. */
  stuckOn: readonly string[] = NONE;
  /** Nobody overtakes the ticket before this instant. */
  closedUntil: Instant = -Infinity;
  /** How often only overtakers blocked the ticket. */
  lostChances: number = 0;
  /** The latch on which the call sleeps until its turn. */
  latch: Latch | undefined;
  /** Overtakers that are still in the queue; true for those to whom this ticket has lost a chance. Both maps are made on demand. */
  #passedBy: Map<Ticket, boolean> | undefined;
  #hasPassed: Set<Ticket> | undefined;
  #opening: Timer | undefined;

  constructor(nodeKeys: readonly string[], sharedKeys?: SharedKeys) {
    this.nodeKeys = nodeKeys;
    this.sharedKeys = sharedKeys;
  }

  /** Whether both tickets can have the key at the same time. */
  sharesWith(other: Ticket, key: string): boolean {
    return isShared(this.sharedKeys, key) && isShared(other.sharedKeys, key);
  }

  /** Whether both tickets want exactly the same keys, each for itself. */
  wantsTheSameAs({ nodeKeys, sharedKeys }: Ticket): boolean {
    if (sharedKeys !== undefined || this.sharedKeys !== undefined) return false;
    return this.nodeKeys.length === nodeKeys.length && this.nodeKeys.every((key) => nodeKeys.includes(key));
  }

  /** Whether an overtaker of the ticket is still in the queue. */
  get wasPassed(): boolean {
    return this.#passedBy !== undefined && this.#passedBy.size > 0;
  }

  notePassed(by: Ticket): void {
    this.#passedBy ??= new Map();
    this.#passedBy.set(by, false);
    by.#hasPassed ??= new Set();
    by.#hasPassed.add(this);
  }

  /**
   * Counts a lost chance if all `takers` are overtakers of this ticket. False where one of them is not, or where an earlier lost chance was
   * counted for all of them.
   */
  losesChanceTo(takers: readonly Ticket[]): boolean {
    const passedBy = this.#passedBy;
    if (passedBy === undefined || !takers.every((taker) => passedBy.has(taker))) return false;
    if (takers.every((taker) => passedBy.get(taker))) return false;
    for (const taker of takers) passedBy.set(taker, true);
    this.lostChances++;
    return true;
  }

  /** The keys in the order to ask for them: keys of overtakers come last, since a node names only the first key that is taken. */
  keysInAskingOrder(): readonly string[] {
    const passedBy = this.#passedBy;
    if (passedBy === undefined || passedBy.size === 0) return this.nodeKeys;
    const isTaken = (key: string) => [...passedBy.keys()].some(({ nodeKeys }) => nodeKeys.includes(key));
    return [...this.nodeKeys.filter((key) => !isTaken(key)), ...this.nodeKeys.filter(isTaken)];
  }

  /** Closes the ticket to overtakers after a lost chance, twice as long each time; then calls `opened`. */
  close(clock: Clock, opened: () => void): void {
    this.reopen();
    this.closedUntil = clock.now() + Math.min(CLOSED_MS_MIN * 2 ** (this.lostChances - 1), CLOSED_MS_MAX);
    this.#opening = clock.at(this.closedUntil, () => {
      this.reopen();
      opened();
    });
  }

  reopen(): void {
    this.closedUntil = -Infinity;
    this.#opening?.cancel();
    this.#opening = undefined;
  }

  /** Removes the ticket from the memory of all other tickets, because it has left the queue. */
  forget(): void {
    this.reopen();
    if (this.#hasPassed !== undefined) for (const other of this.#hasPassed) other.#passedBy?.delete(this);
    if (this.#passedBy !== undefined)
      for (const other of this.#passedBy.keys()) other.#hasPassed?.delete(this);
  }
}

/** The rows of the queue, by key. An empty row is dropped, so that memory follows the keys in use. */
export interface Rows<T> {
  /** Tickets that wait, in the order of arrival. */
  readonly lines: Map<string, T[]>;
  /** Tickets that were called. Nearly always one; more only where one is blocked and others have overtaken it. */
  readonly called: Map<string, T[]>;
}

export function addTo<T>(rows: Map<string, T[]>, key: string, each: T): void {
  const row = rows.get(key);
  if (row === undefined) rows.set(key, [each]);
  else row.push(each);
}

/** Throws where the row does not have the element: tickets are in exactly one kind of row, and leave each row once. */
export function removeFrom<T>(rows: Map<string, T[]>, key: string, each: T): void {
  const row = rows.get(key) ?? [];
  const index = row.indexOf(each);
  assert(index >= 0, "a ticket is not in its row of the local queue");
  // The row is emptied before it is dropped: an old table of the Map may outlive it, as the list of leases in acquirer.ts says.
  if (index === row.length - 1) row.pop();
  else if (index === 0) row.shift();
  else row.splice(index, 1);
  if (row.length === 0) rows.delete(key);
}

/**
 * Whether `ticket` may be called now: a pure decision on the rows. A call for several keys that is blocked on one of them does not block its other
 * keys. Whether it is blocked depends on the tickets in front of it, and so on recursively. `without`: a ticket to ignore, as if it had left.
 */
export function mayGo<T extends Ticket>(
  ticket: T,
  { lines, called }: Rows<T>,
  now: Instant,
  without?: T,
): boolean {
  /** By ticket: the keys that other tickets block, as far as the search has come. */
  const findings = new Map<T, readonly string[]>();

  /**
   * Whether `other`, which is earlier or was called, can use the key. It cannot where it is blocked on a key that `each` does not want. A reader is in no
   * other reader's way: whoever is in the way of the first one is also in that of the second.
   */
  const isInTheWay = (each: T, other: T, key: string): boolean => {
    if (other === each || other === without || each.sharesWith(other, key)) return false;
    if (other.nodeKeys.length === 1 || other.hasLock || now < other.closedUntil) return true;
    if (findings.size >= FINDINGS_MAX) return true;
    const obstacles = other.isCalled ? other.stuckOn : obstaclesOf(other);
    return obstacles.every((obstacle) => each.nodeKeys.includes(obstacle));
  };

  /** Whether another ticket waits in front of this one and can use the key. */
  const isBehind = (each: T, key: string): boolean => {
    let place = 0;
    for (const other of lines.get(key) ?? NONE) {
      if (other === each) return false;
      if (place++ >= LOOKED_AT_MAX || isInTheWay(each, other, key)) return true;
    }
    return false;
  };

  const obstaclesOf = (each: T): readonly string[] => {
    const known = findings.get(each);
    if (known !== undefined) return known;
    findings.set(each, NONE); // Set before the recursion, so that FINDINGS_MAX bounds its depth, too.
    const isTaken = (key: string) => called.get(key)?.some((other) => isInTheWay(each, other, key)) === true;
    const found = each.nodeKeys.filter((key) => isTaken(key) || isBehind(each, key));
    findings.set(each, found);
    return found;
  };

  return obstaclesOf(ticket).length === 0;
}
