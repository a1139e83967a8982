/** Describes answers for errors and events. The texts are for operators, so they cite no rule numbers. */
import type { NodeReport } from "../errors.ts";
import { isKnown, leadUs, type Claim } from "../rules.ts";
import { explained, type FleetNodeState, type Standing, stateOf } from "../single/standing.ts";
import type { Answer, Fault } from "../single/voter.ts";
import { withCause } from "../support/cause.ts";
import { printable, printableJson } from "../support/text.ts";
import type { Grant, Refusal } from "../table/calls.ts";
import { OTHER_TYPE } from "../table/snapshot.ts";
import type { Fleet } from "./fleet.ts";
import type { Replies } from "./reads.ts";
import type { Round } from "./round.ts";

type Said = Omit<NodeReport, "node" | "latencyMs">;

const GRANTED: Said = { verdict: "granted", reason: "granted", detail: "granted" };
const PENDING: Said = {
  verdict: "unanswered",
  reason: "pending",
  detail: "had not answered when the others had decided",
};
const FREE = { reason: "free", detail: "free" };
const NOT_ASKED: Said = { verdict: "unanswered", reason: "not-asked", detail: "was not asked" };

/** `claim`: that of the lease, if the round was for one. */
export function reportsOf(fleet: Fleet, round: Round | undefined, claim?: Claim): NodeReport[] {
  return (round?.answers ?? []).map((answer, server) => {
    const { cause, ...said } = round && answer ? saidIn(answer, server, fleet, round, claim) : PENDING;
    const latencyMs = said.verdict === "faulted" ? undefined : round?.tookMs[server];
    return withCause({ node: fleet.voters[server]?.name ?? "", ...said, latencyMs }, cause);
  });
}

function saidIn(answer: Answer, server: number, fleet: Fleet, round: Round, claim: Claim | undefined): Said {
  if (answer.reason === undefined)
    return round.win ? GRANTED : (whyUncounted(answer, fleet, round, claim) ?? GRANTED);
  if (answer.reason === "missing" && hasLostData(fleet, server, claim))
    return refused("missing", "no longer held here: it has restarted or lost its data");
  if ("nowUs" in answer) return { verdict: "refused", ...refusalOf(answer, fleet, round) };
  return faultOf(answer, fleet.voters[server]?.name ?? "", fleet.clock.coarseNow());
}

function hasLostData({ upkeep }: Fleet, server: number, claim: Claim | undefined): boolean {
  const head = upkeep?.voters[server]?.table.head;
  return head !== undefined && claim !== undefined && head.dateUs > claim.fence;
}

function faultOf({ reason, detail, cause, standing }: Fault, node: string, now: number): Said {
  if (standing === undefined) return { verdict: "faulted", reason, detail: printable(detail), cause };
  const { quarantine, takes } = standing;
  if (takes === "all" && standing.kind === "votes") return NOT_ASKED;
  if (quarantine === undefined)
    return saidOfState(stateOf(node, { ...standing, state: standing.state ?? "unadmitted" }, undefined, now));
  const leftMs = Math.ceil(quarantine.endsAt - now);
  const why = explained(node, quarantine) || ", until all it may have forgotten has expired";
  const text =
    leftMs > 0 ? `in quarantine for ${leftMs} ms more${why}` : "was in quarantine at the last attempt";
  return { verdict: "refused", reason: "quarantined", detail: text, quarantineCause: quarantine.cause };
}

function whyUncounted(vote: Grant, fleet: Fleet, round: Round, claim: Claim | undefined): Said | undefined {
  const isKept = claim !== undefined && isKnown(vote, claim);
  const { isOld, name } = vote.incarnation;
  if (claim !== undefined && !isKept && (round.isGone || isOld !== false))
    return refused(
      "missing",
      claim.stamps.some((stamp) => stamp?.name === name) ? "no longer held here" : RESTARTED,
    );
  if (isOld === false)
    return refused("quarantined", "in quarantine, until all it may have forgotten has expired");
  return fleet.terms.servers === 1 ? undefined : whyUnfit(vote, fleet, round, isKept && !claim.isAdoption);
}

/** C2 */
function whyUnfit(
  vote: Grant,
  fleet: Fleet,
  { t0, votes, tookMs }: Round,
  isKept: boolean,
): Said | undefined {
  const { clockWindowMs } = fleet.terms;
  const aheadMs = (vote.nowUs - fleet.timeUs(t0)) / 1_000;
  if (clockWindowMs > 0 && Math.abs(aheadMs) > clockWindowMs / 2 && !areClose(votes, clockWindowMs))
    return refused("clock", clockDetail(aheadMs, clockWindowMs, tookMs[vote.server]));
  const markUs = vote.mark - vote.nowUs;
  if (isKept || markUs <= leadUs(fleet.terms)) return undefined;
  return refused(
    "fence-ahead",
    `its fences are ${Math.round(markUs / 1_000)} ms ahead of its clock (fence ${vote.mark}), and no larger one is accepted before it has caught up: its clock was ahead, and was corrected`,
  );
}

