/** What a server says of one key. */
import type { Readings } from "../../../src/recipes/lock-view.ts";
import { FIRST_KEEPER } from "../../../src/table/calls.ts";
import { holderOf } from "../../../src/table/holder.ts";
import type { Entry } from "../../../src/table/snapshot.ts";

type Reading = NonNullable<Readings[number]>;

export function entryOf(owner: string, more: Partial<Entry> = {}): Entry {
  const times = { born: 0, firstUs: 0, endsUs: 0, reliedUs: 0, bound: 0, fence: 0 };
  return { holder: holderOf(owner, "x.1"), keeper: FIRST_KEEPER, isShared: false, ...times, ...more };
}

export function readingOf(more: Partial<Reading>): Reading {
  const free = { holder: undefined, remainingMs: 0, entries: [], expired: undefined, waiters: [] };
  return { nowUs: 0, mark: 0, listeners: undefined, ...free, ...more };
}
