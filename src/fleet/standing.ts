/**
 * May this server vote, and if not, why not and until when? Requests, retries, `ready()`, `nodes()`, events, metrics and errors all read
 * the answer of `standingOf`. To add a reason, add a line to one of its four steps.
 *
 * No grant rests on this file: node-guard.ts and the scripts check every vote themselves.
 */
import type { Cause } from "../support/cause.ts";
import type { Instant } from "../clock/clock.ts";
import type { NodeTime } from "../clock/node-time.ts";
import type { MandateState } from "../redis/mandate/authority.ts";
import type { FleetNodeState, Pause } from "../node/fleet.ts";
import type { Faulted, QuarantineCause, Vote } from "../node/lock-node.ts";
import { quorumOf } from "../node/majority.ts";
import { prolongedBy, sinceCause } from "../quorum/report.ts";
import type { ConnectionPhase } from "../redis/connection.ts";
import { hasRemedy, withRemedy } from "../redis/remedies.ts";
import type { Trouble } from "../redis/trouble.ts";
import type { Distance } from "./distance.ts";
import { unsent } from "./faults.ts";
import { namesIncarnationOf } from "./guard/admission-rules.ts";
import type { NodeStatus } from "./guard/node-status.ts";

export interface NodeFacts {
  readonly phase: ConnectionPhase;
  /** Why the last session ended, or the last dial failed. */
  readonly lastError: Trouble;
  /** Since when it has not replied, if silence has ended its session. */
  readonly silentSince?: Instant | undefined;
  /** Whether the server has accepted the credentials before. */
  readonly hasLoggedIn: boolean;
  /** When the server was last asked something that it has answered. */
  readonly heardAt: Instant;
  /** The primary's address as Sentinels announce it, or else the node's name. */
  readonly address: () => string;
  /** What the restart guard concluded from its last reading. */
  readonly status: NodeStatus;
  /** Whether it has lost its admission, and no later session has been judged yet. */
  readonly wasJustAdmitted: boolean;
  readonly wasAdmitted: boolean;
  /** What the restart guard is waiting for. */
  readonly check: "nothing" | "reading" | "admission";
  /** The last INFO is too old for a grant to count without a new one (G14). */
  readonly isReadingOld: boolean;
  readonly quarantineLeftMs: number;
  /** The ttl that makes the quarantine longer than the locker's options would, if any (G3). */
  readonly longTtlMs: () => number | undefined;
  readonly mandate: MandateState;
  readonly isMandateAsked: boolean;
  readonly mandateFault: string | undefined;
  /** Why the authority last confirmed nothing, and why the last script of an admission failed. */
  readonly denialCause?: Cause | undefined;
  readonly admissionCause?: Cause | undefined;
  /** How many replicas acknowledged, of how many, if a WAIT fell short (G10). */
  readonly shortage: { readonly acknowledged: number; readonly wanted: number } | undefined;
  /** The error with which the server last refused to vote. */
  readonly refusal: Trouble | undefined;
  /** Whether the server is at `maxmemory`. */
  readonly isFull?: boolean;
  readonly distance?: Pick<Distance, "tooFar" | "mayRefuseAll"> | undefined;
  /** Why the locker is refused, while another list of nodes is in its way (G17). */
  readonly rivalList?: string | undefined;
}

export interface Standing {
  /** `recovering`: a connection or a check is under way, and nothing shows yet that the server is unwell. */
  readonly kind: "votes" | "recovering" | "quarantined" | "out";
  /** For `nodes()` and events. Undefined keeps the last state, so that an idle connection that is replaced at once is no outage. */
  readonly state: FleetNodeState["state"] | undefined;
  readonly detail: string;
  /** Why it has no vote now, if known. */
  readonly cause?: Cause | undefined;
  /** The reason with which a request for a lock fails without being sent. Undefined if it is sent. */
  readonly withholds?: Faulted["reason"] | "quarantined";
  /** It is `out` for its silence, which began before the client knew that. */
  readonly silentSince?: Instant | undefined;
  /** It is asked like any node that votes, but refuses each request as late. */
  readonly isTooFar?: boolean;
  /** Waiting will not help. */
  readonly needsOperator?: boolean;
  readonly quarantine?: {
    readonly cause: QuarantineCause;
    /** By the locker's clock. */
    readonly endsAt: Instant;
    readonly leftMs: number;
    readonly primary: string;
    readonly ttlMs: number | undefined;
  };
}

/** The shortest idle timeout that Redis can have. */
const IDLE_MS = 1_000;

export const VOTES: Standing = { kind: "votes", state: "admitted", detail: "may vote" };
/** The request goes with the check, and its vote waits for the result. */
const CHECKING: Standing = { ...VOTES, kind: "recovering", cause: "being-checked" };
/** Requests are still sent, since a full server extends and releases its locks. */
const FULL: Standing = {
  kind: "out",
  state: "excluded",
  cause: "out-of-memory",
  detail:
    "its memory is full (OOM command not allowed), so it grants no new lock: raise maxmemory, or move other data away",
};

