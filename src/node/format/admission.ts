/**
 * Whether a node's incarnation continues or a new one begins (A1, A2, G1 to G8, N3). lua/admit.lua has the same rules.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file, which also computes the end of a quarantine for Redis
 * (spec/audit.md).
 */
import type { Marker } from "../lock-node.ts";

/** What a server reports in INFO. */
export interface ServerFacts {
  readonly runId: string;
  readonly replicationId: string;
  /** `master_replid2` is set: the server has been a replica since its backlog was created. */
  readonly wasReplica: boolean;
  /** Counts of the commands that change its role; empty if unknown. */
  readonly history: string;
  readonly evictedKeys: number;
}

export interface AdmitRequest {
  /** `run_id:master_replid`, as the server reported them. */
  readonly incarnation: string;
  readonly tauUs: number;
  /** Declares that no lock is outstanding. `init` also applies to an incarnation that continues. */
  readonly declared: "init" | undefined;
  /** The request is refused unless the incarnation of this name continues (G4). Empty or missing for any. */
  readonly onlyFor?: string | undefined;
  /** An incarnation that began earlier counts as new (G6). */
  readonly notBeforeUs: number;
  /** The earliest start of the incarnation, judged by the client's clock; 0 if unknown (G8). */
  readonly youngSinceUs: number;
  /** An incarnation without contact for longer counts as new; 0 for never (G7). */
  readonly staleAfterMs: number;
  /** Evictions do not count as a data loss. */
  readonly allowEviction: boolean;
  /** Caps the floor at `leadMs` ahead of the clock, so later fences may be smaller than earlier ones (S2). */
  readonly resetsFloor: boolean;
  readonly options: string;
  /** The longest ttl that the incarnation `of` may have lost, if known (G3). */
  readonly forgot: { readonly of: string; readonly ttlMs: number } | undefined;
}

/** Defaults that declare and claim nothing. */
export const NEUTRAL_ADMISSION: Omit<AdmitRequest, "incarnation"> = {
  tauUs: 0,
  declared: undefined,
  notBeforeUs: 0,
  youngSinceUs: 0,
  staleAfterMs: 0,
  allowEviction: false,
  resetsFloor: false,
  options: "",
  forgot: undefined,
};

export type AdmitReply =
  | { readonly kind: "admitted"; readonly nowUs: number; readonly marker: Marker }
  /** The server's ids have changed, or `onlyFor` has ended: the client must read it again. */
  | { readonly kind: "other-incarnation"; readonly nowUs: number }
  | { readonly kind: "clock"; readonly nowUs: number }
  | { readonly kind: "other-version"; readonly nowUs: number; readonly version: string };

export function admit(
  old: Marker | undefined,
  server: ServerFacts,
  request: AdmitRequest,
  terms: { readonly clockWindowMs: number; readonly leadMs: number },
  nowUs: number,
): AdmitReply {
  const { runId, replicationId, history, evictedKeys } = server;
  if (request.incarnation !== `${runId}:${replicationId}`) return { kind: "other-incarnation", nowUs };
  if (isOutside(request.tauUs, nowUs, terms.clockWindowMs)) return { kind: "clock", nowUs };
  const leadUs = nowUs + terms.leadMs * 1_000;
  const continues = old !== undefined && isUnbroken(old, server, request, nowUs);
  if (request.onlyFor && !(continues && old.incarnation === request.onlyFor))
    return { kind: "other-incarnation", nowUs };
  const marker = continues
    ? continuedMarker(old, request, nowUs, leadUs, evictedKeys)
    : newMarker(old, request, nowUs, leadUs, evictedKeys);
  return { kind: "admitted", nowUs, marker: { ...marker, replicationId, history } };
}

/** The incarnation has lost nothing, and no other server stood in for it (A1). */
function isUnbroken(
  old: Marker,
  server: ServerFacts,
  { notBeforeUs, staleAfterMs, allowEviction }: AdmitRequest,
  nowUs: number,
): boolean {
  if (!isSameIncarnation(old, server) || old.sinceUs < notBeforeUs) return false;
  if (staleAfterMs > 0 && nowUs - old.contactUs > staleAfterMs * 1_000) return false;
  return allowEviction || server.evictedKeys <= old.evictedKeys;
}

