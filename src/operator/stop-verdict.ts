/** Decides whether a server of a quorum may stop without costing any client a call or a lease. Pure. Used by `ok-to-stop` and `doctor`. */
import type { ServerClock } from "../clock/server-clock.ts";
import { fits, quorumOf, type Terms } from "../rules.ts";
import { isUnreachable } from "../redis/trouble.ts";
import { counted } from "../support/text.ts";
import { formatDuration } from "./duration.ts";
import type { Group, Member } from "./onlooker.ts";
import type { NodeHealth } from "./verdict.ts";

/** After a quarantine, a client may still have to reconnect, which it tries every second. */
const SETTLE_MS = 1_000;

export interface ServerReadiness {
  readonly server: { readonly node: string; readonly clock: ServerClock };
  /** `votes` for every client. `stopped`: nothing listens at its address. `silent`: it doesn't reply. `unfit`: it replies, and needs an operator. */
  readonly state: "votes" | "quarantined" | "unadmitted" | "unfit" | "silent" | "stopped";
  readonly detail: string;
  /** Until every client uses it; undefined unless waiting gets it there. */
  readonly readyInMs: number | undefined;
}

export interface Readiness {
  readonly servers: readonly ServerReadiness[];
  readonly terms: Terms;
}

export interface StopVerdict {
  readonly isOk: boolean;
  readonly reason: string;
  /** Whether a majority replies. */
  readonly hasQuorum: boolean;
}

export interface Assumptions {
  /** Of a client that the servers don't know. */
  readonly quarantineTtlMs?: number | undefined;
  /** Clients that last ran longer ago are gone for good. */
  readonly seenWithinMs?: number | undefined;
}

/** The quarantine of some clients. `ranMsAgo` is set if a server has recorded their last run. */
interface Clients {
  readonly quarantineMs: number;
  readonly ranMsAgo?: number;
}

/** How each server of one quorum stands with the clients that have the longest quarantine. */
export function readinessOf(
  { fleet, members }: Group,
  { quarantineTtlMs = 0, seenWithinMs = Infinity }: Assumptions = {},
): Readiness {
  const nowUs = fleet.timeUs(fleet.clock.coarseNow());
  const seen = (fleet.upkeep?.lists.runs ?? [])
    .map(({ quarantineMs, atUs }) => ({ quarantineMs, ranMsAgo: Math.max(0, nowUs - atUs) / 1_000 }))
    .filter(({ ranMsAgo }) => ranMsAgo <= seenWithinMs)
    .sort((a, b) => a.ranMsAgo - b.ranMsAgo);
  const servers = members.map((member) => {
    const { name: node, clock, table } = member.voter;
    const own = { quarantineMs: Math.max(quarantineTtlMs, fleet.upkeep?.horizonMs(table.head?.dateUs) ?? 0) };
    const longest = [...seen, own].reduce((one, other) =>
      other.quarantineMs > one.quarantineMs ? other : one,
    );
    return { server: { node, clock }, ...standingOf(member, longest) };
  });
  return { servers, terms: fleet.terms };
}

function standingOf(
  { voter: { table, found }, health }: Member,
  { quarantineMs, ranMsAgo }: Clients,
): Omit<ServerReadiness, "server"> {
  const { state } = health;
  if (state === "unadmitted")
    return { state, detail: "waits for a client to begin its quarantine", readyInMs: Infinity };
  if (state === "admitted" || state === "quarantined") {
    const ran = ranMsAgo === undefined ? "" : ` that last ran ${formatDuration(ranMsAgo)} ago`;
    // The incarnation's date includes what a failover adds (M2).
    const leftMs = quarantineMs - (Number(found?.nowUs) - Number(table.incarnation?.dateUs)) / 1_000;
    const readyInMs = Math.max(0, leftMs + SETTLE_MS);
    if (leftMs > 0)
      return {
        state: "quarantined",
        detail: `is in quarantine for ${formatDuration(leftMs)} more, for clients with quarantineTtlMs ${quarantineMs}${ran}`,
        readyInMs,
      };
    return {
      state: "votes",
      detail:
        readyInMs > 0
          ? `votes, and clients need ${formatDuration(readyInMs)} more to restore their locks on it`
          : "votes for every client",
      readyInMs,
    };
  }
  return outOf(health);
}

function outOf({ state, cause, detail }: NodeHealth): Omit<ServerReadiness, "server"> {
  const isSilent =
    state !== "excluded" &&
    (cause === undefined || isUnreachable(cause) || cause === "dial-given-up" || cause === "other");
  if (!isSilent) return { state: "unfit", detail: `does not vote: ${detail}`, readyInMs: undefined };
  return {
    state: cause === "nothing-listens" ? "stopped" : "silent",
    detail: `does not reply: ${detail}`,
    readyInMs: undefined,
  };
}

/** Whether the `named` servers may stop together. Without any: whether any one server may. */
export function stopVerdict(
  { servers, terms }: Readiness,
  named: readonly ServerReadiness[] = [],
): StopVerdict {
  const quorum = quorumOf(servers.length);
  const hasQuorum = servers.filter(({ state }) => state !== "stopped" && state !== "silent").length >= quorum;
  const who = named.length === 0 ? "any one server" : named.map(({ server }) => server.node).join(" and ");
  // If most servers are silent, this host may be cut off from a quorum that works.
  const isDead = ({ state }: ServerReadiness) => state === "stopped" || (state === "silent" && hasQuorum);
  if (named.length > 0 && named.every(isDead))
    return { isOk: true, reason: `${who} may stop: already down`, hasQuorum };
  const staying = servers.filter((each) => !named.includes(each));
  const voters = staying.filter(({ readyInMs }) => readyInMs === 0);
  const rests = named.length > 0 ? [voters] : voters.map((gone) => voters.filter((each) => each !== gone));
  const left = rests[0]?.length ?? 0;
  const count = `${counted(left, "server")} would vote for every client, ${quorum} needed`;
  const refusal = (why: string): StopVerdict => {
    const subject = named.length === 0 ? "the next server" : who;
    return { isOk: false, reason: `${subject} may not stop: ${why}`, hasQuorum };
  };
  // One at a time, even with a spare: a lease may be on only a bare majority.
  const obstacles = staying.filter(({ readyInMs }) =>
    readyInMs === undefined ? left < quorum : readyInMs > 0,
  );
  if (obstacles.length > 0)
    return refusal(obstacles.map(({ server, detail }) => `${server.node} ${detail}`).join("; "));
  if (left < quorum) return refusal(`only ${count}`);
  const clocks = rests.map((rest) => rest.map(({ server }) => server.clock));
  if (clocks.some((each) => agreeing(each, terms) < quorum))
    return refusal(
      `fewer than ${quorum} of the remaining clocks would agree within ${terms.clockWindowMs} ms`,
    );
  return { isOk: true, reason: `${who} may stop: ${count}`, hasQuorum };
}

/** C2: the largest number of these clocks whose votes may count together. */
export function agreeing(clocks: readonly Pick<ServerClock, "low" | "high">[], terms: Terms): number {
  const near = (first: (typeof clocks)[number]) =>
    clocks.filter(
      ({ low, high }) => high >= first.low && fits(Math.max(low, first.high), -Infinity, first.high, terms),
    );
  return Math.max(0, ...clocks.map((first) => near(first).length));
}
