/** Diagnoses a failed attempt from its votes, for the next attempt and for the final error. */
import { medianOf } from "../clock/node-time.ts";
import { canVote } from "../errors.ts";
import { ownerIn } from "../node/holder-parts.ts";
import type { Vote } from "../node/lock-node.ts";
import type { RefusalKind } from "./attempt.ts";
import type { ClientContext } from "./context.ts";
import type { Denial } from "./contract.ts";
import { type Ballot, isHeldVote, outOfReachMs, reportsForAll, reportsOfTally, termsOf } from "./report.ts";
import { quorumOf } from "../node/quorum.ts";
import type { Tally } from "./tally.ts";

const NO_KEYS: readonly string[] = [];

export function denialOf(
  tally: Tally,
  nodeKeys: readonly string[],
  { clock, rules }: Pick<ClientContext, "clock" | "rules">,
  isRepeat: boolean,
): Denial {
  const { nodeTimeoutMs, clockWindowMs } = rules;
  const { votes } = tally;
  const quorum = quorumOf(votes.length);
  const latencies = votes.flatMap((vote) => (vote?.kind === "faulted" ? [] : (vote?.tookMs ?? [])));
  const lasting = votes.filter((vote) => vote?.kind === "faulted" && vote.isLasting === true);
  return {
    kind: "denied",
    why: reasonOf(tally, clockWindowMs, isRepeat),
    isLasting: lasting.length > Math.max(0, votes.length - quorum),
    isSilent: votes.every((vote) => vote?.kind === "faulted" && vote.reason === "timeout"),
    freeInMs: freeInMs(tally, quorum),
    roundTripMs: Math.min(medianOf(latencies) ?? 1, nodeTimeoutMs), // C7: longer means a paused process.
    ahead: placeInQueue(tally),
    heldNodeKeys: nodeKeys.length > 1 ? heldNodeKeysOf(tally, nodeKeys) : NO_KEYS,
    tally,
    reports: () => reportsOfTally(tally, nodeKeys, clock.coarseNow() - tally.t0),
  };
}

/** Q5: the denial that all calls share which start in the nodes' queue, without an attempt. */
export function queuedDenial({ rules, voters }: ClientContext): Denial {
  const detail = "was asked for a place in the queue of the key, and not yet for the lock";
  return {
    kind: "denied",
    why: "held",
    isLasting: false,
    freeInMs: undefined,
    roundTripMs: rules.nodeTimeoutMs / 4,
    ahead: 0,
    heldNodeKeys: NO_KEYS,
    reports: () => reportsForAll(voters.nodes, { verdict: "unanswered", reason: "pending", detail }),
  };
}

function reasonOf({ won, votes }: Ballot, clockWindowMs: number, isRepeat: boolean): RefusalKind {
  const quorum = quorumOf(votes.length);
  if (won) return "slow";
  // C4: the clocks of the nodes that granted do not agree.
  if (votes.filter((vote) => vote?.kind === "granted").length >= quorum) return "unreachable";
  const behind = votes.filter((vote) => isBehind(vote, clockWindowMs, isRepeat)).length;
  const open = votes.filter((vote) => vote === undefined || vote.kind === "granted").length;
  if (behind > 0 && behind + open >= quorum) return "stale";
  if (votes.filter((vote) => canVote(termsOf(vote, true, clockWindowMs))).length < quorum)
    return "unreachable";
  const holders = votes.filter(isHeldVote).map(({ holder }) => holder);
  if (holders.some((holder) => holders.filter((each) => each === holder).length >= quorum)) return "held";
  // No grant and only one holder in sight: that holder has the lock.
  return new Set(holders).size === 1 && !votes.some((vote) => vote?.kind === "granted") ? "held" : "split";
}

/** C6: whether a larger fence or a better τ would win this vote. A node that refuses τ twice has a wrong clock. */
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
