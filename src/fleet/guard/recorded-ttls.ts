/**
 * The ttls that other clients have recorded on a server, in its marker and its notes (list-record.ts) (G15). They stand in for the ttls
 * that the servers granted, once those are lost.
 * Kernel: mutual exclusion (S1) depends on this file if clients differ in their ttls (spec/audit.md).
 */
import { QUARANTINE_TTL_MS_MAX } from "../../clock/validity.ts";
import type { Marker } from "../../node/lock-node.ts";

/** A client that takes locks has a note younger than this: two check-ups, and a margin. */
export const RECENT_US = 12_000_000;

export interface Recorded {
  readonly marker: Marker | undefined;
  /** The text of the server's record of its clients, if it has one. */
  readonly clients?: string | undefined;
}

/** The longest ttl of a client that may have held a lock when `incarnation` began. */
export function recordedTtlMs({ marker, clients = "" }: Recorded, incarnation: Marker): number {
  const notes = [...clients.matchAll(/^\["(?:guard|held)","(.*)"\]\t(\d+)$/gm)];
  const ttlOf = (words: string, seenUs: number): number => {
    const ttlMs = Math.min(ttlIn(words), QUARANTINE_TTL_MS_MAX);
    return seenUs + RECENT_US + ttlMs * 1_000 > incarnation.sinceUs ? ttlMs : 0;
  };
  const admitterMs = marker === undefined ? 0 : ttlOf(marker.options, marker.sinceUs);
  return Math.max(admitterMs, ...notes.map(([, words, seenUs]) => ttlOf(String(words), Number(seenUs))));
}

/** 0 for a client that has no quarantine. */
function ttlIn(words: string): number {
  if (words.startsWith("restartGuard=trust")) return 0;
  const valueOf = (name: string) => Number(new RegExp(`${name}=(\\d+)`).exec(words)?.[1] ?? 0);
  // A `maxTtlMs` above a day is ignored: holdfast/redlock accepts any ttl, so its limit says nothing about the locks in use.
  const isLimited = valueOf("maxTtlMs") <= QUARANTINE_TTL_MS_MAX;
  // A strict client of a quorum waits out its `maxTtlMs` while it doesn't know what a node forgot (G3).
  const assumesLimit = isLimited && valueOf("nodes") > 1;
  return Math.max(valueOf("ttlMs"), valueOf("quarantineTtlMs"), assumesLimit ? valueOf("maxTtlMs") : 0);
}

/** Whether a client has noted a lease from before a quarantine, which may still be valid. */
export function isLeaseNoted({ clients = "" }: Recorded, nowUs: number): boolean {
  const notes = [...clients.matchAll(/^\["held","ttlMs=(\d+)"\]\t(\d+)$/gm)];
  return notes.some(([, ttlMs, seenUs]) => nowUs < Number(seenUs) + Number(ttlMs) * 1_000);
}