export function standingOf(facts: NodeFacts, now: Instant): Standing {
  const unconnected = standingOfConnection(facts, now - facts.heardAt > IDLE_MS);
  if (unconnected === undefined && facts.rivalList !== undefined)
    return out("excluded", "excluded", { detail: facts.rivalList });
  const standing = unconnected ?? byAdmission(facts) ?? byVotingRules(facts, now) ?? VOTES;
  return unconnected === undefined ? byDistance(standing, facts) : standing;
}

/** A server of a cluster whose slots are not known yet. `objection`: why it names none. */
export function standingOfSeed(
  facts: Pick<NodeFacts, "phase" | "lastError">,
  objection: Trouble | undefined,
): Standing {
  if (objection !== undefined) return out("excluded", "excluded", explained(objection), true);
  const standing = standingOfConnection({ ...facts, hasLoggedIn: false }, false);
  if (standing?.kind === "out" && hasRemedy(standing.cause)) return { ...standing, state: "excluded" };
  return (
    standing ?? recovering("unreachable", { detail: "connected, the slots are not known yet" }, "connecting")
  );
}

/** Step 1: is there a session? */
export function standingOfConnection(
  {
    phase,
    lastError,
    hasLoggedIn,
    silentSince,
  }: Pick<NodeFacts, "phase" | "lastError" | "hasLoggedIn" | "silentSince">,
  wasIdle: boolean,
): Standing | undefined {
  if (phase === "connecting") return recovering("unreachable", { detail: lastError.detail }, "connecting");
  if (phase === "reconnecting")
    return recovering("unreachable", explained(lastError), wasIdle ? undefined : "unreachable");
  if (phase !== "down" && phase !== "closed") return undefined;
  const needsOperator = isLasting(lastError.cause, hasLoggedIn) && lastError.isOutdated?.() !== true;
  return { ...out("unreachable", "unreachable", explained(lastError), needsOperator), silentSince };
}

/** Step 2: is the server fit, and has the restart guard admitted its incarnation (G1 to G3)? */
function byAdmission(facts: NodeFacts): Standing | undefined {
  const { status, wasJustAdmitted, check, phase, wasAdmitted } = facts;
  if (status.kind === "admitted") return undefined;
  if (status.kind === "connecting" || status.kind === "unreachable")
    return recovering("not-admitted", { detail: "not examined yet" });
  if (status.kind === "unadmitted") return unadmitted(status, facts);
  const needsOperator = status.isLasting === true || isLasting(status.cause, wasAdmitted);
  // A demoted primary keeps its connections, but the next one may lead to the new primary.
  if (!needsOperator && wasJustAdmitted && (phase === "replacing" || check === "reading"))
    return recovering("excluded", status, "excluded");
  return out("excluded", "excluded", status, needsOperator);
}

function unadmitted({ detail, server }: NodeStatus & { kind: "unadmitted" }, facts: NodeFacts): Standing {
  if (facts.check === "admission") {
    // Another client has admitted this server. It is no outage that this one has yet to ask (G6, P5).
    const isFormality = facts.wasAdmitted && namesIncarnationOf(server, server.marker);
    return recovering("not-admitted", { detail }, isFormality ? undefined : "unadmitted");
  }
  const cause = facts.admissionCause ?? facts.denialCause;
  // The reading may be all that a new server's admission awaits, for its clock (G3).
  if (facts.check === "reading" && !facts.wasAdmitted && server.marker === undefined && cause === undefined)
    return recovering("not-admitted", { detail }, "unadmitted");
  return out("unadmitted", "not-admitted", { detail, cause }, isLasting(cause, facts.wasAdmitted));
}

/** Step 3: do the votes of an admitted server count now? */
function byVotingRules(facts: NodeFacts, now: Instant): Standing | undefined {
  const { status, quarantineLeftMs, mandate, shortage, refusal } = facts;
  if (status.kind !== "admitted") return undefined;
  // The server may no longer be the primary (P1).
  if (mandate === "denied") return out("unadmitted", "not-admitted", noMandate(facts));
  // It may have forgotten locks that are still valid (N2).
  if (quarantineLeftMs > 0) return quarantined(status.cause, facts, now);
  // Too few replicas would get a new lock (G10).
  if (shortage !== undefined) return out("excluded", "replicas", { detail: shortageDetail(shortage) });
  // Another server may have stood in for it meanwhile (G7).
  if (now > status.votesUntil)
    return recovering("not-admitted", { detail: "no contact for staleAfterMs; being examined again" });
  if (refusal !== undefined) {
    const detail = `answers no request for a vote: ${withRemedy(refusal)}`;
    return { kind: "out", state: "excluded", detail, cause: refusal.cause };
  }
  if (facts.isFull === true) return FULL;
  return isBeingChecked(facts) ? CHECKING : undefined;
}

