/** A list without an order, for what comes and goes with each lock. A Set's discarded tables keep its members alive until a full garbage collection. */

export interface Listed {
  /** Its position in the list, or -1. */
  index: number;
}

/** Moves the last member into the gap. Does nothing if it isn't listed. */
export function removeFrom<Each extends Listed>(list: Each[], each: Each): void {
  const last = each.index < 0 ? undefined : list.pop();
  if (last !== undefined && last !== each) list[(last.index = each.index)] = last;
  each.index = -1;
}

/** For an array that lasts for a round trip. V8 would make a literal in its old space, and `Array.of` is slow. */
export function listOf<Each>(...items: [Each]): [Each] {
  return items;
}
