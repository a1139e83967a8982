/** Describes votes for errors and events. The texts are for operators, so they cite no rule numbers. */
import type { Cause } from "../support/cause.ts";
import { leadMs } from "../clock/validity.ts";
import type { NodeReport } from "../errors.ts";
import type { FleetNodeState } from "../node/fleet.ts";
import type { Granted, LockNode, QuarantineCause, Refused, Vote } from "../node/lock-node.ts";
import { withCause } from "../node/with-cause.ts";
import { printable, printableJson } from "../support/text.ts";
import type { Tally } from "./tally.ts";

export type Ballot = Pick<Tally, "won" | "votes" | "asked">;

/** The request that the votes reply to. */
export interface Asked {
  readonly nodeKeys: readonly string[];
  readonly tauUs: number;
  readonly clockWindowMs: number;
  /** How long ago it was sent, if a quarantine is to be counted down since (T1). */
  readonly agoMs?: number | undefined;
}

/** For this long after a vote, the end of a quarantine that it gives is near enough to the truth. */
const FRESH_MS = 100;

export function reportsOfTally(
  tally: Tally | undefined,
  nodeKeys: readonly string[],
  agoMs?: number,
): NodeReport[] {
  if (tally === undefined) return [];
  const { context, won, asked, tauUs, timeout } = tally;
  const { clockWindowMs } = context.rules;
  // The late grant of a single node would hide why the request failed.
  const votes = timeout !== undefined && asked.length === 1 ? [timeout] : tally.votes;
  // A grant in quarantine is shown as a refusal if the round failed, since it did not count (E4).
  const counted = won ? votes : votes.map((vote) => (vote?.kind === "granted" && vote.quarantine) || vote);
  return reportsOf(
    context.voters.nodes,
    { won, asked, votes: counted },
    { nodeKeys, tauUs, clockWindowMs, agoMs },
  );
}

export function reportsOf(nodes: readonly LockNode[], ballot: Ballot, question: Asked): NodeReport[] {
  return nodes.map(({ name: node, obstacle }, index) => {
    const [vote, isAsked] = [ballot.votes[index], ballot.asked[index] === true];
    const terms = termsOf(vote, isAsked, question.clockWindowMs);
    const latencyMs = vote === undefined || vote.kind === "faulted" ? undefined : vote.tookMs;
    const report = { node, ...terms, detail: detailOf(vote, isAsked, ballot, question), latencyMs };
    const isExplained = obstacle !== undefined && EXPLAINS[obstacle.cause]?.includes(terms.reason) === true;
    return isExplained && !ballot.won
      ? withCause({ ...withFacts(report, vote), detail: obstacle.detail }, obstacle.cause)
      : withFacts(report, vote);
  });
}

/** The reasons of a node that has yet to be admitted: its own refusal, and the client's. */
export const AWAITS_ADMISSION: readonly NodeReport["reason"][] = ["unadmitted", "not-admitted"];

/** By a node's obstacle, the reasons that follow from it. */
const EXPLAINS: Partial<Record<Cause, readonly string[]>> = {
  "too-far": ["clock", "timeout", "pending"],
};

function withFacts(report: NodeReport, vote: Vote | undefined): NodeReport {
  if (vote?.kind === "refused" && vote.reason === "quarantined" && vote.cause !== undefined)
    return { ...report, quarantineCause: vote.cause };
  if (vote?.kind === "faulted") return withCause(report, vote.cause);
  if (!isHeldVote(vote)) return report;
  const { holder, remainingMs } = vote;
  return { ...report, holder, remainingMs: remainingMs < 0 ? Infinity : remainingMs };
}

/** The same report for every node. */
export function reportsForAll(
  nodes: readonly Pick<LockNode, "name">[],
  report: Pick<NodeReport, "verdict" | "reason" | "detail">,
): NodeReport[] {
  return nodes.map(({ name: node }) => ({ node, ...report, latencyMs: undefined }));
}