/** Step 4: does the server fit the user's options? This changes what is said of it, and never what is sent. */
function byDistance(standing: Standing, { distance }: NodeFacts): Standing {
  const isAsked = standing.withholds === undefined && standing.kind !== "out";
  const { tooFar, mayRefuseAll = false } = distance ?? {};
  if (tooFar === undefined) return isAsked && mayRefuseAll ? CHECKING : standing;
  const { detail, refusesAll } = tooFar;
  if (isAsked && refusesAll)
    return { ...standing, state: "excluded", cause: "too-far", detail, isTooFar: true };
  const cause = isAsked ? "too-far" : (standing.cause ?? "too-far");
  return { ...standing, cause, detail: `${standing.detail}; ${detail}` };
}

/** What the client knows of the server is old, and it is asking (G14, P1). A reply at a new epoch is followed by a reading (P5). */
function isBeingChecked({ phase, check, isReadingOld, mandate, isMandateAsked }: NodeFacts): boolean {
  if (phase === "doubted" || (check === "reading" && isReadingOld)) return true;
  return mandate === "lapsed" && (isMandateAsked || check === "reading");
}

/** Its `detail` has the remedy, if there is one. */
type Why = Pick<Standing, "detail" | "cause">;

function explained(trouble: Trouble): Why {
  return { cause: trouble.cause, detail: withRemedy(trouble) };
}

function noMandate({ mandateFault, denialCause }: NodeFacts): Why {
  return { cause: denialCause, detail: `no mandate: ${mandateFault}` };
}

function recovering(
  withholds: Faulted["reason"],
  { detail, cause }: Why,
  state?: Standing["state"],
): Standing {
  return { kind: "recovering", state, detail, cause, withholds };
}

function out(
  state: Standing["state"],
  withholds: Faulted["reason"],
  { detail, cause }: Why,
  needsOperator = false,
): Standing {
  return { kind: "out", state, detail, cause, withholds, needsOperator };
}

function quarantined(cause: QuarantineCause, facts: NodeFacts, now: Instant): Standing {
  const [{ quarantineLeftMs }, primary, ttlMs] = [facts, facts.address(), facts.longTtlMs()];
  return {
    kind: "quarantined",
    state: "quarantined",
    detail: `may vote in ${quarantineLeftMs} ms${sinceCause(cause, primary)}${prolongedBy(ttlMs)}`,
    withholds: "quarantined",
    quarantine: { cause, endsAt: now + quarantineLeftMs, leftMs: quarantineLeftMs, primary, ttlMs },
  };
}

function shortageDetail({ acknowledged, wanted }: NonNullable<NodeFacts["shortage"]>): string {
  return `a replica is missing or lags: ${acknowledged} of ${wanted} replicas acknowledge writes; restore it, or lower waitReplicas`;
}

/** Credentials that worked once may be in rotation, so the next connection decides. */
function isLasting(cause: Cause | undefined, hasWorked: boolean): boolean {
  return !hasWorked && hasRemedy(cause);
}

/** The vote on a request that is not sent. */
export function withheldVote(standing: Standing, now: Instant, nodeTime: Pick<NodeTime, "estimateUs">): Vote {
  const { withholds = "unreachable", detail, quarantine } = standing;
  if (withholds === "unreachable") return unsent(withholds, `not connected: ${detail}`, standing);
  if (withholds !== "quarantined") return unsent(withholds, detail, standing);
  const { cause, primary, ttlMs, leftMs = 0 } = quarantine ?? {};
  const nowUs = nodeTime.estimateUs(now);
  const untilUs = nowUs + leftMs * 1_000;
  return { kind: "refused", reason: withholds, untilUs, nowUs, cause, primary, ttlMs };
}

/** A later end within this margin is the same quarantine, measured again. */
const SAME_END_MS = 1_000;

/** Of a fleet that has yet to reach its servers. */
export function firstPause(now: Instant): Pause {
  return { noticedAt: now, endsAt: -Infinity, outSince: now };
}

/** The last pause of a fleet, brought up to date with its present standings. */
export function pauseAfter(last: Pause, standings: readonly Standing[], now: Instant): Pause {
  const quorum = quorumOf(standings.length);
  const votesAt = ({ quarantine, withholds }: Standing) =>
    quarantine?.endsAt ?? (withholds === undefined ? now : Infinity);
  const endsAt = standings.map(votesAt).sort((a, b) => a - b)[quorum - 1] ?? Infinity;
  if (endsAt === Infinity) {
    const heardAt = standings.map(({ silentSince = now }) => silentSince).sort((a, b) => b - a)[quorum - 1];
    return { ...last, outSince: last.outSince ?? heardAt ?? now };
  }
  const { noticedAt, outSince } = last;
  if (endsAt > Math.max(now, last.endsAt + SAME_END_MS)) return { noticedAt: now, endsAt };
  if (outSince !== undefined && last.endsAt <= now) return { noticedAt: outSince, endsAt };
  // Keeps the earlier end, or a quarantine that begins again every half second would add up to one long one. `init` ends one early.
  return { noticedAt, endsAt: Math.min(endsAt, last.endsAt) };
}
