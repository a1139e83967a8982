/**
 * The keys on a server. A lock has the name its user chose, so that other Redlock clients contend for the same key; the names of all other keys
 * are reserved. The fence, queue and readers of a lock share its hash tag, and so its cluster slot.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file, by which all clients use the same keys (spec/audit.md).
 */

export const MARKER_KEY = "holdfast:node";

/** Exists while any key may have a waiter, so that most releases skip the queue. */
export const WAITING_KEY = "holdfast:waiting";

/** After the name of a marker, it names the list of that node's records (N11). */
export const LIST_SUFFIX = ":{records}";

/** After the name of the marker of a server's first hash slot, it names the list of that server's crowded slots (N11). */
export const CROWDED_SUFFIX = ":{crowded}";

/** A hash slot's marker counts only with this key beside it (D5). A server's own marker has none. */
export function sealsOf(marker: string): string[] {
  return marker === MARKER_KEY ? [] : [`${marker}:{seal}`];
}

/** The same for the copy of the seal's version, which shows on any server that the seal has been away (D5). */
export function versionsOf(marker: string): string[] {
  return marker === MARKER_KEY ? [] : [`${marker}:{version}`];
}

/** The same for the slot's ledger, which shows whether a move has taken a lock (D5). */
export function ledgersOf(marker: string): string[] {
  return marker === MARKER_KEY ? [] : [`${marker}:{ledger}`];
}

/** The library's own keys on a server, or in one cluster slot. */
export interface OwnKeys {
  readonly marker: string;
  readonly waiting: string;
}

export const OWN_KEYS: OwnKeys = { marker: MARKER_KEY, waiting: WAITING_KEY };

/** Without this prefix, `{x}` and `x` would share a fence and a queue. */
export const BRACED_PREFIX = "holdfast:key:";

export const FENCE_SUFFIX = ":fence";
export const QUEUE_SUFFIX = ":line";
export const READERS_SUFFIX = ":shared-by";

/** A message on this channel is the name of a released key. */
export function noticeChannel(waiter: string): string {
  return `holdfast:wake:${waiter}`;
}

/** The stem of the names of a lock's fence, queue and readers. */
export function taggedKey(key: string): string {
  if (!hasHashTag(key)) return `{${key}}`;
  return key.startsWith("{") && key.endsWith("}") ? BRACED_PREFIX + key : key;
}

export function fenceKey(key: string): string {
  return taggedKey(key) + FENCE_SUFFIX;
}

export function readersKey(key: string): string {
  return taggedKey(key) + READERS_SUFFIX;
}

/** The lock that stores the schedule of a job (O2). */
export function scheduleKey(key: string): string {
  return `${BRACED_PREFIX}period:${taggedKey(key)}`;
}

/** A hash tag is a non-empty text between the first `{` and the first `}` after it. */
export function hasHashTag(key: string): boolean {
  const open = key.indexOf("{");
  return open >= 0 && key.indexOf("}", open + 1) > open + 1;
}
