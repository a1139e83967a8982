/**
 * The names on a server. A lock's plain key has the name that its user chose, so that other libraries contend for it.
 * Kernel: one holder and rising fences depend on this file, which keeps locks from overwriting the table.
 */

export const OWN_PREFIX = "holdfast:key:";
export const TABLE = "holdfast:key:table";
/** The fields of the table that clients read without the script. */
export const FIELDS = {
  head: "holdfast:key:head",
  mark: "holdfast:key:mark",
  horizon: "holdfast:key:horizon",
  lists: "holdfast:key:lists",
  runs: "holdfast:key:runs",
  cursor: "holdfast:key:cursor",
} as const;
/** The plain key's value while readers hold it. */
export const READERS = "readers#table";

/** Of the locks by which the commands test a server. No listing shows them. */
export const TEST_LOCK_PREFIX = "holdfast:probe:";

/** In bytes, prefix included. Every request carries the keys. */
export const KEY_BYTES_MAX = 1_024;

/** A message on this channel is the name of a key that the waiter may take. */
export function noticeChannel(waiter: string): string {
  return `holdfast:wake:${waiter}`;
}

/** `OWN_PREFIX`, and the names under which clients of 0.8.0, which may share the database, keep their data. */
const RESERVED = /^holdfast:(?:key:|(?:node|waiting)(?:$|:\{))|:(?:fence|line|shared-by)$/;

/** `isReserved` in words, for error messages. */
export const LOCK_NAME_RULE: string = `not be holdfast:node nor end in :fence, :line or :shared-by, nor be holdfast:waiting or begin with ${OWN_PREFIX}, which hold this library's own data`;

export function isReserved(nodeKey: string): boolean {
  return RESERVED.test(nodeKey);
}

/** The reserved names that can really collide. Those with a suffix always have braces. */
export function mayHoldOwnData(nodeKey: string): boolean {
  return (
    isReserved(nodeKey) &&
    ((nodeKey.includes("{") && nodeKey.includes("}")) || nodeKey.startsWith("holdfast:"))
  );
}

/** The plain key that has the schedule of a job. */
export function scheduleKey(key: string): string {
  if (!hasHashTag(key)) return `${OWN_PREFIX}period:{${key}}`;
  return `${OWN_PREFIX}period:${key.startsWith("{") && key.endsWith("}") ? OWN_PREFIX : ""}${key}`;
}

/** A hash tag is a non-empty text between the first `{` and the first `}` after it. */
export function hasHashTag(key: string): boolean {
  const open = key.indexOf("{");
  return open >= 0 && key.indexOf("}", open + 1) > open + 1;
}

// A semaphore's slots are ordinary locks, `{<key>}:permit:<number>`. Their common hash tag keeps them on one shard.

/** Distinct for all keys, including keys with braces. */
export function slotKey(key: string, slot: number): string {
  return `${tagged(key)}:permit:${slot}`;
}

/** Held by the one call that is collecting all slots. */
export function gateKey(key: string): string {
  return `${tagged(key)}:permit:all`;
}

function tagged(key: string): string {
  const isWrapped = key.startsWith("{") && key.endsWith("}");
  return hasHashTag(key) && !isWrapped ? key : `{${key}}`;
}

/** The inverse of `slotKey`. */
export function slotIn(name: string): { readonly key: string; readonly slot: number } | undefined {
  const [, begin, digits] = /^(.*):permit:(\d{1,4})$/s.exec(name) ?? [];
  if (begin === undefined) return undefined;
  const slot = Number(digits);
  const key = [begin.slice(1, -1), begin].find((each) => each !== "" && slotKey(each, slot) === name);
  return key === undefined ? undefined : { key, slot };
}

/** The semaphore that has this slot or gate, if any. */
export function semaphoreOf(name: string): string | undefined {
  return slotIn(name.replace(/:permit:all$/, ":permit:0"))?.key;
}
