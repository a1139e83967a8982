/**
 * Hash slots and their tags. The tags are part of stored key names, so they must never change; a test pins them.
 * Trusted: the kernel relies on this file to keep one table for each hash slot.
 */
import calculateSlot from "cluster-key-slot";

import { OptionRangeError } from "../errors.ts";
import { shownName } from "../support/text.ts";
import { hasHashTag, TABLE } from "../table/names.ts";

export const SLOT_COUNT = 16_384;

/** Only for keys that pass `checkSlots`: the package and Redis disagree on `{}a{b}`. */
export function slotOf(nodeKey: string): number {
  return calculateSlot(nodeKey);
}

/** By slot: 1 more than the smallest whole number whose text hashes there, or 0 until that is found. */
let tags: Uint32Array | undefined;
let hundreds = 0;
/** The checksum is linear, so the last two digits change it in the same way after any others. */
let byLastDigits: readonly number[] = [];

/** Searches lazily, 100 numbers with each checksum. All tags are below 170,000. */
export function tagOf(slot: number): string {
  if (!Number.isInteger(slot) || slot < 0 || slot >= SLOT_COUNT)
    throw new Error(`bug: there is no slot ${slot}`);
  if (tags === undefined) {
    tags = new Uint32Array(SLOT_COUNT);
    for (let number = 0; number < 100; number++) tags[calculateSlot(String(number))] ||= number + 1;
    byLastDigits = Array.from(
      { length: 100 },
      (_, last) => calculateSlot(String(100 + last)) ^ calculateSlot("100"),
    );
  }
  while (tags[slot] === 0) {
    const first = 100 * ++hundreds;
    const sum = calculateSlot(String(first));
    for (let last = 0; last < 100; last++) tags[sum ^ (byLastDigits[last] ?? 0)] ||= first + last + 1;
  }
  return String((tags[slot] ?? 0) - 1);
}

const tables: (string | undefined)[] = [];

export function tableOf(slot: number): string {
  if (tables.length === 0) tables.length = SLOT_COUNT;
  return (tables[slot] ??= `${TABLE}:{${tagOf(slot)}}`);
}

/** Refuses keys in different slots, since a script runs on one server. */
export function checkSlots(keys: readonly string[], prefix: string): void {
  const odd = keys.find((key) => (prefix + key).includes("}") && !hasHashTag(prefix + key));
  if (odd !== undefined)
    throw new OptionRangeError("key", "have no } in cluster mode, except as the end of a {tag}", odd);
  if (keys.length > 1) checkOneSlot(keys, prefix);
}

function checkOneSlot(keys: readonly string[], prefix: string): void {
  const slots = keys.map((key) => slotOf(prefix + key));
  const other = slots.findIndex((slot) => slot !== slots[0]);
  if (other < 0) return;
  const [first = "", second = ""] = [keys[0], keys[other]];
  const rule =
    `be in one hash slot of the cluster (${shownName(first)} is in slot ${slots[0]}, ${shownName(second)} in ${slots[other]}); ` +
    `a common {tag} in them keeps keys together, such as ${shownName(`{order:42}:${first}`)} and ${shownName(`{order:42}:${second}`)}`;
  throw new OptionRangeError("keys", rule, keys.length);
}
