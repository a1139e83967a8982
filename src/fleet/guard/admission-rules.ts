/**
 * The restart guard's pure decisions (N2, G1–G4, G6–G8): whether a marker still describes its server, and how long a quarantine lasts.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).
 */
import type { Instant } from "../../clock/clock.ts";
import { QUARANTINE_TTL_MS_MAX, quarantineMs, TTL_MS_MAX, type ValidityRules } from "../../clock/validity.ts";
import type { SafetyValues } from "../../node/configuration.ts";
import type { Marker } from "../../node/lock-node.ts";
import type { AdmitRequest } from "../../node/format/admission.ts";
import type { ReportedFacts } from "../../node/wire/script-codec.ts";
import type { IncarnationWatch } from "./incarnation-watch.ts";
import type { NodeStatus, ServerInfo } from "./node-status.ts";

export type GuardTerms = ValidityRules &
  Pick<
    SafetyValues,
    "restartGuard" | "quarantineTtlMs" | "maxTtlMs" | "staleAfterMs" | "allowEviction" | "infoInScripts"
  >;

/** Bounds on an incarnation's start from this client's own observations, since a marker can overstate its age (G6, G8). */
export type FirstHand = Pick<AdmitRequest, "notBeforeUs" | "youngSinceUs">;

/** `known` may vote and `new` needs an admission. For `doubtful`, the ADMIT script decides. */
export type MarkerVerdict = "known" | "doubtful" | "new";

/** A start further in the future means that the clock was set back; less may be latency. */
const FUTURE_US = 1_000_000;

export function verdictOn(
  server: Pick<ServerInfo, "runId" | "replicationId" | "evictedKeys" | "marker" | "nodeUs">,
  firstHand: FirstHand,
  terms: Pick<GuardTerms, "allowEviction" | "staleAfterMs">,
): MarkerVerdict {
  const { marker, evictedKeys } = server;
  if (marker === undefined || !marker.incarnation.startsWith(server.runId)) return "new";
  if (evictedKeys > marker.evictedKeys && !terms.allowEviction) return "new";
  if (marker.sinceUs < firstHand.notBeforeUs || firstHand.youngSinceUs > marker.sinceUs) return "new";
  // After CONFIG RESETSTAT, the old count would hide new evictions.
  if (evictedKeys < marker.evictedKeys || marker.replicationId !== server.replicationId) return "doubtful";
  return marker.sinceUs > server.nodeUs + FUTURE_US || terms.staleAfterMs > 0 ? "doubtful" : "known";
}

export function namesIncarnationOf({ runId, replicationId }: ServerInfo, marker?: Marker): boolean {
  return marker?.incarnation.startsWith(runId) === true && marker.replicationId === replicationId;
}

/** A slot whose incarnation is new anyway needs no INFO in ADMIT, which takes ten times as long (D3). Its first vote checks the ids (G1). */
export function reportedFacts(
  server: ServerInfo,
  old: Marker | undefined,
  skipsInfo: boolean,
): ReportedFacts {
  const history = (namesIncarnationOf(server, server.marker) && server.marker?.history) || "";
  const isNew = old?.incarnation.startsWith(server.runId) !== true;
  const isAll = skipsInfo || (isNew && history !== "");
  return isAll ? { history, isAll, evictedKeys: server.evictedKeys } : { history, isAll };
}

/** The length of the quarantine, given the longest ttl that the incarnation may have forgotten (N2, G3). */
export function quarantineOf(forgotTtlMs: number, terms: GuardTerms): number {
  const { restartGuard, quarantineTtlMs } = terms;
  if (restartGuard === "trust") return 0;
  return quarantineMs(Math.max(quarantineTtlMs, forgotTtlMs), terms);
}

/** The quarantine of a node or a hash slot, whose marker `watch` has accepted. A failover adds `extraMs` to its `ownMs` (N2, P4, E4). */
export function periodOf(
  watch: Pick<IncarnationWatch, "oldEnoughAt">,
  marker: Marker,
  ownMs: number,
  extraMs: number,
  nodes: number,
  terms: GuardTerms,
): { readonly quarantineMs: number; readonly votesFrom: Instant; readonly extendsFrom: Instant } {
  const lengthMs = ownMs + extraMs;
  // A declaration from before the failover says nothing about the locks of the other primary (P4).
  const isDeclared = extraMs === 0 && marker.declared === "init";
  return {
    quarantineMs: lengthMs,
    votesFrom: lengthMs === 0 || isDeclared ? -Infinity : watch.oldEnoughAt(lengthMs),
    extendsFrom: extendsInQuarantine(nodes, terms, extraMs > 0) ? watch.oldEnoughAt(extraMs) : Infinity,
  };
}

/**
 * The end of a quarantine that only the client enforces, by the node's clock; 0 if there is none. The scripts exempt an incarnation that
 * `init` has declared, even if a later failover has begun a new quarantine (N2, P4).
 */
export function uncheckedQuarantineEndUs(status: NodeStatus): number {
  if (status.kind !== "admitted" || status.marker.declared !== "init" || status.votesFrom === -Infinity)
    return 0;
  return status.marker.sinceUs + status.quarantineMs * 1_000;
}

/**
 * Whether a lease may be extended on a node in quarantine, which is allowed only where it is proved safe (E4). That excludes:
 * - a quorum's node after a failover, whose clock may be wrong about when the mandates for its predecessor end;
 * - an even number of nodes, which tolerates fewer wrong clocks than a rival's list with one more node;
 * - `staleAfterMs`, which relies on a server casting no vote at all in quarantine (G7).
 */
export function extendsInQuarantine(
  nodes: number,
  terms: Pick<SafetyValues, "staleAfterMs">,
  hasFailedOver: boolean,
): boolean {
  const isProved = nodes === 1 || (nodes % 2 === 1 && !hasFailedOver);
  return isProved && terms.staleAfterMs === 0;
}

/** Until a strict client has read enough markers to know which ttls a node forgot, the quarantine must cover `maxTtlMs`, if there is such a limit (G3). */
export function provisionalQuarantineMs(isKnown: boolean, nodes: number, terms: GuardTerms): number {
  if (terms.restartGuard !== "strict" || nodes === 1 || isKnown || terms.maxTtlMs >= TTL_MS_MAX) return 0;
  return quarantineMs(Math.min(terms.maxTtlMs, QUARANTINE_TTL_MS_MAX), terms);
}

/** While the forgotten ttls are unknown, the quarantine also covers the longest ttl that other clients have recorded (G15). */
export function recordedQuarantineMs(isKnown: boolean, ttlMs: number, terms: GuardTerms): number {
  return terms.restartGuard === "strict" && !isKnown ? quarantineMs(ttlMs, terms) : 0;
}

/** The longest ttl among the unexpired locks that a node may have granted or forgotten (N3, G3). */
export function outstandingTtlMs(marker: Marker, nowUs: number): number {
  const { sinceUs, forgotTtlMs = 0, ttlMs, earlierTtlMs, turnUs } = marker;
  const forgotMs = nowUs < sinceUs + forgotTtlMs * 1_000 ? forgotTtlMs : 0;
  const earlierMs = nowUs < turnUs ? earlierTtlMs : 0;
  return Math.max(ttlMs, earlierMs, forgotMs);
}

/** A node stops voting `staleAfterMs` after its last recorded contact, since another server may have stood in for it since (G7). */
export function votesUntil(server: ServerInfo, { contactUs }: Marker, staleAfterMs: number): Instant {
  if (staleAfterMs === 0) return Infinity;
  return server.askedAt - Math.max(0, server.nodeUs - contactUs) / 1_000 + staleAfterMs;
}
