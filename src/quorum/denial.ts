/** Diagnoses a failed attempt from its votes, for the next attempt and for the final error. */
import { medianOf } from "../clock/node-time.ts";
import { agreeing, leadMs } from "../clock/validity.ts";
import { canVote } from "../errors.ts";
import { fenceIn, ownerIn } from "../node/holder-parts.ts";
import type { Vote } from "../node/lock-node.ts";
import { isReservation } from "../node/format/claims.ts";
import type { Abandoned } from "./abandoned.ts";
import type { RefusalKind } from "./attempt.ts";
import type { ClientContext } from "./context.ts";
import type { Denial, Split } from "./contract.ts";
import {
  AWAITS_ADMISSION,
  type Ballot,
  isClockVote,
  isHeldVote,
  outOfReachMs,
  reportsForAll,
  reportsOfTally,
  termsOf,
} from "./report.ts";
import { quorumOf } from "../node/majority.ts";
import type { Tally } from "./tally.ts";

const NO_KEYS: readonly string[] = [];

export function denialOf(
  tally: Tally,
  nodeKeys: readonly string[],
  { clock, rules }: Pick<ClientContext, "clock" | "rules">,
  isRepeat: boolean,
  abandoned?: Abandoned,
): Denial {
  const { nodeTimeoutMs, clockWindowMs } = rules;
  const { votes } = tally;
  const quorum = quorumOf(votes.length);
  const latencies = votes.flatMap((vote) => (vote?.kind === "faulted" ? [] : (vote?.tookMs ?? [])));
  const lasting = votes.filter((vote) => vote?.kind === "faulted" && vote.isLasting === true);
  const why = reasonOf(tally, clockWindowMs, isRepeat);
  const [blocker] = valuesOn(quorum, votes);
  return {
    kind: "denied",
    why,
    showsHolder: blocker !== undefined && isLock(blocker) && abandoned?.has(blocker) !== true,
    blocker,
    split: why === "split" ? splitOf(tally) : undefined,
    isRepeat,
    isLostTiebreak: isLostTiebreak(tally),
    hindrance:
      why === "unreachable" ? hindranceOf(tally, clockWindowMs, clock.coarseNow() - tally.t0) : undefined,
    isLasting: lasting.length > Math.max(0, votes.length - quorum),
    isSilent: votes.every(isTimeout),
    freeInMs: freeInMs(tally, quorum),
    // A time above the node timeout means a paused process, and is no round trip (C7).
    roundTripMs: Math.min(medianOf(latencies) ?? 1, nodeTimeoutMs),
    ahead: placeInQueue(tally),
    heldNodeKeys: nodeKeys.length > 1 ? heldNodeKeysOf(tally, nodeKeys) : NO_KEYS,
    tally,
    reports: () => reportsOfTally(tally, nodeKeys, clock.coarseNow() - tally.t0),
  };
}

/** The denial that all calls share which start in the nodes' queue, without an attempt (Q5). */
export function queuedDenial({ rules, voters }: ClientContext): Denial {
  const detail = "was asked for a place in the queue of the key, and not yet for the lock";
  return {
    kind: "denied",
    why: "held",
    showsHolder: true,
    isLasting: false,
    freeInMs: undefined,
    roundTripMs: rules.nodeTimeoutMs / 4,
    ahead: 0,
    heldNodeKeys: NO_KEYS,
    reports: () => reportsForAll(voters.nodes, { verdict: "unanswered", reason: "pending", detail }),
  };
}

function reasonOf(ballot: Ballot, clockWindowMs: number, isRepeat: boolean): RefusalKind {
  const { won, votes } = ballot;
  const quorum = quorumOf(votes.length);
  if (won) return "slow";
  // A quorum granted and the attempt still failed, so the clocks of those nodes do not agree (C4).
  if (votes.filter((vote) => vote?.kind === "granted").length >= quorum) return "unreachable";
  const behind = votes.filter((vote) => isBehind(vote, clockWindowMs, isRepeat)).length;
  const open = votes.filter((vote) => vote === undefined || vote.kind === "granted").length;
  if (behind > 0 && behind + open >= quorum) return "stale";
  if (votes.filter((vote) => canVote(termsOf(vote, true, clockWindowMs))).length < quorum)
    return "unreachable";
  return valuesOn(quorum, votes).length > 0 || isLostTiebreak(ballot) ? "held" : "split";
}

/** Whether a quorum voted in time, so that other clients stood in the way, and not the nodes. */
export function hadQuorum({ why }: Denial): boolean {
  return why !== "unreachable" && why !== "slow";
}

