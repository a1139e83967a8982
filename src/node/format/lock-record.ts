/**
 * A lock ends by the record in its fence key, not by Redis's expiry, which a brief clock jump would make permanent (N10).
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file in memory mode, and when a client reads a lock
 * (spec/audit.md).
 */

import { isReservation } from "./claims.ts";

export interface LockRecord {
  /** The largest proposal accepted for the key. */
  readonly fence: number;
  /** The last lock granted. */
  readonly lock: { readonly holder: string; readonly untilMs: number } | undefined;
}

/** The holder that a node reports for a key of another type, such as Redisson's hash (N6). */
export const OTHER_TYPE = "another program (the key is not a string)";

const RECORD = /^(\d{1,16})(?: (\d{1,16}) ([^]*))?$/;

/** Parses `<fence>` or `<fence> <until> <holder>`; undefined for foreign text. */
export function parseRecord(text: string): LockRecord | undefined {
  const [, fence, untilMs, holder] = RECORD.exec(text) ?? [];
  if (fence === undefined) return undefined;
  const lock =
    untilMs === undefined || holder === undefined ? undefined : { holder, untilMs: Number(untilMs) };
  return { fence: Number(fence), lock };
}

export interface KeyState {
  /** Undefined if there is no lock, or it has ended. */
  readonly holder: string | undefined;
  /** 0 without a holder; −1 for a lock without an end. */
  readonly remainingMs: number;
}

const FREE: KeyState = { holder: undefined, remainingMs: 0 };

/** A value that the record does not name belongs to another program, and ends by Redis's expiry. */
export function keyStateOf(
  value: string | undefined,
  pttlMs: number,
  record: LockRecord | undefined,
  nowMs: number,
): KeyState {
  if (value === undefined) return FREE;
  if (record?.lock?.holder !== value) return { holder: value, remainingMs: pttlMs };
  const remainingMs = record.lock.untilMs - nowMs;
  return remainingMs < 0 ? FREE : { holder: value, remainingMs };
}

export interface KeySnapshot extends KeyState {
  /** 0 without a holder; Infinity for a lock without an end. */
  readonly remainingMs: number;
  /** 0 if the node remembers none. */
  readonly fence: number;
}

/** From the replies to GET and PTTL of the lock, and GET of its record. */
export function keySnapshotOf(value: unknown, pttl: unknown, text: unknown, nowUs: number): KeySnapshot {
  const record = typeof text === "string" ? parseRecord(text) : undefined;
  // -2: the lock expired between GET and PTTL.
  const holder = typeof value === "string" && pttl !== -2 && !isReservation(value) ? value : undefined;
  const state = keyStateOf(holder, Number(pttl ?? 0), record, Math.floor(nowUs / 1_000));
  const remainingMs = state.remainingMs === -1 ? Infinity : state.remainingMs;
  return { holder: state.holder, remainingMs, fence: record?.fence ?? 0 };
}
