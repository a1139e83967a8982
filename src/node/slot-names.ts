/**
 * A semaphore's slots are ordinary locks, `{<key>}:permit:<number>`. All of them have one hash tag, so that they live on one shard and in one slot of a
 * cluster.
 */
import { hasHashTag } from "./key-names.ts";

/** The name of one slot. No two semaphores share a name, whatever braces their keys have. */
export function slotKey(key: string, slot: number): string {
  return `${tagged(key)}:permit:${slot}`;
}

/** The lock of the call that is about to take all slots. */
export function gateKey(key: string): string {
  return `${tagged(key)}:permit:all`;
}

function tagged(key: string): string {
  const isWrapped = key.startsWith("{") && key.endsWith("}");
  return hasHashTag(key) && !isWrapped ? key : `{${key}}`;
}

/** The semaphore and the number of the slot with this name; undefined for every other name. */
export function slotIn(name: string): { readonly key: string; readonly slot: number } | undefined {
  const [, begin, digits] = /^(.*):permit:(\d{1,4})$/s.exec(name) ?? [];
  if (begin === undefined) return undefined;
  const slot = Number(digits);
  const key = [begin.slice(1, -1), begin].find((each) => each !== "" && slotKey(each, slot) === name);
  return key === undefined ? undefined : { key, slot };
}
