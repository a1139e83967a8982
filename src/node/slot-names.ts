/** A semaphore's slots are ordinary locks, `{<key>}:permit:<number>`. Their common hash tag keeps them on one shard. */
import { hasHashTag } from "./key-names.ts";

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