export function termsOf(
  vote: Vote | undefined,
  isAsked: boolean,
  clockWindowMs: number,
): Pick<NodeReport, "verdict" | "reason"> {
  if (vote === undefined) return { verdict: "unanswered", reason: isAsked ? "pending" : "not-asked" };
  if (vote.kind === "granted") return { verdict: "granted", reason: "granted" };
  if (vote.kind === "faulted") return { verdict: "faulted", reason: vote.reason };
  // Not `stale`: no later attempt can win before the node's clock has caught up.
  const isOutOfReach = outOfReachMs(vote, clockWindowMs) !== undefined;
  return { verdict: "refused", reason: isOutOfReach ? "fence-ahead" : vote.reason };
}

/** How far a node's fence is ahead of its clock, if no proposal can pass it; otherwise undefined (N8). */
export function outOfReachMs(vote: Vote | undefined, clockWindowMs: number): number | undefined {
  if (vote?.kind !== "refused" || vote.reason !== "stale") return undefined;
  const aheadMs = (vote.fence - vote.nowUs) / 1_000;
  return aheadMs >= leadMs(clockWindowMs) ? aheadMs : undefined;
}

export function isHeldVote(vote: Vote | undefined): vote is Refused & { readonly reason: "held" } {
  return vote?.kind === "refused" && vote.reason === "held";
}

export function isClockVote(vote: Vote | undefined): vote is Refused & { readonly reason: "clock" } {
  return vote?.kind === "refused" && vote.reason === "clock";
}

function grantDetail({ nowUs }: Granted, { votes }: Ballot, clockWindowMs: number): string {
  const apartMs = votes.map((vote) => (vote?.kind === "granted" ? (nowUs - vote.nowUs) / 1_000 : 0));
  const [behindMs, aheadMs] = [-Math.min(...apartMs), Math.max(...apartMs)];
  const mostMs = Math.max(behindMs, aheadMs);
  if (clockWindowMs === 0 || mostMs <= clockWindowMs) return "granted";
  if (votes.some((vote) => vote?.kind === "granted" && (vote.tookMs ?? 0) >= mostMs))
    return `granted, but ${Math.round(mostMs)} ms apart from another node, as after a late request, so the two do not count together (see clockWindowMs, ${clockWindowMs} ms)`;
  const where = `${Math.round(mostMs)} ms ${aheadMs > behindMs ? "ahead of" : "behind"}`;
  return `granted, but its clock is ${where} that of another node, so the two do not count together (see clockWindowMs, ${clockWindowMs} ms)`;
}

/** Reports on nodes that were not asked for a vote, from their states. */
export function reportsOfStates(states: readonly FleetNodeState[]): NodeReport[] {
  return states.map((each) => withCause(reportOfState(each), each.cause));
}

/** `nodes()` says only "may vote" during a routine check, which would explain no failure. */
const BEING_CHECKED = "may vote after a check that is under way: a reply is slow, or this process is busy";

function reportOfState({ node, state, detail, cause, quarantine }: FleetNodeState): NodeReport {
  return {
    node,
    verdict: state === "admitted" ? "unanswered" : "faulted",
    latencyMs: undefined,
    reason: REASONS[state] ?? state,
    detail: cause === "being-checked" ? BEING_CHECKED : (SENTENCES[state]?.(detail) ?? detail),
    ...(quarantine && { quarantineCause: quarantine.cause }),
  };
}

const REASONS: Partial<Record<FleetNodeState["state"], string>> = {
  unadmitted: "not-admitted",
  connecting: "unreachable",
};
const SENTENCES: Partial<Record<FleetNodeState["state"], (detail: string) => string>> = {
  quarantined: (detail) => `in quarantine: ${detail}`,
  unreachable: (detail) => `not connected: ${detail}`,
  connecting: () => "not connected yet",
};

function detailOf(vote: Vote | undefined, isAsked: boolean, ballot: Ballot, question: Asked): string {
  if (vote === undefined) return isAsked ? "had not answered when the others had decided" : "was not asked";
  if (vote.kind === "faulted") return printable(vote.detail);
  return vote.kind === "granted"
    ? grantDetail(vote, ballot, question.clockWindowMs)
    : refusalDetail(vote, question);
}

