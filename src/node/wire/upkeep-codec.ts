/**
 * Calls that grant nothing: probes, the queue of released keys, and the deletion of their records (N11).
 * Kernel: S1 and S2 hang on this file, which names the records that FORGET may delete (docs/audit.md).
 */
import { argumentsOf } from "./commands.ts";
import { fenceKey, MARKER_KEY } from "../key-names.ts";
import type { ForgetRequest } from "../memory/node-state.ts";
import { listOf } from "./replies.ts";
import { type EncodedRequest, encodeRequest } from "./script-codec.ts";
import { type Wire, wireOf } from "./wire.ts";

/** A harmless request on the same key, which shows whether the server accepts calls again. */
export function probeOf({ keys, keyCount }: EncodedRequest): EncodedRequest {
  const [lock = ""] = argumentsOf({ count: keyCount, text: keys });
  return encodeRequest({ op: "leave", keys: [lock], waiter: "probe" }, 0);
}

export function spentCall(keys: readonly string[], forgetAfterMs: number, spentKey: string): Wire {
  const names = keys.length > 0 ? JSON.stringify(keys) : "";
  return wireOf([1, spentKey, names, Math.min(forgetAfterMs * 1_000, Number.MAX_SAFE_INTEGER)]);
}

/** N11: keys whose records can be deleted, and when they were released. */
export function decodeSpent(reply: unknown): { atUs: number; keys: string[] } | undefined {
  const [at, text] = listOf(reply);
  if (typeof text !== "string" || !text.startsWith('["')) return undefined;
  return { atUs: Number(at), keys: JSON.parse(text) as string[] };
}

export function forgetCall({ keys, floor }: ForgetRequest, markerKey: string = MARKER_KEY): Wire {
  const names = keys.flatMap((key) => [key, fenceKey(key)]);
  return wireOf([1 + names.length, markerKey, ...names, floor]);
}
