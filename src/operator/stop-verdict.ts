/** Decides whether a server of a quorum may stop without costing any client a call or a lease. Pure. Used by `ok-to-stop` and `doctor`. */
import type { ClientGuard } from "../fleet/lists/client-notes.ts";
import { KEPT_MS } from "../fleet/lists/list-record.ts";
import { quorumOf } from "../node/majority.ts";
import { isUnreachable } from "../redis/trouble.ts";
import { counted } from "../support/text.ts";
import { DEFAULT_GUARD, guardsSeen, quarantineLeft, type SeenGuard } from "./client-guards.ts";
import { formatDuration } from "./duration.ts";
import type { CheckedNode } from "./examination.ts";
import type { ServerReport } from "./server-report.ts";
import { bestReason } from "./verdict.ts";

/** After a quarantine, a client may still have to reconnect, which it tries every second, or to read the marker. */
const SETTLE_MS = 1_000;

export interface Assumptions {
  /** Replaces the guesses about clients that have left no note. */
  readonly quarantineTtlMs?: number | undefined;
  /** A client that has not run for longer is gone. */
  readonly seenWithinMs?: number | undefined;
}

export interface ServerReadiness {
  readonly server: Pick<ServerReport, "node" | "offsetMs" | "uncertaintyMs">;
  /** `votes` for every client. `stopped`: nothing listens at its address. `silent`: it doesn't reply. `unfit`: it replies, and needs an operator. */
  readonly state: "votes" | "quarantined" | "unadmitted" | "unfit" | "silent" | "stopped";
  readonly detail: string;
  /** Until every client uses it; undefined unless waiting gets it there. */
  readonly readyInMs: number | undefined;
}

export interface Readiness {
  readonly servers: readonly ServerReadiness[];
  /** The narrowest window of any client; Infinity if none has one. */
  readonly clockWindowMs: number;
  /** The longest `quarantineTtlMs` that was guessed, if any was. */
  readonly guessedTtlMs: number | undefined;
}

export interface StopVerdict {
  readonly isOk: boolean;
  readonly reason: string;
  /** Whether a majority replies. */
  readonly hasQuorum: boolean;
}

type Guard = ClientGuard & Partial<SeenGuard>;

/** How each server of one quorum stands with the clients that the servers have seen, and with `own`. */
export function readinessOf(
  checked: readonly CheckedNode[],
  own: ClientGuard,
  { quarantineTtlMs, seenWithinMs = KEPT_MS }: Assumptions = {},
): Readiness {
  const seen = guardsSeen(checked.flatMap(({ server }) => server.listed.sighting ?? [])).filter(
    ({ isGuess, seenMsAgo }) => seenMsAgo <= seenWithinMs && !(isGuess && quarantineTtlMs !== undefined),
  );
  const given =
    quarantineTtlMs === undefined ? [] : [{ ...DEFAULT_GUARD, quarantineTtlMs, maxTtlMs: quarantineTtlMs }];
  const guesses = seen.filter(({ isGuess }) => isGuess).map((guard) => guard.quarantineTtlMs);
  return {
    servers: checked.map((each) => ({
      server: each.server,
      ...standingOf(each, checked, [own, ...given, ...seen]),
    })),
    clockWindowMs: Math.min(...[own, ...seen].map(({ clockWindowMs }) => clockWindowMs || Infinity)),
    guessedTtlMs: guesses.length === 0 ? undefined : Math.max(...guesses),
  };
}

function standingOf(
  node: CheckedNode,
  all: readonly CheckedNode[],
  guards: readonly Guard[],
): Omit<ServerReadiness, "server"> {
  const { server, trial, incarnation, failoverMs } = node;
  if (isOut(node)) return outOf(node);
  const { sighting } = server.listed;
  const marker = sighting?.marker;
  if (trial.state === "unadmitted" || !sighting || marker === undefined || marker.incarnation !== incarnation)
    return { state: "unadmitted", detail: "waits for a client to begin its quarantine", readyInMs: Infinity };
  const admitted = { ...sighting, marker, failoverMs };
  const others = all.flatMap((other) => (other === node ? [] : (other.server.listed.sighting ?? [])));
  const { leftMs: seenLeftMs, guard } = quarantineLeft(admitted, others, guards);
  const leftMs = Math.max(seenLeftMs, trial.quarantine?.remainingMs ?? -Infinity);
  const restoredInMs = quarantineLeft(admitted, others, guards.map(asGuarded)).leftMs;
  const readyInMs = Math.max(0, Math.max(leftMs, restoredInMs) + SETTLE_MS);
  if (leftMs > 0)
    return {
      state: "quarantined",
      detail: `is in quarantine for ${formatDuration(leftMs)} more${forWhom(guard)}`,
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

/** A `trust` client has no quarantine, but its leases need as long to get back onto an empty server (K4). */
function asGuarded(guard: Guard): Guard {
  return guard.restartGuard === "trust"
    ? { ...guard, restartGuard: "strict", maxTtlMs: guard.quarantineTtlMs }
    : guard;
}

function forWhom(guard: Guard | undefined): string {
  if (guard === undefined) return ", because of a longer lock or a failover";
  const { quarantineTtlMs, seenMsAgo, isGuess } = guard;
  const seen =
    isGuess === false && seenMsAgo !== undefined ? ` that last ran ${formatDuration(seenMsAgo)} ago` : "";
  return `, for clients with quarantineTtlMs ${quarantineTtlMs}${isGuess ? " (a guess)" : seen}`;
}

function isOut({ server, trial }: CheckedNode): boolean {
  return server.trouble !== undefined || (trial.votes !== true && trial.quarantine === undefined);
}

function outOf({ server: { trouble }, trial }: CheckedNode): Omit<ServerReadiness, "server"> {
  const { cause, detail } = trouble ? bestReason(trouble, trial) : { ...trial, cause: undefined };
  const isSilent =
    cause !== undefined && (isUnreachable(cause) || cause === "dial-given-up" || cause === "other");
  if (!isSilent) return { state: "unfit", detail: `does not vote: ${detail}`, readyInMs: undefined };
  return {
    state: cause === "nothing-listens" ? "stopped" : "silent",
    detail: `does not reply: ${detail}`,
    readyInMs: undefined,
  };
}

/** Whether the `named` servers may stop together. Without any: whether any one server may. */
export function stopVerdict(
  { servers, clockWindowMs }: Readiness,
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
  if (!rests.every((rest) => agreeing(rest, clockWindowMs) >= quorum))
    return refusal(`fewer than ${quorum} of the remaining clocks would agree within ${clockWindowMs} ms`);
  return { isOk: true, reason: `${who} may stop: ${count}`, hasQuorum };
}

/** C4: the largest number of these servers whose votes can count together. */
function agreeing(servers: readonly ServerReadiness[], windowMs: number): number {
  const near = ({ server: first }: ServerReadiness) =>
    servers.filter(({ server }) => {
      const aheadMs = server.offsetMs - first.offsetMs;
      return aheadMs >= 0 && aheadMs - server.uncertaintyMs - first.uncertaintyMs <= windowMs;
    });
  return Math.max(0, ...servers.map((first) => near(first).length));
}
