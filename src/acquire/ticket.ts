/** One call's place in the local queue: its keys, its progress and its overtakers. */
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import type { Latch } from "../clock/latch.ts";
import type { SharedKeys } from "../node/lock-node.ts";
import { isShared } from "../node/format/readers.ts";

/** How long a ticket cannot be overtaken after overtakers have first starved it. The time doubles whenever that happens again. */
const PROTECTED_MS_MIN = 100;
/** A longer protection would keep free keys unused beyond a usual `waitMs`. Leases that outlast it can starve a ticket indefinitely. */
const PROTECTED_MS_MAX = 5_000;
const NONE: readonly never[] = [];

export class Ticket {
  readonly nodeKeys: readonly string[];
  sharedKeys: SharedKeys;
  isInQueue = false;
  /** It is the ticket's turn: its call may ask the nodes. Stays true. */
  isActive = false;
  hasLock = false;
  /** It found its keys unused, shares none, and no call has queued for one since. It is then only an entry for each key. */
  isAlone = false;
  /** What it knows of the nodes may be outdated, so the next call asks them itself (X4). Stays true. */
  isPassable = false;
  /** Makes a holder passable. */
  passing: { readonly at: Instant; readonly timer: Timer } | undefined;
  /** The wait for the turn has ended, so no lock may be handed to it any more. */
  hasStoppedWaiting = false;
  /** The keys that the nodes reported as held. */
  blockedOn: readonly string[] = NONE;
  /** The ticket cannot be overtaken before this instant. */
  protectedUntil: Instant = -Infinity;
  /** How often only overtakers blocked the ticket. */
  timesStarved = 0;
  latch: Latch | undefined;
  /** Overtakers still in the queue; true for those that `timesStarved` has counted. */
  #overtakers: Map<Ticket, boolean> | undefined;
  #overtaken: Set<Ticket> | undefined;
  #protectionTimer: Timer | undefined;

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

  get wasOvertaken(): boolean {
    return this.#overtakers !== undefined && this.#overtakers.size > 0;
  }

  noteOvertakenBy(by: Ticket): void {
    this.#overtakers ??= new Map();
    this.#overtakers.set(by, false);
    by.#overtaken ??= new Set();
    by.#overtaken.add(this);
  }

  /** True, and counted, if all blockers have overtaken this ticket, and at least one was not counted before. */
  noteStarvedBy(blockers: readonly Ticket[]): boolean {
    const overtakers = this.#overtakers;
    if (overtakers === undefined || !blockers.every((blocker) => overtakers.has(blocker))) return false;
    if (blockers.every((blocker) => overtakers.get(blocker))) return false;
    for (const blocker of blockers) overtakers.set(blocker, true);
    this.timesStarved++;
    return true;
  }

  /**
   * A node reports only the first held key, and queues the call there. So the keys that it waits for come first, and it stays behind a long
   * holder instead of joining the queue of a busy key. Overtakers' keys come last.
   */
  keysInAskingOrder(): readonly string[] {
    if (this.blockedOn.length === 0 && !this.wasOvertaken) return this.nodeKeys;
    const taken = new Set([...(this.#overtakers?.keys() ?? [])].flatMap(({ nodeKeys }) => nodeKeys));
    const rankOf = (key: string) => (taken.has(key) ? 2 : this.blockedOn.includes(key) ? 0 : 1);
    return this.nodeKeys.toSorted((a, b) => rankOf(a) - rankOf(b));
  }

  stopOvertaking(clock: Clock, onAllowed: () => void): void {
    this.allowOvertaking();
    this.protectedUntil =
      clock.now() + Math.min(PROTECTED_MS_MIN * 2 ** (this.timesStarved - 1), PROTECTED_MS_MAX);
    this.#protectionTimer = clock.at(this.protectedUntil, () => {
      this.allowOvertaking();
      onAllowed();
    });
  }

  allowOvertaking(): void {
    this.protectedUntil = -Infinity;
    this.#protectionTimer?.cancel();
    this.#protectionTimer = undefined;
  }

  /** For a ticket that has left the queue: other tickets drop their references to it. */
  unlink(): void {
    this.passing?.timer.cancel();
    this.allowOvertaking();
    if (this.#overtaken !== undefined) for (const other of this.#overtaken) other.#overtakers?.delete(this);
    if (this.#overtakers !== undefined)
      for (const other of this.#overtakers.keys()) other.#overtaken?.delete(this);
  }
}
