/**
 * Calls that grant nothing: no-ops, the list of records, and their deletion (N11).
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file, which names the records that FORGET may delete (docs/audit.md).
 */
import { argumentsOf } from "./commands.ts";
import { fenceKey, LIST_SUFFIX, MARKER_KEY, readersKey } from "../key-names.ts";
import type { ForgetRequest } from "../memory/node-state.ts";
import { listOf } from "./replies.ts";
import { type EncodedRequest, encodeRequest } from "./script-codec.ts";
import { type Wire, wireOf } from "./wire.ts";

/** A harmless request on the same key, which shows whether the server accepts calls again. */
export function noOpFor({ keys, keyCount }: EncodedRequest): EncodedRequest {
  const [lock = ""] = argumentsOf({ count: keyCount, text: keys });
  return encodeRequest({ op: "leave", keys: [lock], waiter: "probe" }, 0);
}

/** The keys of one reply of SPENT. More would block the server for several ms; fewer would let short processes outrun it. */
export const DUE_KEYS_MAX = 1_000;

/** The arguments of spent.lua. */
export interface SpentRequest {
  readonly tauUs: number;
  readonly keysMax: number;
  readonly keptUs: number;
  readonly keptIfShortUs: number;
}

export interface DueKeys {
  /** Whether the list has more than `keysMax` keys. */
  readonly isShort: boolean;
  /** When the last of `keys` was listed. */
  readonly atUs: number;
  readonly keys: readonly string[];
}

export function spentCall({ tauUs, keysMax, keptUs, keptIfShortUs }: SpentRequest, markerKey: string): Wire {
  return wireOf([1, markerKey + LIST_SUFFIX, tauUs, keysMax, keptUs, keptIfShortUs]);
}

export function decodeSpent(reply: unknown): DueKeys {
  const [isShort, at, keys] = listOf(reply);
  return { isShort: isShort === 1, atUs: Number(at), keys: listOf(keys).map(String) };
}

export function forgetCall({ keys, floor, isShort }: ForgetRequest, markerKey: string = MARKER_KEY): Wire {
  const names = [markerKey, markerKey + LIST_SUFFIX];
  for (const key of keys) names.push(key, fenceKey(key), readersKey(key));
  return wireOf([names.length, ...names, floor, Number(isShort === true)]);
}
