/**
 * A memory of a node, its marker, and which of them go on (rules A1, A2, G1 to G8, N3). Part of node-state.ts; the Lua beside it is lua/admit.lua.
 */
import type { Declaration, Marker } from "./lock-node.ts";

/** The facts that a server reports of itself; none of them is part of its memory. */
export interface ServerFacts {
  readonly runId: string;
  readonly replicationId: string;
  /** `master_replid2` is set: the server was a replica since its backlog was made. */
  readonly wasReplica: boolean;
  /** How often the server was told to become a replica or a master; empty where the count is not known. */
  readonly history: string;
  readonly evictedKeys: number;
}

export interface AdmitRequest {
  /** `run_id:master_replid`, as the server reported them. */
  readonly incarnation: string;
  readonly tauUs: number;
  /** Declares that no lock is outstanding. A declaration by `init` counts for a memory that was admitted before, too. */
  readonly declared: Declaration | undefined;
  /** G6: a memory that began before this node time counts as a new one. */
  readonly notBeforeUs: number;
  /** G8: by the client's own clock the memory did not begin before this node time; 0 where the client cannot tell. */
  readonly youngSinceUs: number;
  /** G7: a memory without contact for longer than this counts as a new one; 0 for never. */
  readonly staleAfterMs: number;
  /** Whether an eviction of keys is no loss of memory. */
  readonly allowEviction: boolean;
  /** Lowers a floor that lies in the future to now + B. Fences may then be smaller than forgotten ones. */
  readonly resetsFloor: boolean;
  readonly options: string;
  /** G3: the longest ttl that the memory `of` this incarnation may have forgotten, as the client found; undefined where it knows too little. */
  readonly forgot: { readonly of: string; readonly ttlMs: number } | undefined;
}

/** An admission in which the client declares nothing, and has seen and worked out nothing of its own; for spreading. */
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

export type Admission =
  | { readonly kind: "admitted"; readonly nowUs: number; readonly marker: Marker }
  /** The node's memory is not the one that the request names: the client must read the server's facts again. */
  | { readonly kind: "other-incarnation"; readonly nowUs: number }
  | { readonly kind: "clock"; readonly nowUs: number }
  /** Another version of this library uses the node. */
  | { readonly kind: "other-version"; readonly nowUs: number; readonly version: string };

/** The marker of the memory after an admission. `old` is what it has. */
export function admit(
  old: Marker | undefined,
  server: ServerFacts,
  request: AdmitRequest,
  terms: { readonly clockWindowMs: number; readonly leadMs: number },
  nowUs: number,
): Admission {
  const { runId, replicationId, history, evictedKeys } = server;
  if (request.incarnation !== `${runId}:${replicationId}`) return { kind: "other-incarnation", nowUs };
  if (isOutside(request.tauUs, nowUs, terms.clockWindowMs)) return { kind: "clock", nowUs };
  const leadUs = nowUs + terms.leadMs * 1_000;
  const marker =
    old !== undefined && isUnbroken(old, server, request, nowUs)
      ? continued(old, request, nowUs, leadUs, evictedKeys)
      : begun(old, request, nowUs, leadUs, evictedKeys);
  return { kind: "admitted", nowUs, marker: { ...marker, replicationId, history } };
}

/** A1: this is the memory that was admitted; it has lost nothing, and no other server stood in for it. */
function isUnbroken(
  old: Marker,
  server: ServerFacts,
  { notBeforeUs, staleAfterMs, allowEviction }: AdmitRequest,
  nowUs: number,
): boolean {
  if (!isSameMemory(old, server) || old.sinceUs < notBeforeUs) return false;
  if (staleAfterMs > 0 && nowUs - old.contactUs > staleAfterMs * 1_000) return false;
  return allowEviction || server.evictedKeys <= old.evictedKeys;
}

/**
 * G1: this is still the memory that was admitted. A promotion changes the replication id; so do events that lose nothing: a first replica
 * attaches (any backup does), an idle backlog is freed. The same process still has its memory if it was no replica since its backlog was
 * made, and has executed no command since the admission that could have made it one.
 */
export function isSameMemory(marker: Marker, server: ServerFacts): boolean {
  if (!marker.incarnation.startsWith(server.runId)) return false;
  if (marker.replicationId === server.replicationId) return true;
  return !server.wasReplica && server.history !== "" && server.history === marker.history;
}

/**
 * A1: the marker of a memory that goes on. A declaration by `init` sets `since` to now. A `since` in the future was noted before the node's
 * clock was set back, and one before `youngSinceUs` before that clock leapt ahead (G8): the wait then counts from the corrected time.
 */
function continued(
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
    // N3: what was granted until now is outstanding for as long as the longest of these ttls.
    ...(isTurnDue(old, nowUs) && { ttlMs: 0, earlierTtlMs: ttlMs, turnUs: nowUs + ttlMs * 1_000 }),
    contactUs: staleAfterMs > 0 ? nowUs : old.contactUs,
    sinceUs: isDeclared ? nowUs : Math.min(Math.max(old.sinceUs, youngSinceUs), nowUs),
    declared: isDeclared ? "init" : old.declared,
    floor: resetsFloor ? Math.min(floor, leadUs) : floor,
    // An eviction that this client allows is still a loss to the others.
    evictedKeys: Math.min(old.evictedKeys, evictedKeys),
    // G3: the larger of two clients' findings, which is safe for both.
    forgotTtlMs: forgot?.of === old.incarnation ? Math.max(forgotTtlMs ?? 0, forgot.ttlMs) : forgotTtlMs,
  };
}

/** N3: whether the locks of the generation before the present one are over, so that the next generation may begin. */
export function isTurnDue({ ttlMs, earlierTtlMs, turnUs }: Marker, nowUs: number): boolean {
  return nowUs >= turnUs && ttlMs + earlierTtlMs > 0;
}

/** A2: the marker of a new memory. */
function begun(
  old: Marker | undefined,
  { incarnation, declared, options, resetsFloor }: AdmitRequest,
  nowUs: number,
  leadUs: number,
  evictedKeys: number,
): Omit<Marker, "replicationId" | "history"> {
  const floor = resetsFloor ? leadUs : Math.max(old?.floor ?? 0, leadUs);
  return {
    // Every new memory has its own name: a silence computed for an earlier memory of the same process does not apply to this one.
    incarnation: `${incarnation}:${nowUs}`,
    sinceUs: nowUs,
    declared,
    floor,
    // Locks that an earlier memory granted may be outstanding on other nodes.
    ttlMs: old?.ttlMs ?? 0,
    earlierTtlMs: old?.earlierTtlMs ?? 0,
    turnUs: old?.turnUs ?? 0,
    contactUs: nowUs,
    evictedKeys,
    options,
    forgotTtlMs: undefined,
  };
}

/** The window of rules N8, E1 and G3; 0 means that there is none. */
export function isOutside(tauUs: number, nowUs: number, windowMs: number): boolean {
  return windowMs > 0 && Math.abs(tauUs - nowUs) > windowMs * 1_000;
}

/** N2: the node time from which the incarnation may vote; 0 if it is exempt. */
export function quarantineEndUs({ declared, sinceUs }: Marker, silenceMs: number): number {
  return silenceMs > 0 && declared !== "init" ? sinceUs + silenceMs * 1_000 : 0;
}
