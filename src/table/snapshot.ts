/** What one server has under some keys. For diagnosis and hints, and for the adoption of a token without stamps (C11). */
import type { Horizon } from "../rules.ts";
import { type Head, parseHead, type Run } from "./calls.ts";
import { OWN_PREFIX, READERS } from "./names.ts";

/** Stands for the holder of a plain key of another type. */
export const OTHER_TYPE = "another program (the key is not a string)";

export interface Entry {
  readonly holder: string;
  readonly keeper: string;
  readonly isShared: boolean;
  readonly born: number;
  readonly firstUs: number;
  readonly endsUs: number;
  /** Until when its holder may rely on it; 0 for a lock without a lease. */
  readonly reliedUs: number;
  /** At least its fence, if this server's vote has counted. */
  readonly bound: number;
  /** 0 until the server has learned it. */
  readonly fence: number;
}

export interface Waiter {
  /** Its locker's name in lines. */
  readonly waiter: string;
  readonly owner: string;
  readonly sinceUs: number;
}

export interface KeySnapshot {
  readonly nowUs: number;
  /** `READERS` for a shared key. Without an entry, the plain key's value. */
  readonly holder: string | undefined;
  readonly remainingMs: number;
  /** Whether another value has taken the plain key from its entries, which refuses their extensions (T5). */
  readonly isUsurped?: boolean;
  /** The locks that have not ended. */
  readonly entries: readonly Entry[];
  /** The last one that has ended without a release. */
  readonly expired: Entry | undefined;
  readonly waiters: readonly Waiter[];
}

export interface Snapshot {
  readonly reason?: undefined;
  readonly nowUs: number;
  readonly mark: number;
  readonly head: Head | undefined;
  readonly keys: readonly KeySnapshot[];
}

const REVOKED = "!";
const [READER, LINE] = [`${OWN_PREFIX}reader:`, `${OWN_PREFIX}line:`];

function parseEntry(text: string): Entry {
  const [holder = "", tail = ""] = text.split("\n");
  const [keeper = "", place, , born, first, ...distances] = tail.split(" ");
  const firstUs = Number(first);
  const [endsUs = 0, reliedUs = 0, bound = 0, fence = 0] = distances.map((us) =>
    us === "-" ? 0 : firstUs + Number(us),
  );
  return {
    holder,
    keeper,
    isShared: place !== "0",
    born: Number(born),
    firstUs,
    endsUs,
    reliedUs,
    bound,
    fence,
  };
}

/** `plain`: the plain key's value and TTL. */
export function keySnapshotOf(
  all: readonly Entry[],
  plain: Pick<KeySnapshot, "holder" | "remainingMs">,
  waiters: readonly Waiter[],
  nowUs: number,
): KeySnapshot {
  const held = all.filter(({ keeper }) => keeper !== REVOKED).sort((a, b) => b.endsUs - a.endsUs);
  const entries = held.filter(({ endsUs }) => endsUs >= nowUs);
  const [last] = entries;
  const rest = { nowUs, entries, expired: held[entries.length], waiters };
  // The plain key of readers lasts as long as any of them did.
  if (last === undefined)
    return all.length > 0 && plain.holder === READERS
      ? { holder: undefined, remainingMs: 0, ...rest }
      : { ...plain, ...rest };
  const holder = last.isShared ? READERS : last.holder;
  const isUsurped =
    plain.holder !== undefined && plain.holder !== last.holder && !plain.holder.startsWith("readers#");
  return {
    holder,
    remainingMs: leftMs(last, nowUs),
    ...(isUsurped && !last.isShared && { isUsurped }),
    ...rest,
  };
}

export function leftMs({ endsUs }: Entry, nowUs: number): number {
  return Math.ceil((endsUs - nowUs) / 1_000);
}

type About = [value: string | 0 | null, ttlMs: number, line: string | null, ...entries: string[]];

/** Of the reply to `read`. */
export function snapshotIn(reply: unknown): Snapshot {
  const [nowUs, mark, head, ...keys] = reply as [number, number, string | null, ...About[]];
  const keyIn = ([value, ttlMs, line, ...entries]: About): KeySnapshot => {
    const plain = {
      holder: value === 0 ? OTHER_TYPE : (value ?? undefined),
      remainingMs: ttlMs < 0 ? Infinity : ttlMs,
    };
    return keySnapshotOf(entries.map(parseEntry), plain, waitersIn(line ?? "", nowUs), nowUs);
  };
  return { nowUs, mark, head: parseHead(head), keys: keys.map(keyIn) };
}

function waitersIn(line: string, nowUs: number): Waiter[] {
  return [...line.matchAll(/^(\d+) (\d+) \d+ [xsXS] (\S+) (.*)$/gm)]
    .filter(([, , endsUs]) => Number(endsUs) >= nowUs)
    .map(([, sinceUs, , waiter = "", owner = ""]) => ({ waiter, owner, sinceUs: Number(sinceUs) }));
}

/** Of the field of horizons. */
export function horizonsIn(text: string, nowUs: number): Horizon[] {
  return [...text.matchAll(/^(\d+) (\d+) (\d+)$/gm)]
    .filter(([, , untilUs]) => Number(untilUs) >= nowUs)
    .map(([, ms, , sinceUs]) => ({ ms: Number(ms), sinceUs: Number(sinceUs) }));
}

export function runsIn(text: string): Run[] {
  return [...text.matchAll(/(\d+) (\d+)/g)].map(([, ms, us]) => ({
    quarantineMs: Number(ms),
    atUs: Number(us),
  }));
}

export function isHeldBy({ holder, entries, isUsurped }: KeySnapshot, wanted: string): boolean {
  return isUsurped !== true && (holder === wanted || entries.some((entry) => entry.holder === wanted));
}

/** Of all fields of a table: each key that has an entry. */
export function keysIn(fields: ReadonlyMap<string, string>, nowUs: number): [key: string, KeySnapshot][] {
  const entries = new Map<string, Entry[]>();
  for (const [field, text] of fields) {
    const key = field.startsWith(READER) ? field.slice(field.indexOf("\n") + 1) : field;
    // A field without a line break counts a key's readers.
    if (!key.startsWith(OWN_PREFIX) && text.includes("\n"))
      entries.getOrInsert(key, []).push(parseEntry(text));
  }
  const plain = { holder: undefined, remainingMs: 0 };
  return [...entries].map(([key, own]) => [
    key,
    keySnapshotOf(own, plain, waitersIn(fields.get(LINE + key) ?? "", nowUs), nowUs),
  ]);
}
