/** Lists by key. An empty list is dropped, so memory follows the keys in use. */
import { assert } from "../support/assert.ts";

export function addTo<T>(rows: Map<string, T[]>, key: string, each: T): void {
  const row = rows.get(key);
  if (row === undefined) rows.set(key, [each]);
  else row.push(each);
}

export function removeFrom<T>(rows: Map<string, T[]>, key: string, each: T): void {
  const row = rows.get(key) ?? [];
  const index = row.indexOf(each);
  assert(index >= 0, "a ticket is not in its row of the local queue");
  // Empty the row before dropping it: a discarded table of the Map may keep it alive.
  if (index === row.length - 1) row.pop();
  else if (index === 0) row.shift();
  else row.splice(index, 1);
  if (row.length === 0) rows.delete(key);
}
