/**
 * The keys on a server. A lock has the name its user chose, so that other Redlock clients contend for the same key; the names of all other keys
 * are reserved. The fence, queue and readers of a lock share its hash tag, and so its cluster slot.
 */

/** The admission marker: which memory of this node was admitted, and its facts (see `Marker`). */
export const MARKER_KEY = "holdfast:node";

/** Exists while any line of the node may have a waiter: most releases need not look for a line. */
export const WAITING_KEY = "holdfast:waiting";

/** Names the keys that were released lately (N11). */
const SPENT_KEY = "holdfast:spent";

/** The locks with which `serve` and `top` try whether a lock can be acquired begin so. */
export const PROBE_PREFIX = "holdfast:probe:";

/** The library's own keys, as one memory has them: a server, or one hash slot of a cluster. */
export interface OwnKeys {
  readonly marker: string;
  readonly waiting: string;
  readonly spent: string;
}

export const OWN_KEYS: OwnKeys = { marker: MARKER_KEY, waiting: WAITING_KEY, spent: SPENT_KEY };

/** The own keys of the hash slot to which the tag belongs. They move with their slot. */
export function ownKeysOf(tag: string): OwnKeys {
  const [marker, waiting, spent] = OWN_NAMES.map((name) => `${name}:{${tag}}`) as [string, string, string];
  return { marker, waiting, spent };
}

const OWN_NAMES = Object.values(OWN_KEYS);

/** Precedes the fence and the line of a key in braces: without this prefix, `{x}` and `x` would share a fence and a line. */
const BRACED_PREFIX = "holdfast:key:";

/**
 * Suffixes to the key of a lock: its fence (the largest proposal accepted for the key), its line (the waiters for the key), and its readers (the
 * holders that share the key).
 */
export const FENCE_SUFFIX = ":fence";
export const LINE_SUFFIX = ":line";
const READERS_SUFFIX = ":shared-by";

/**
 * The channel of this waiter's notices, whose message is the released key: a hint, never needed for safety. An empty name gives the prefix of all
 * channels.
 */
export function noticeChannel(waiter: string): string {
  return `holdfast:wake:${waiter}`;
}

/** What the names of the fence and the line of `key` begin with: it has the hash tag of `key`. */
export function taggedKey(key: string): string {
  if (!hasHashTag(key)) return `{${key}}`;
  return key.startsWith("{") && key.endsWith("}") ? BRACED_PREFIX + key : key;
}

/** The name of the fence of `key`, which holds a record (see lock-record.ts). */
export function fenceKey(key: string): string {
  return taggedKey(key) + FENCE_SUFFIX;
}

/** The lock whose fence has this name; undefined where no lock can have it. */
export function lockOfFence(name: string): string | undefined {
  if (!name.endsWith(FENCE_SUFFIX)) return undefined;
  const tagged = name.slice(0, -FENCE_SUFFIX.length);
  const candidates = [tagged.slice(1, -1), tagged.slice(BRACED_PREFIX.length), tagged];
  return candidates.find((key) => key !== "" && !isReserved(key) && fenceKey(key) === name);
}

/** The name of the line of `key`: a sorted set of waiters by the time they came. */
export function lineKey(key: string): string {
  return taggedKey(key) + LINE_SUFFIX;
}

/** The name of the readers of `key`: a sorted set (see readers.ts). */
export function readersKey(key: string): string {
  return taggedKey(key) + READERS_SUFFIX;
}

/** Matches every fence key, and other keys with the same suffix. */
export const FENCE_KEY_PATTERN: string = `*${FENCE_SUFFIX}`;

/** Whether a fence can have this name: keys of other programs may have the same suffix. */
export function isFenceKey(name: string): boolean {
  const key = name.slice(0, -FENCE_SUFFIX.length);
  return name.endsWith(FENCE_SUFFIX) && (hasHashTag(key) || key.startsWith(BRACED_PREFIX));
}

/** A hash tag is a non-empty text between the first `{` and the first `}` after it. */
export function hasHashTag(key: string): boolean {
  const open = key.indexOf("{");
  return open >= 0 && key.indexOf("}", open + 1) > open + 1;
}

/**
 * Whether the fence and the line of a lock are in its hash slot. A `}` without a hash tag before it would end the tag of their names too early.
 */
export function canShareSlot(key: string): boolean {
  return hasHashTag(key) || !key.includes("}");
}

/** The rule for the name of a lock on a node, for error messages. */
export const LOCK_NAME_RULE: string = `not be ${MARKER_KEY} nor end in ${FENCE_SUFFIX}, ${LINE_SUFFIX} or ${READERS_SUFFIX}, nor be ${WAITING_KEY} or ${SPENT_KEY} or begin with ${BRACED_PREFIX}, which hold this library's own data`;

/** Whether a key of this library may have this name. */
export function isReserved(nodeKey: string): boolean {
  const suffixes = [FENCE_SUFFIX, LINE_SUFFIX, READERS_SUFFIX];
  if (suffixes.some((suffix) => nodeKey.endsWith(suffix))) return true;
  if (!nodeKey.startsWith("holdfast:")) return false;
  if (nodeKey.startsWith(BRACED_PREFIX)) return true;
  return OWN_NAMES.some((name) => nodeKey === name || nodeKey.startsWith(`${name}:{`));
}