function refused(reason: string, detail: string): Said {
  return { verdict: "refused", reason, detail };
}

const RESTARTED =
  "it has restarted or lost its data since it granted the lock, so another client may have held the key";

function areClose(votes: readonly Grant[], windowMs: number): boolean {
  const times = votes.map(({ nowUs }) => nowUs);
  return Math.max(...times) - Math.min(...times) <= windowMs * 1_000;
}

function refusalOf(
  refusal: Refusal,
  fleet: Fleet,
  { keys, t0, tookMs, answers }: Round,
): Omit<Said, "verdict"> {
  const { reason, nowUs, key = 0, holder = OTHER_TYPE, remainingMs = 0 } = refusal;
  const named = keys.length > 1 ? `${printableJson(keys[key])} ` : "";
  switch (reason) {
    case "held":
    case "foreign":
      return heldBy(holder, remainingMs, named);
    case "reserved":
      return {
        reason: "held",
        detail: `${named}reserved for ${printable(holder)}, which has waited longer, for ${remainingMs} ms more`,
      };
    case "missing":
      return { reason, detail: `${named}no longer held here` };
    case "revoked":
      return { reason: "missing", detail: `${named}no longer held here: it was released by force` };
    case "kept":
      return { reason: "missing", detail: `${named}another process has adopted it` };
    case "late": {
      const aheadMs = (nowUs - fleet.timeUs(t0)) / 1_000;
      return {
        reason: "clock",
        detail: clockDetail(aheadMs, fleet.terms.clockWindowMs, tookMs[answers.indexOf(refusal)]),
      };
    }
    case "quarantined":
      return { reason, detail: "in quarantine, until all it may have forgotten has expired" };
    case "changed":
      return {
        reason: "unadmitted",
        detail: "lost its memory (restarted, flushed or promoted) and is not admitted yet",
      };
  }
}

function heldBy(holder: string, remainingMs: number, named = ""): Omit<Said, "verdict"> {
  const lifetime = remainingMs === Infinity ? "ever (it has no ttl)" : `${remainingMs} ms more`;
  return {
    reason: "held",
    detail: `${named}held by ${printable(holder)} for ${lifetime}`,
    holder,
    remainingMs,
  };
}

/** Of a read of one key. */
export function reportsOfReads(fleet: Fleet, replies: Replies): NodeReport[] {
  return fleet.voters.map(({ name: node }, server) => {
    const standing = fleet.standings[server] as Standing;
    const saidOf = (reply: Replies[number]): Said => {
      if (standing.kind !== "votes")
        return faultOf({ reason: "withheld", detail: "", standing }, node, fleet.clock.coarseNow());
      if (reply?.reason !== undefined) return faultOf(reply, node, 0);
      const { holder, remainingMs = 0 } = reply?.keys[0] ?? {};
      return reply
        ? { verdict: "refused", ...(holder === undefined ? FREE : heldBy(holder, remainingMs)) }
        : PENDING;
    };
    const { cause, ...said } = saidOf(replies[server]);
    return withCause({ node, ...said, latencyMs: undefined }, cause);
  });
}

/** A late request looks like a clock that is ahead. */
export function clockDetail(aheadMs: number, clockWindowMs: number, tookMs = 0): string {
  const [by, see] = [`${Math.abs(Math.round(aheadMs))} ms`, `(see clockWindowMs, ${clockWindowMs} ms)`];
  if (aheadMs < 0) return `its clock is ${by} behind the other nodes' ${see}`;
  return aheadMs <= tookMs + clockWindowMs / 2
    ? `the request came ${by} late, as after a stall of this process, the network or the server ${see}`
    : `its clock is ${by} ahead of the other nodes', or the request came so late ${see}`;
}

/** Reports on nodes that were not asked for a vote, from their states. */
export function reportsOfStates(states: readonly FleetNodeState[]): NodeReport[] {
  return states.map((state) => {
    const { cause, ...said } = saidOfState(state);
    return withCause({ node: state.node, ...said, latencyMs: undefined }, cause);
  });
}

function saidOfState({ state, detail, cause, quarantine }: FleetNodeState): Said {
  const [reason, text] = {
    admitted: [state, detail],
    excluded: [state, detail],
    unadmitted: ["not-admitted", detail],
    quarantined: [state, `in quarantine: ${detail}`],
    unreachable: [state, `not connected: ${detail}`],
    connecting: ["unreachable", "not connected yet"],
  }[state] as [string, string];
  const verdict = state === "admitted" ? "unanswered" : "faulted";
  return { verdict, reason, detail: text, cause, ...(quarantine && { quarantineCause: quarantine.cause }) };
}

/** The reasons of a node that has yet to be admitted: its own refusal, and the client's. */
export const AWAITS_ADMISSION: readonly NodeReport["reason"][] = ["unadmitted", "not-admitted"];