/** The values that at least `count` nodes have under a key. */
export function valuesOn(count: number, votes: Ballot["votes"]): string[] {
  const values = votes.filter(isHeldVote).map(({ holder }) => holder);
  return values.filter((value) => values.filter((each) => each === value).length >= count);
}

function splitOf({ votes, tauUs }: Tally): Split {
  const nodesWith = (is: (vote: Vote | undefined) => boolean) =>
    [...votes.keys()].filter((index) => is(votes[index]));
  const rivals = valuesOn(1, votes).filter(isLock);
  const granted = nodesWith((vote) => vote?.kind === "granted");
  const hasFreeNode =
    granted.length > 0 || votes.some((vote) => vote?.kind === "refused" && vote.reason === "stale");
  return {
    rivals,
    oldestMs: Math.max(0, ...rivals.map((value) => tauUs - (fenceIn(value) ?? tauUs))) / 1_000,
    granted,
    silent: nodesWith((vote) => vote === undefined || isTimeout(vote)),
    isShutOut: !hasFreeNode && rivals.length >= quorumOf(votes.length),
  };
}

function isLock(value: string): boolean {
  return !isReservation(value);
}

function isLostTiebreak({ votes, asked }: Ballot): boolean {
  return votes.some(isHeldVote) && votes.some((vote, index) => vote === undefined && asked[index] !== true);
}

function isTimeout(vote: Vote | undefined): boolean {
  return vote?.kind === "faulted" && vote.reason === "timeout";
}

/** A time that misses its limit by no more than the attempt's age may only have been late. Beyond that, a clock is wrong. */
function hindranceOf({ votes, tauUs }: Tally, clockWindowMs: number, ageMs: number): Denial["hindrance"] {
  const quorum = quorumOf(votes.length);
  const lateMsMax = leadMs(clockWindowMs) + ageMs;
  const mayVoteNext = (vote: Vote | undefined): boolean => {
    const terms = termsOf(vote, true, clockWindowMs);
    if (canVote(terms) || AWAITS_ADMISSION.includes(terms.reason)) return true;
    if (vote?.kind === "faulted") return vote.reason === "unreachable" && vote.sent; // Its connection ended.
    if (vote?.kind === "refused" && vote.reason === "quarantined")
      return (vote.untilUs - vote.nowUs) / 1_000 <= lateMsMax;
    const offMs = isClockVote(vote)
      ? Math.abs(vote.nowUs - tauUs) / 1_000
      : outOfReachMs(vote, clockWindowMs);
    return offMs !== undefined && offMs <= lateMsMax;
  };
  const grantsUs = votes.flatMap((vote) => (vote?.kind === "granted" ? vote.nowUs : []));
  const others = votes.filter((vote) => vote?.kind !== "granted");
  const able = agreeing(grantsUs, lateMsMax) + others.filter(mayVoteNext).length;
  if (able >= quorum) return "passing";
  return able + votes.filter(isTimeout).length >= quorum ? "silence" : undefined;
}

/** Whether a larger fence or a corrected time would win this vote. A node that refuses the time twice has a wrong clock (C6). */
function isBehind(vote: Vote | undefined, clockWindowMs: number, isRepeat: boolean): boolean {
  if (vote?.kind !== "refused") return false;
  if (vote.reason === "clock") return !isRepeat;
  return vote.reason === "stale" && outOfReachMs(vote, clockWindowMs) === undefined;
}

export function heldNodeKeysOf({ votes }: Ballot, keys: readonly string[]): readonly string[] {
  const held = new Set(votes.filter(isHeldVote).map(({ key }) => key));
  return keys.filter((_, index) => held.has(index));
}

/** The best place that a node reported. Undefined for a holder of another library, which sends no notice. */
function placeInQueue({ votes }: Ballot): number | undefined {
  const held = votes.filter(isHeldVote);
  if (held.some(({ holder }) => ownerIn(holder) === undefined)) return undefined;
  const places = held.flatMap(({ ahead }) => (ahead === undefined ? [] : [ahead]));
  return places.length === 0 ? undefined : Math.min(...places);
}

/** When a quorum will be free. A node that did not reply may hold the key indefinitely. */
function freeInMs({ votes }: Ballot, quorum: number): number | undefined {
  const waits = votes.map((vote) => {
    if (vote?.kind === "granted") return 0;
    if (isHeldVote(vote) && vote.remainingMs >= 0) return vote.remainingMs;
    return vote?.kind === "refused" && vote.reason === "stale" ? 0 : Infinity;
  });
  const wait = waits.sort((a, b) => a - b)[quorum - 1];
  return wait === undefined || wait === Infinity ? undefined : wait;
}
