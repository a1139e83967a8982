/** A call for several keys that is blocked on one of them does not block the others: later calls overtake it. */
import type { Instant } from "../clock/clock.ts";
import type { Ticket } from "./ticket.ts";

/** How many tickets one decision looks at, for each key and in total. Beyond these limits, the order of arrival applies. */
export const LOOKAHEAD_MAX = 32;
const VISITED_MAX = 1_024;

/** Tickets by key. */
export interface Rows<T> {
  /** In the order of arrival. */
  readonly waiting: Map<string, T[]>;
  /** Several only if they are readers, or one was overtaken. */
  readonly active: Map<string, T[]>;
}

/** Whether `ticket` may ask the nodes now. `without` counts as having left. */
export function mayGo<T extends Ticket>(
  ticket: T,
  { waiting, active }: Rows<T>,
  now: Instant,
  without?: T,
): boolean {
  /** The blocked keys of each ticket visited so far. */
  const visited = new Map<T, readonly string[]>();

  /** `other` is ahead in the queue, or active. It gives way if it is blocked on a key that `each` does not want. */
  const isInTheWay = (each: T, other: T, key: string): boolean => {
    if (other === each || other === without || other.isPassable || each.sharesWith(other, key)) return false;
    if (other.nodeKeys.length === 1 || other.hasLock || now < other.protectedUntil) return true;
    if (visited.size >= VISITED_MAX) return true;
    const obstacles = other.isActive ? other.blockedOn : obstaclesOf(other);
    return obstacles.every((obstacle) => each.nodeKeys.includes(obstacle));
  };

  const isBehind = (each: T, key: string): boolean => {
    let place = 0;
    for (const other of waiting.get(key) ?? []) {
      if (other === each) return false;
      if (place++ >= LOOKAHEAD_MAX || isInTheWay(each, other, key)) return true;
    }
    return false;
  };

  const obstaclesOf = (each: T): readonly string[] => {
    const known = visited.get(each);
    if (known !== undefined) return known;
    visited.set(each, []); // Set before the recursion, so that FINDINGS_MAX bounds its depth, too.
    const isTaken = (key: string) => active.get(key)?.some((other) => isInTheWay(each, other, key)) === true;
    const found = each.nodeKeys.filter((key) => isTaken(key) || isBehind(each, key));
    visited.set(each, found);
    return found;
  };

  return obstaclesOf(ticket).length === 0;
}
