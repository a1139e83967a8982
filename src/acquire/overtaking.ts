/** A call for several keys that is blocked on one of them does not block the others: later calls overtake it. */
import type { Instant } from "../clock/clock.ts";
import { isShared } from "../node/format/readers.ts";
import type { Ticket } from "./ticket.ts";

/** How many tickets one decision looks at, for each key and in total. Beyond these limits, the order of arrival applies. */
export const LOOKAHEAD_MAX = 32;
const VISITED_MAX = 1_024;

/** Tickets by key. */
export interface Rows<T> {
  /** In the order of arrival. */
  readonly waiting: Map<string, T[]>;
  /** Those that don't share the key. Several only if one was overtaken or passed. */
  readonly active: Map<string, T[]>;
  /** Those that share it. They are apart, so that a reader never looks at the others, of which there may be any number. */
  readonly readers: Map<string, Set<T>>;
}

/** The other active tickets for the key that do not share it with this one. */
export function* conflictsOf<T extends Ticket>(
  ticket: T,
  key: string,
  { active, readers }: Rows<T>,
): Generator<T> {
  for (const other of active.get(key) ?? []) if (other !== ticket) yield other;
  if (!isShared(ticket.sharedKeys, key)) yield* readers.get(key) ?? [];
}

/** Whether `ticket` may ask the nodes now. `without` counts as having left. */
export function mayGo<T extends Ticket>(ticket: T, rows: Rows<T>, now: Instant, without?: T): boolean {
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
    for (const other of rows.waiting.get(key) ?? []) {
      if (other === each) return false;
      if (place++ >= LOOKAHEAD_MAX || isInTheWay(each, other, key)) return true;
    }
    return false;
  };

  const isTaken = (each: T, key: string): boolean => {
    for (const other of conflictsOf(each, key, rows)) if (isInTheWay(each, other, key)) return true;
    return false;
  };

  const obstaclesOf = (each: T): readonly string[] => {
    const known = visited.get(each);
    if (known !== undefined) return known;
    visited.set(each, []); // Set before the recursion, so that VISITED_MAX bounds its depth, too.
    const found = each.nodeKeys.filter((key) => isTaken(each, key) || isBehind(each, key));
    visited.set(each, found);
    return found;
  };

  return obstaclesOf(ticket).length === 0;
}
