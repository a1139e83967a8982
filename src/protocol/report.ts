/**
 * Reads the votes on a failed attempt, for the next attempt and the error that ends the waiting, and describes each vote for errors and events. The
 * words name no rule numbers: operators read them at night.
 */
import { medianOf } from "../clock/node-time.ts";
import { leadMs } from "../clock/validity.ts";
import { canVote, type NodeReport } from "../errors.ts";
import { ownerIn } from "../node/holder.ts";
import type { FleetNodeState, Granted, LockNode, Refused, Vote } from "../node/lock-node.ts";
import { printable, printableJson } from "../text.ts";
import type { Denial, RefusalKind } from "./contract.ts";
import type { Ballot } from "./voters.ts";

/** The terms by which a ballot is read. */
export interface ClassifyTerms {
  readonly quorum: number;
  /** Latencies are capped at this: anything longer means that this process was paused, and no pause may be derived from it. */
  readonly nodeTimeoutMs: number;
  readonly clockWindowMs: number;
  /** C6: this is the second attempt, which knows the nodes' time. A node that still refuses its time has another time than the others. */
  readonly isRepeat: boolean;
}

export function classify(
  ballot: Ballot,
  terms: ClassifyTerms,
): Pick<Denial, "why" | "isLasting" | "isSilent" | "freeInMs" | "roundTripMs" | "ahead"> {
  const { quorum, nodeTimeoutMs } = terms;
  const latencies = ballot.votes.flatMap((vote) =>
    vote === undefined || vote.kind === "faulted" || vote.tookMs === undefined ? [] : [vote.tookMs],
  );
  const lasting = ballot.votes.filter((vote) => vote?.kind === "faulted" && vote.isLasting === true);
  return {
    why: reasonOf(ballot, terms),
    isLasting: lasting.length > Math.max(0, ballot.votes.length - quorum),
    isSilent: ballot.votes.every((vote) => vote?.kind === "faulted" && vote.reason === "timeout"),
    freeInMs: freeInMs(ballot, quorum),
    roundTripMs: Math.min(medianOf(latencies) ?? 1, nodeTimeoutMs),
    ahead: placeInLine(ballot),
  };
}

function reasonOf({ won, votes }: Ballot, terms: ClassifyTerms): RefusalKind {
  const { quorum } = terms;
  if (won) return "slow";
  // C4: the clocks of the nodes that granted do not agree.
  if (votes.filter((vote) => vote?.kind === "granted").length >= quorum) return "unreachable";
  const behind = votes.filter((vote) => isBehind(vote, terms)).length;
  const open = votes.filter((vote) => vote === undefined || vote.kind === "granted").length;
  if (behind > 0 && behind + open >= quorum) return "stale";
  if (votes.filter((vote) => canVote(termsOf(vote, true, terms.clockWindowMs))).length < quorum)
    return "unreachable";
  const holders = votes.filter(isHeldVote).map(({ holder }) => holder);
  if (holders.some((holder) => holders.filter((each) => each === holder).length >= quorum)) return "held";
  // An attempt without any grant that meets one holder everywhere has met the holder of the lock.
  return new Set(holders).size === 1 && !votes.some((vote) => vote?.kind === "granted") ? "held" : "split";
}

/** Whether an attempt for which no holder was in the way failed at a node that read its τ too late (N8). */
export function failedByDelay(why: RefusalKind, { votes }: Ballot, tauUs: number): boolean {
  if (why !== "stale" && why !== "unreachable") return false;
  return votes.some((vote) => vote?.kind === "refused" && vote.reason === "clock" && vote.nowUs > tauUs);
}

/** The keys that other holders have, as the nodes say; each key once. */
export function heldNodeKeysOf({ votes }: Ballot, keys: readonly string[]): readonly string[] {
  const held = new Set(votes.filter(isHeldVote).map(({ key }) => key));
  return keys.filter((_, index) => held.has(index));
}

/**
 * By how many ms a node's fence is ahead of its clock, where no proposal may be that far ahead (N8): the node grants this key to nobody until
 * its clock has caught up. Undefined for every other vote.
 */
export function outOfReachMs(vote: Vote | undefined, clockWindowMs: number): number | undefined {
  if (vote?.kind !== "refused" || vote.reason !== "stale") return undefined;
  const aheadMs = (vote.fence - vote.nowUs) / 1_000;
  return aheadMs >= leadMs(clockWindowMs) ? aheadMs : undefined;
}

type Held = Vote & { readonly kind: "refused"; readonly reason: "held" };

function isHeldVote(vote: Vote | undefined): vote is Held {
  return vote?.kind === "refused" && vote.reason === "held";
}

/** The best place that a node reported. Undefined where a holder is no client of this library: such a client sends no notice of its release. */
function placeInLine({ votes }: Ballot): number | undefined {
  const held = votes.filter(isHeldVote);
  if (held.some(({ holder }) => ownerIn(holder) === undefined)) return undefined;
  const places = held.flatMap(({ ahead }) => (ahead === undefined ? [] : [ahead]));
  return places.length === 0 ? undefined : Math.min(...places);
}

/** The attempt was behind the node: its fence was too small, or its time was wrong. */
function isBehind(vote: Vote | undefined, { clockWindowMs, isRepeat }: ClassifyTerms): boolean {
  if (vote?.kind !== "refused") return false;
  if (vote.reason === "clock") return !isRepeat;
  return vote.reason === "stale" && outOfReachMs(vote, clockWindowMs) === undefined;
}

/** A vote in the terms of a report. */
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