/**
 * A promotion changes the replication id, but so do harmless events: a backup, a first replica, a freed backlog (G1). With a new id, the
 * data is intact if the same process has not been a replica and has run no command that changes its role.
 */
export function isSameIncarnation(marker: Marker, server: ServerFacts): boolean {
  if (!marker.incarnation.startsWith(server.runId)) return false;
  if (marker.replicationId === server.replicationId) return true;
  return !server.wasReplica && server.history !== "" && server.history === marker.history;
}

/**
 * The marker of an incarnation that continues (A1). If the node's clock stepped, `since` is in the future or before `youngSinceUs`, and is
 * corrected (G8).
 */
function continuedMarker(
  old: Marker,
  { declared, youngSinceUs, staleAfterMs, resetsFloor, forgot }: AdmitRequest,
  nowUs: number,
  leadUs: number,
  evictedKeys: number,
): Marker {
  const isDeclared = declared === "init";
  const floor = youngSinceUs > old.sinceUs ? Math.max(old.floor, leadUs) : old.floor;
  const { ttlMs, forgotTtlMs } = old;
  return {
    ...old,
    // The locks granted so far have expired by the next turn (N3).
    ...(isTurnDue(old, nowUs) && { ttlMs: 0, earlierTtlMs: ttlMs, turnUs: nowUs + ttlMs * 1_000 }),
    contactUs: staleAfterMs > 0 ? nowUs : old.contactUs,
    sinceUs: isDeclared ? nowUs : Math.min(Math.max(old.sinceUs, youngSinceUs), nowUs),
    declared: isDeclared ? "init" : old.declared,
    floor: resetsFloor ? Math.min(floor, leadUs) : floor,
    // An eviction that this client allows is still a loss to the others.
    evictedKeys: Math.min(old.evictedKeys, evictedKeys),
    // The larger value is safe for all clients (G3).
    forgotTtlMs: forgot?.of === old.incarnation ? Math.max(forgotTtlMs ?? 0, forgot.ttlMs) : forgotTtlMs,
  };
}

/** Whether the previous generation of locks has expired (N3). */
export function isTurnDue({ ttlMs, earlierTtlMs, turnUs }: Marker, nowUs: number): boolean {
  return nowUs >= turnUs && ttlMs + earlierTtlMs > 0;
}

/** The marker of a new incarnation. Its floor starts ahead of the clock, above every fence that the node may have forgotten (A2). */
function newMarker(
  old: Marker | undefined,
  { incarnation, declared, options, resetsFloor }: AdmitRequest,
  nowUs: number,
  leadUs: number,
  evictedKeys: number,
): Omit<Marker, "replicationId" | "history"> {
  const floor = resetsFloor ? leadUs : Math.max(old?.floor ?? 0, leadUs);
  return {
    // Includes the time, so that a quarantine computed for an earlier incarnation of this process does not apply.
    incarnation: `${incarnation}:${nowUs}`,
    sinceUs: nowUs,
    declared,
    floor,
    // Locks of the previous incarnation may still be held on other nodes.
    ttlMs: old?.ttlMs ?? 0,
    earlierTtlMs: old?.earlierTtlMs ?? 0,
    turnUs: old?.turnUs ?? 0,
    contactUs: nowUs,
    evictedKeys,
    options,
    forgotTtlMs: undefined,
  };
}

/** Whether the client's estimate of the time is outside the clock window; a window of 0 accepts any (N8, E1, G3). */
export function isOutside(tauUs: number, nowUs: number, windowMs: number): boolean {
  return windowMs > 0 && Math.abs(tauUs - nowUs) > windowMs * 1_000;
}

/** The node time from which the incarnation may vote; 0 if it is exempt (N2). */
export function quarantineEndUs({ declared, sinceUs }: Marker, quarantineMs: number): number {
  return quarantineMs > 0 && declared !== "init" ? sinceUs + quarantineMs * 1_000 : 0;
}
