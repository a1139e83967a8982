/**
 * Calls that grant nothing: no-ops, the list of records, and their deletion (N11).
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file, which names the records that FORGET may delete (spec/audit.md).
 */
import { argumentsOf, LOCKS_PER_CALL_MAX } from "./commands.ts";
import { FENCE_SUFFIX, LIST_SUFFIX, MARKER_KEY, READERS_SUFFIX, taggedKey } from "../key-names.ts";
import type { ForgetRequest } from "../format/terms.ts";
import { listOf } from "./replies.ts";
import { type EncodedRequest, encodeRequest } from "./script-codec.ts";
import { bulk, sized, type Wire, wireOf } from "./wire.ts";

/** A harmless request on the same key, which shows whether the server accepts calls again. */
export function noOpFor({ keys, keyCount }: EncodedRequest): EncodedRequest {
  const [lock = ""] = argumentsOf({ count: keyCount, text: keys });
  return encodeRequest({ op: "leave", keys: [lock], waiter: "probe" }, 0);
}

/** SPENT takes no further entry once it has this many keys. More would block the server for several ms; fewer would let short processes outrun it. */
export const DUE_KEYS_MAX = 1_000;

/** An unused list expires after a day, like its records. */
export const LIST_TTL_MS = 86_400_000;
/** The names in one entry of the list (record-list.lua). A call of locks with one key each needs only one entry. */
export const ENTRY_NAMES_MAX: number = LOCKS_PER_CALL_MAX;
/** A lock's name may have any character, so in an entry each `|` is followed by one that gives its meaning. */
export const NAME_SEPARATOR = "|,";
export const ESCAPED_BAR = "|.";

export interface Entry {
  readonly text: string;
  readonly keys: readonly string[];
}

export function decodeEntry(text: string): Entry {
  const keys = text.split(NAME_SEPARATOR);
  return {
    text,
    keys: text.includes(ESCAPED_BAR) ? keys.map((key) => key.replaceAll(ESCAPED_BAR, "|")) : keys,
  };
}

/** The arguments of spent.lua. */
export interface SpentRequest {
  readonly tauUs: number;
  readonly keysMax: number;
  readonly keptUs: number;
  readonly keptIfShortUs: number;
}

export interface DueEntries {
  /** Whether the list has more than `keysMax` keys. */
  readonly isShort: boolean;
  /** When the last of `entries` was listed. */
  readonly atUs: number;
  readonly entries: readonly Entry[];
}

export function spentCall({ tauUs, keysMax, keptUs, keptIfShortUs }: SpentRequest, listKey: string): Wire {
  return wireOf([1, listKey, tauUs, keysMax, keptUs, keptIfShortUs]);
}

export function decodeSpent(reply: unknown): DueEntries {
  const [isShort, at, entries] = listOf(reply);
  return { isShort: isShort === 1, atUs: Number(at), entries: listOf(entries).map(String).map(decodeEntry) };
}

/** The arguments of forget.lua. */
export interface ForgetCall extends ForgetRequest {
  /** The list's entries that hold `keys`. */
  readonly entries?: readonly Entry[];
}

export function forgetCall(request: ForgetCall, markerKey: string = MARKER_KEY): Wire {
  const { keys, floor, isShort, entries = [] } = request;
  let [locks, records, readers] = ["", "", ""];
  for (const key of keys) {
    const tagged = taggedKey(key);
    const bytes = Buffer.byteLength(key);
    const taggedBytes = bytes + tagged.length - key.length;
    locks += sized(key, bytes);
    records += sized(tagged + FENCE_SUFFIX, taggedBytes + FENCE_SUFFIX.length);
    readers += sized(tagged + READERS_SUFFIX, taggedBytes + READERS_SUFFIX.length);
  }
  const keyCount = 2 + 3 * keys.length;
  const fields = wireOf([
    floor,
    Number(isShort === true),
    ...entries.flatMap((entry) => [entry.text, entry.keys.length]),
  ]);
  const text =
    bulk(keyCount) +
    bulk(markerKey) +
    bulk(markerKey + LIST_SUFFIX) +
    locks +
    records +
    readers +
    fields.text;
  return { count: 1 + keyCount + fields.count, text };
}
