/**
 * What a client has read from a server, and what it concluded.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).
 */
import type { Cause } from "../../support/cause.ts";
import type { Clock, Instant } from "../../clock/clock.ts";
import type { Replication } from "../../redis/mandate/history.ts";
import { LISTS_KEY } from "../../redis/mandate/record.ts";
import { sealsOf, MARKER_KEY } from "../../node/key-names.ts";
import type { Marker, QuarantineCause } from "../../node/lock-node.ts";
import { admittedUsOf, isSealed, otherVersionOf, parseMarker, textOf } from "../../node/marker-text.ts";

export interface MarkerReading {
  readonly nodeUs: number;
  readonly askedAt: Instant;
  readonly answeredAt: Instant;
  readonly marker: Marker | undefined;
  /** The marker's format version, if this client cannot read it. */
  readonly otherVersion: string | undefined;
  /** The server's record of its clients, if it has one (G15). */
  readonly clients?: string | undefined;
}

/** Adds fields of INFO. The scripts check both ids again (N1). */
export interface ServerInfo extends MarkerReading, Replication {
  /** The ids that the server does not report. */
  readonly lacks: readonly string[];
  readonly evictedKeys: number;
  readonly role: string;
  readonly serverMode: string;
  readonly product?: string | undefined;
  readonly version: string;
  readonly maxMemory: number;
  /** The bytes that count toward `maxMemory`; undefined if INFO hides them or the limit. No vote depends on it. */
  readonly usedMemory?: number | undefined;
  readonly maxMemoryPolicy: string;
  /** INFO hides the policy, or the limit of a policy that evicts. */
  readonly hidesEviction?: boolean | undefined;
  /** INFO has no `evicted_keys`. */
  readonly hidesEvictedKeys?: boolean | undefined;
}

/** `isLasting`: only an operator can fix it. `cause`: that of the error, if the server refused to be read. */
export type NodeStatus = Readonly<
  | { kind: "connecting"; server?: undefined }
  | { kind: "unreachable"; server?: undefined; detail: string }
  | { kind: "excluded"; server: ServerInfo | undefined; detail: string; isLasting?: boolean; cause?: Cause }
  | { kind: "unadmitted"; server: ServerInfo; detail: string }
  | ({ kind: "admitted"; server: ServerInfo; marker: Marker } & VotingPeriod)
>;

/**
 * When an admitted node may vote. The quarantine is given as a length for the node's clock, and as an instant of the client's (N2).
 * `votesUntil` is the limit of `staleAfterMs` (G7).
 */
interface VotingPeriod {
  readonly quarantineMs: number;
  readonly votesFrom: Instant;
  /** An extension counts in the quarantine if the lock is valid until this instant (E4). Infinity where none does. */
  readonly extendsFrom: Instant;
  readonly cause: QuarantineCause;
  readonly votesUntil: Instant;
}

type Read = (command: string, ...args: string[]) => Promise<unknown>;

export async function readMarker(read: Read, clock: Clock, markerKey: string): Promise<MarkerReading> {
  // The exact clock, since no timer may have noticed a suspend yet. An early date would bring the end of a quarantine forward (K6, E4).
  const askedAt = clock.now();
  const time = read("TIME").then((reply) => ({ reply, answeredAt: clock.now() }));
  // MGET treats a key of another type as absent, as the scripts do.
  const [{ reply, answeredAt }, texts] = await Promise.all([time, readTexts(read, markerKey)]);
  const [text, beside] = Array.isArray(texts) ? (texts as unknown[]) : [];
  const [seconds, micros] = Array.isArray(reply) ? (reply as unknown[]) : [];
  const nodeUs = Number(seconds) * 1_000_000 + Number(micros);
  const marker = parseMarker(text);
  const reading = { nodeUs, askedAt, answeredAt, marker, otherVersion: otherVersionOf(text) };
  if (markerKey === MARKER_KEY) return { ...reading, clients: textOf(beside) || undefined };
  const lacksSeal = marker && isSealed(marker) && Number.parseInt(textOf(beside)) !== admittedUsOf(marker);
  // Such a marker names no server, and only passes on its floor and its ttls (D5).
  return lacksSeal ? { ...reading, marker: { ...marker, incarnation: "" } } : reading;
}

/** The record comes with the marker, so that no vote precedes it. A hash slot has its seal instead, and an ACL may allow only the marker. */
function readTexts(read: Read, markerKey: string): Promise<unknown> {
  const alone = () => read("MGET", markerKey, ...sealsOf(markerKey));
  return markerKey === MARKER_KEY ? read("MGET", markerKey, LISTS_KEY).catch(alone) : alone();
}

export function incarnationOf({ runId, replicationId }: ServerInfo): string {
  return `${runId}:${replicationId}`;
}

type Memory = Pick<ServerInfo, "maxMemory" | "maxMemoryPolicy" | "hidesEviction">;

/** Whether INFO shows that the server evicts keys when it is full. */
export function evictsWhenFull({ maxMemory, maxMemoryPolicy }: Memory): boolean {
  return maxMemory > 0 && maxMemoryPolicy !== "noeviction";
}

/** Whether INFO doesn't rule out an eviction (G2). */
export function mayEvict(server: Memory): boolean {
  return server.hidesEviction === true || evictsWhenFull(server);
}
