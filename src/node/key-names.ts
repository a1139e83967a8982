/**
 * The keys on a server. A lock has the name its user chose, so that other Redlock clients contend for the same key; the names of all other keys
 * are reserved. The fence, queue and readers of a lock share its hash tag, and so its cluster slot.
 */

export const MARKER_KEY = "holdfast:node";

/** Exists while any key may have a waiter, so that most releases skip the queue. */
export const WAITING_KEY = "holdfast:waiting";

/** Lists recently released keys (N11). */
const SPENT_KEY = "holdfast:spent";

/** The library's own keys on a server, or in one cluster slot. */
export interface OwnKeys {
  readonly marker: string;
  readonly waiting: string;
  readonly spent: string;
}

export const OWN_KEYS: OwnKeys = { marker: MARKER_KEY, waiting: WAITING_KEY, spent: SPENT_KEY };

/** These keys migrate with the tag's slot. */
export function ownKeysOf(tag: string): OwnKeys {
  const [marker, waiting, spent] = OWN_NAMES.map((name) => `${name}:{${tag}}`) as [string, string, string];
  return { marker, waiting, spent };
}

const OWN_NAMES = Object.values(OWN_KEYS);

/** Without this prefix, `{x}` and `x` would share a fence and a queue. */
export const BRACED_PREFIX = "holdfast:key:";

export const FENCE_SUFFIX = ":fence";
export const QUEUE_SUFFIX = ":line";
const READERS_SUFFIX = ":shared-by";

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

export function queueKey(key: string): string {
  return taggedKey(key) + QUEUE_SUFFIX;
}

export function readersKey(key: string): string {
  return taggedKey(key) + READERS_SUFFIX;
}

/** A hash tag is a non-empty text between the first `{` and the first `}` after it. */
export function hasHashTag(key: string): boolean {
  const open = key.indexOf("{");
  return open >= 0 && key.indexOf("}", open + 1) > open + 1;
}

/** A stray `}` would cut the hash tag of the fence and queue short, and put them in another slot. */
export function canShareSlot(key: string): boolean {
  return hasHashTag(key) || !key.includes("}");
}

/** `isReserved` in words, for error messages. */
export const LOCK_NAME_RULE: string = `not be ${MARKER_KEY} nor end in ${FENCE_SUFFIX}, ${QUEUE_SUFFIX} or ${READERS_SUFFIX}, nor be ${WAITING_KEY} or ${SPENT_KEY} or begin with ${BRACED_PREFIX}, which hold this library's own data`;

export function isReserved(nodeKey: string): boolean {
  const suffixes = [FENCE_SUFFIX, QUEUE_SUFFIX, READERS_SUFFIX];
  if (suffixes.some((suffix) => nodeKey.endsWith(suffix))) return true;
  if (!nodeKey.startsWith("holdfast:")) return false;
  if (nodeKey.startsWith(BRACED_PREFIX)) return true;
  return OWN_NAMES.some((name) => nodeKey === name || nodeKey.startsWith(`${name}:{`));
}
