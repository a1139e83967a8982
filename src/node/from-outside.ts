/** What `holdfast chaos` needs to know of commands and stored keys, where it has a connection or a proxy, but no locker. */
import { keySnapshotOf } from "./format/lock-record.ts";
import { FENCE_SUFFIX, fenceKey, MARKER_KEY, QUEUE_SUFFIX, READERS_SUFFIX } from "./key-names.ts";
import { LETTER } from "./wire/opcodes.ts";

/** Sends one command to a server. */
export type Send = (command: string, ...args: string[]) => Promise<unknown>;

const STEPS = ["acquire", "extend", "release"] as const;
const OPCODES = new RegExp(`^(?:[${Object.values(LETTER).join("")}]\\d)+$`, "i");
const OWN_SUFFIXES = [FENCE_SUFFIX, QUEUE_SUFFIX, READERS_SUFFIX];

export interface LockRequest {
  /** With their prefix. */
  readonly keys: readonly string[];
  /** One command may carry the requests of several calls. Empty if it only reads or tidies up. */
  readonly steps: readonly (typeof STEPS)[number][];
}

/** Undefined unless holdfast has sent this command about locks. */
export function lockRequestIn([name = "", , count, ...words]: readonly string[]): LockRequest | undefined {
  if (!/^eval/i.test(name)) return undefined;
  const [all, args] = [words.slice(0, Number(count)), words.slice(Number(count))];
  if (!all.some((key) => key.includes("{") && key.endsWith(FENCE_SUFFIX))) return undefined;
  const isOwn = (key: string) => key.startsWith("holdfast:") || OWN_SUFFIXES.some((end) => key.endsWith(end));
  // A release that is sent alone has no opcode.
  const isLoneRelease = all.length === 4 && args.length === 2;
  const opcodes = isLoneRelease ? LETTER.release : args.find((arg) => OPCODES.test(arg))?.toLowerCase();
  return {
    keys: all.filter((key) => !isOwn(key)),
    steps: STEPS.filter((step) => opcodes?.includes(LETTER[step])),
  };
}

/**
 * The holder of a key on one server, of whichever library. The plain key alone may show an expired lock (N10) or a reservation (Q9).
 * Unlike with `inspect`, the caller sees and can count every command.
 */
export async function holderOn(send: Send, key: string): Promise<string | undefined> {
  const [time, values] = await Promise.all([send("TIME"), send("MGET", key, fenceKey(key))]);
  const [[seconds, micros], [value, record]] = [time as unknown[], values as unknown[]];
  return keySnapshotOf(value, 0, record, Number(seconds) * 1_000_000 + Number(micros)).holder;
}

/** A script, since a locker may be writing the marker too. */
const ERASE = `return redis.call("SET", KEYS[1], (string.gsub(redis.call("GET", KEYS[1]), "restartGuard=[^|]*", "")))`;

/** Makes a primary forget the options of the client that admitted it, so that a locker with others reports no `mixed-options`. */
export async function forgetOptions(send: Send): Promise<void> {
  const [sha, keys] = await Promise.all([send("SCRIPT", "LOAD", ERASE), send("KEYS", `${MARKER_KEY}*`)]);
  // A cluster has a marker for each slot.
  const markers = (keys as string[]).filter((key) => key === MARKER_KEY || key.endsWith("}"));
  await Promise.allSettled(markers.map((key) => send("EVALSHA", String(sha), "1", key)));
}
