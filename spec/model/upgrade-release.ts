/** What a server does for a client of 0.8.0, by that release's rules and on its stored format. test/releases runs its real scripts. */
import { readersOf, recordOf } from "../../src/upgrade/stored.ts";

export type Send = (...words: string[]) => unknown;

export const KEY = "k";
const [RECORD, SET, READERS, DAY_MS] = [recordOf(KEY), readersOf(KEY), "readers#shared", "86400000"];

export interface OldLock {
  readonly holder: string;
  readonly fence: number;
  readonly isShared: boolean;
}

function read(send: Send, nowUs: number) {
  const [value, record] = send("MGET", KEY, RECORD) as (string | null | false)[];
  const [fence = "0", endMs, named] = String(record || "0").split(" ");
  const hasEnded = named === value && Number(endMs) < nowUs / 1_000;
  return {
    value: hasEnded ? undefined : value || undefined,
    lock: named === value ? ` ${endMs} ${named}` : "",
    fence: Math.max(Number(fence), hasEnded ? 1_000 * Number(endMs) : 0),
  };
}

/** What a proposal must exceed. A reader's bound is lower, which only lets it ignore other readers. */
export const largestFence = (send: Send, nowUs: number): number => read(send, nowUs).fence;

export function acquire(send: Send, nowUs: number, lock: OldLock, ttlMs: number, leadUs: number): boolean {
  const { value, fence } = read(send, nowUs);
  const endMs = nowUs / 1_000 + ttlMs;
  if (value !== undefined && !(lock.isShared && value === READERS)) return false;
  if (lock.fence <= fence || lock.fence > nowUs + leadUs) return false;
  if (lock.isShared) {
    if (value === undefined) send("DEL", SET);
    send("ZADD", SET, "-1", "", String(endMs), lock.holder);
    writeReaders(send, lock.fence);
  } else write(send, lock.holder, lock.fence, endMs);
  return true;
}

export function release(send: Send, nowUs: number, lock: OldLock, leadUs: number): void {
  if (send("GET", KEY) === lock.holder) send("DEL", KEY);
  else if (send("GET", KEY) === READERS && send("ZREM", SET, lock.holder) === 1)
    writeReaders(send, read(send, 0).fence);
  const { fence, lock: named } = read(send, 0);
  const tombstone = Math.min(lock.fence, nowUs + leadUs);
  if (fence < tombstone) send("SET", RECORD, `${tombstone}${named}`, "PX", DAY_MS);
}

function writeReaders(send: Send, fence: number): void {
  const endMs = Number((send("ZRANGE", SET, "-1", "-1", "WITHSCORES") as string[])[1]);
  if (endMs < 0) send("DEL", KEY);
  else write(send, READERS, fence, endMs);
}

function write(send: Send, value: string, fence: number, endMs: number): void {
  send("SET", KEY, value, "PX", DAY_MS);
  send("SET", RECORD, `${fence} ${endMs} ${value}`, "PX", DAY_MS);
}

/** Of a server whose replication ID is `abc`. */
export function markerOf(sinceUs: number, ttlMs: number, id = "abc"): string {
  return `1|master_replid:${id}|run:${id}:${sinceUs}||${sinceUs}||${sinceUs}|${ttlMs}|0|0|0|${sinceUs}|restartGuard=strict|`;
}