function refusalDetail(vote: Refused, { nodeKeys, tauUs, clockWindowMs, agoMs = 0 }: Asked): string {
  switch (vote.reason) {
    case "held":
      return `${named(nodeKeys, vote.key)}held by ${printable(vote.holder)} for ${lifetime(vote.remainingMs)}`;
    case "stale":
      return staleDetail(vote.fence, outOfReachMs(vote, clockWindowMs));
    case "clock":
      return clockDetail((vote.nowUs - tauUs) / 1_000, clockWindowMs, vote.tookMs);
    case "unadmitted":
      return "lost its memory (restarted, flushed or promoted) and is not admitted yet";
    case "quarantined":
      if (vote.holder !== undefined)
        return `in quarantine, and held by ${printable(vote.holder)} all the same`;
      return quarantineDetail(vote, agoMs - (vote.tookMs ?? 0)) + prolongedBy(vote.ttlMs);
    case "missing":
      return `${named(nodeKeys, vote.key)}no longer held here${vote.holder === undefined ? "" : `, but by ${printable(vote.holder)}`}`;
  }
}

/** `ageMs`: of the vote. A call may give up long after its last attempt. */
function quarantineDetail(vote: Refused & { reason: "quarantined" }, ageMs: number): string {
  const { untilUs, nowUs, cause, primary } = vote;
  const passedMs = ageMs > FRESH_MS ? ageMs : 0;
  const leftMs = Math.ceil((untilUs - nowUs) / 1_000 - passedMs);
  const since = sinceCause(cause, primary);
  if (passedMs > 0 && leftMs <= 0)
    return `was in quarantine at the last attempt, ${Math.round(ageMs)} ms ago${since}`;
  return `in quarantine for ${leftMs} ms more${since || ", until all it may have forgotten has expired"}`;
}

/** Names the failover or eviction that began the quarantine; otherwise empty. */
export function sinceCause(cause: QuarantineCause | undefined, primary = ""): string {
  if (cause === "eviction")
    return ", since it has evicted keys (give it more memory or maxmemory-policy noeviction, or set allowEviction)";
  return cause === "failover" ? `, since a failover has made ${printable(primary)} the primary` : "";
}

/** Why a quarantine is longer than the locker's `quarantineTtlMs`; empty if it is not (G3). */
export function prolongedBy(ttlMs: number | undefined): string {
  return ttlMs === undefined
    ? ""
    : `; it lasts so long because a lock may be outstanding with a ttl of ${ttlMs} ms`;
}

function staleDetail(fence: number, aheadMs: number | undefined): string {
  return aheadMs === undefined
    ? `has already accepted fence ${fence}, which is not smaller than the one proposed`
    : `its fences are ${Math.round(aheadMs)} ms ahead of its clock (fence ${fence}), and no larger one is accepted before it has caught up: its clock was ahead, and was corrected`;
}

/** A late request looks like a fast node clock, because the node compares τ with the time of arrival. */
export function clockDetail(aheadMs: number, clockWindowMs: number, tookMs: number = 0): string {
  const by = `${Math.abs(Math.round(aheadMs))} ms`;
  if (Math.abs(aheadMs) <= clockWindowMs) return "the fence that was proposed is too far ahead of its clock";
  if (aheadMs > 0 && aheadMs <= tookMs + clockWindowMs / 2)
    return `the request came ${by} late, as after a stall of this process, the network or the server (see clockWindowMs, ${clockWindowMs} ms)`;
  return aheadMs > 0
    ? `its clock is ${by} ahead of the other nodes', or the request came so late (see clockWindowMs, ${clockWindowMs} ms)`
    : `its clock is ${by} behind the other nodes' (see clockWindowMs, ${clockWindowMs} ms)`;
}

function lifetime(remainingMs: number): string {
  return remainingMs < 0 ? "ever (it has no ttl)" : `${remainingMs} ms more`;
}

function named(keys: readonly string[], index: number): string {
  return keys.length > 1 ? `${printableJson(keys[index])} ` : "";
}