/** The time after which a quorum of nodes is free. A node that did not answer may hold the key for any time. */
function freeInMs({ votes }: Ballot, quorum: number): number | undefined {
  const waits = votes.map((vote) => {
    if (vote?.kind === "granted") return 0;
    if (isHeldVote(vote) && vote.remainingMs >= 0) return vote.remainingMs;
    return vote?.kind === "refused" && vote.reason === "stale" ? 0 : Infinity;
  });
  const wait = waits.sort((a, b) => a - b)[quorum - 1];
  return wait === undefined || wait === Infinity ? undefined : wait;
}

/** The parts of the request that a description of its answers needs. */
export interface Asked {
  readonly nodeKeys: readonly string[];
  /** τ: this client's estimate of the nodes' time. */
  readonly tauUs: number;
  readonly clockWindowMs: number;
}

export function reportsOf(nodes: readonly LockNode[], ballot: Ballot, question: Asked): NodeReport[] {
  return nodes.map(({ name: node }, index) => {
    const [vote, isAsked] = [ballot.votes[index], ballot.asked[index] === true];
    const terms = termsOf(vote, isAsked, question.clockWindowMs);
    const latencyMs = vote === undefined || vote.kind === "faulted" ? undefined : vote.tookMs;
    const report = { node, ...terms, detail: detailOf(vote, isAsked, ballot, question), latencyMs };
    if (!isHeldVote(vote)) return report;
    const { holder, remainingMs } = vote;
    return { ...report, holder, remainingMs: remainingMs < 0 ? Infinity : remainingMs };
  });
}

/** Reports on nodes that a call has asked for nothing but a place in the line (Q5). */
export function reportsOnLine(nodes: readonly LockNode[]): NodeReport[] {
  const detail = "was asked for a place in the line of the key, and not yet for the lock";
  return nodes.map(({ name: node }) => ({
    node,
    verdict: "unanswered",
    reason: "pending",
    detail,
    latencyMs: undefined,
  }));
}

/** C4: grants of clocks that disagree do not count together. */
function grantDetail({ nowUs }: Granted, { votes }: Ballot, clockWindowMs: number): string {
  const apartMs = votes.map((vote) => (vote?.kind === "granted" ? (nowUs - vote.nowUs) / 1_000 : 0));
  const [behindMs, aheadMs] = [-Math.min(...apartMs), Math.max(...apartMs)];
  const mostMs = Math.max(behindMs, aheadMs);
  if (clockWindowMs === 0 || mostMs <= clockWindowMs) return "granted";
  const where = `${Math.round(mostMs)} ms ${aheadMs > behindMs ? "ahead of" : "behind"}`;
  return `granted, but its clock is ${where} that of another node, so the two do not count together (see clockWindowMs, ${clockWindowMs} ms)`;
}

/** Reports on nodes that were not asked for a vote, from their states. */
export function reportsOfStates(states: readonly FleetNodeState[]): NodeReport[] {
  return states.map(({ node, state, detail }) => ({
    node,
    verdict: state === "admitted" ? "unanswered" : "faulted",
    latencyMs: undefined,
    reason: REASONS[state] ?? state,
    detail: SENTENCES[state]?.(detail) ?? detail,
  }));
}

/** Where the reason is not the state itself. */
const REASONS: Partial<Record<FleetNodeState["state"], string>> = {
  unadmitted: "not-admitted",
  connecting: "unreachable",
};
/** Where the detail alone does not say it. */
const SENTENCES: Partial<Record<FleetNodeState["state"], (detail: string) => string>> = {
  quarantined: (detail) => `in quarantine: ${detail}, when all it may have forgotten has expired`,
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

function refusalDetail(vote: Refused, { nodeKeys, tauUs, clockWindowMs }: Asked): string {
  switch (vote.reason) {
    case "held":
      return `${named(nodeKeys, vote.key)}held by ${printable(vote.holder)} for ${lifetime(vote.remainingMs)}`;
    case "stale":
      return staleDetail(vote.fence, outOfReachMs(vote, clockWindowMs));
    case "clock":
      return clockDetail((vote.nowUs - tauUs) / 1_000, clockWindowMs);
    case "unadmitted":
      return "lost its memory (restarted, flushed or promoted) and is not admitted yet";
    case "quarantined":
      return `in quarantine for ${Math.ceil((vote.untilUs - vote.nowUs) / 1_000)} ms more, until all it may have forgotten has expired`;
    case "missing":
      return `${named(nodeKeys, vote.key)}no longer held here${vote.holder === undefined ? "" : `, but by ${printable(vote.holder)}`}`;
  }
}

function staleDetail(fence: number, aheadMs: number | undefined): string {
  return aheadMs === undefined
    ? `has already accepted fence ${fence}, which is not smaller than the one proposed`
    : `its fences are ${Math.round(aheadMs)} ms ahead of its clock (fence ${fence}), and no larger one is accepted before it has caught up: its clock was ahead, and was corrected`;
}

/** A request that came late looks like a node's clock that is ahead: the node compares τ with its own time of arrival. */
export function clockDetail(aheadMs: number, clockWindowMs: number): string {
  const by = `${Math.abs(Math.round(aheadMs))} ms`;
  if (Math.abs(aheadMs) <= clockWindowMs) return "the fence that was proposed is too far ahead of its clock";
  return aheadMs > 0
    ? `its clock is ${by} ahead of the other nodes', or the request came so late (see clockWindowMs, ${clockWindowMs} ms)`
    : `its clock is ${by} behind the other nodes' (see clockWindowMs, ${clockWindowMs} ms)`;
}

/** A lock without a ttl is of another program, and does not expire. */
function lifetime(remainingMs: number): string {
  return remainingMs < 0 ? "ever (it has no ttl)" : `${remainingMs} ms more`;
}

function named(keys: readonly string[], index: number): string {
  return keys.length > 1 ? `${printableJson(keys[index])} ` : "";
}
