/** One call's place in the local queue: its keys, its progress and its overtakers. */
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import type { Latch } from "../clock/latch.ts";
import type { SharedKeys } from "../node/lock-node.ts";
import { isShared } from "../node/memory/readers.ts";

/** How long the first lost chance closes a ticket to overtakers. It doubles with each further one. */
const CLOSED_MS_MIN = 100;
/** Longer would block free keys beyond a usual wait; leases that last longer can overtake indefinitely. */
const CLOSED_MS_MAX = 5_000;
const NONE: readonly never[] = [];

export class Ticket {
  readonly nodeKeys: readonly string[];
  sharedKeys: SharedKeys;
  isInQueue = false;
  /** The call may ask the nodes. Stays true. */
  isCalled = false;
  hasLock = false;
  /** The wait for the turn has ended, so no lock may be handed to it any more. */
  isDecided = false;
  /** The keys that the nodes reported as held. */
  stuckOn: readonly string[] = NONE;
  /** The ticket cannot be overtaken before this instant. */
  closedUntil: Instant = -Infinity;
  /** How often only overtakers blocked the ticket. */
  lostChances = 0;
  latch: Latch | undefined;
  /** Overtakers still in the queue; true for those that have cost this ticket a chance. */
  #passedBy: Map<Ticket, boolean> | undefined;
  #hasPassed: Set<Ticket> | undefined;
  #opening: Timer | undefined;

  constructor(nodeKeys: readonly string[], sharedKeys?: SharedKeys) {
    this.nodeKeys = nodeKeys;
    this.sharedKeys = sharedKeys;
  }

  sharesWith(other: Ticket, key: string): boolean {
    return isShared(this.sharedKeys, key) && isShared(other.sharedKeys, key);
  }

  /** The same keys, all exclusive. */
  wantsTheSameAs({ nodeKeys, sharedKeys }: Ticket): boolean {
    if (sharedKeys !== undefined || this.sharedKeys !== undefined) return false;
    return this.nodeKeys.length === nodeKeys.length && this.nodeKeys.every((key) => nodeKeys.includes(key));
  }

  get wasPassed(): boolean {
    return this.#passedBy !== undefined && this.#passedBy.size > 0;
  }

  notePassed(by: Ticket): void {
    this.#passedBy ??= new Map();
    this.#passedBy.set(by, false);
    by.#hasPassed ??= new Set();
    by.#hasPassed.add(this);
  }

  /** Counts a lost chance if all `takers` are overtakers, and at least one was not counted before. */
  losesChanceTo(takers: readonly Ticket[]): boolean {
    const passedBy = this.#passedBy;
    if (passedBy === undefined || !takers.every((taker) => passedBy.has(taker))) return false;
    if (takers.every((taker) => passedBy.get(taker))) return false;
    for (const taker of takers) passedBy.set(taker, true);
    this.lostChances++;
    return true;
  }

  /** Overtakers' keys come last, because a node reports only the first held key. */
  keysInAskingOrder(): readonly string[] {
    const passedBy = this.#passedBy;
    if (passedBy === undefined || passedBy.size === 0) return this.nodeKeys;
    const isTaken = (key: string) => [...passedBy.keys()].some(({ nodeKeys }) => nodeKeys.includes(key));
    return [...this.nodeKeys.filter((key) => !isTaken(key)), ...this.nodeKeys.filter(isTaken)];
  }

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

  /** Unlinks a ticket that has left the queue. */
  forget(): void {
    this.reopen();
    if (this.#hasPassed !== undefined) for (const other of this.#hasPassed) other.#passedBy?.delete(this);
    if (this.#passedBy !== undefined)
      for (const other of this.#passedBy.keys()) other.#hasPassed?.delete(this);
  }
}
