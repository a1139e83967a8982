/**
 * The names that hold this library's own data, which no lock may have.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file, which keeps locks from overwriting fences and markers
 * (spec/audit.md).
 */
import * as names from "./key-names.ts";

/** In bytes, prefix included. Every request carries the keys. */
export const KEY_BYTES_MAX = 1_024;

/** These keys migrate with the tag's slot. */
export function ownKeysOf(tag: string): names.OwnKeys {
  return { marker: `${names.MARKER_KEY}:{${tag}}`, waiting: `${names.WAITING_KEY}:{${tag}}` };
}

const OWN_NAMES = [names.MARKER_KEY, names.WAITING_KEY];
const OWN_SUFFIX = new RegExp(`(?:${names.FENCE_SUFFIX}|${names.QUEUE_SUFFIX}|${names.READERS_SUFFIX})$`);

/** A stray `}` would cut the hash tag of the fence and queue short, and put them in another slot. */
export function canShareSlot(key: string): boolean {
  return names.hasHashTag(key) || !key.includes("}");
}

/** `isReserved` in words, for error messages. */
export const LOCK_NAME_RULE: string = `not be ${names.MARKER_KEY} nor end in ${names.FENCE_SUFFIX}, ${names.QUEUE_SUFFIX} or ${names.READERS_SUFFIX}, nor be ${names.WAITING_KEY} or begin with ${names.BRACED_PREFIX}, which hold this library's own data`;

export function isReserved(nodeKey: string): boolean {
  if (OWN_SUFFIX.test(nodeKey)) return true;
  if (!nodeKey.startsWith("holdfast:")) return false;
  if (nodeKey.startsWith(names.BRACED_PREFIX)) return true;
  return OWN_NAMES.some((name) => nodeKey === name || nodeKey.startsWith(`${name}:{`));
}

/** The reserved names that can really collide. The name of a fence, queue or set of readers always has braces: see `taggedKey`. */
export function mayHoldOwnData(nodeKey: string): boolean {
  return (
    isReserved(nodeKey) &&
    ((nodeKey.includes("{") && nodeKey.includes("}")) || nodeKey.startsWith("holdfast:"))
  );
}
