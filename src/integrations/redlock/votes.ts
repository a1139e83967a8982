/** redlock's statistics of an attempt, built from node reports. */
import { inspect } from "node:util";

import { AcquireTimeoutError, LockerClosedError, type NodeReport } from "../../errors.ts";
import type { ReleaseReport } from "../../quorum/lock.ts";
import { quorumOf } from "../../rules.ts";
import type { Client } from "./clients.ts";
import { type ExecutionStats, ResourceLockedError } from "./errors.ts";

/** A server's vote, by the index of its client; undefined if it did not vote. */
export type VoteOf = (index: number) => "for" | Error | undefined;

/** Clients have passwords, and logs print errors with their statistics. The votes are getters, which `inspect` does not call. */
export function statsOf(clients: readonly Client[], voteOf: VoteOf): ExecutionStats {
  const [votesFor, votesAgainst] = [new Set<Client>(), new Map<Client, Error>()];
  clients.forEach((client, index) => {
    const vote = voteOf(index);
    if (vote === "for") votesFor.add(client);
    else if (vote !== undefined) votesAgainst.set(client, vote);
  });
  const sizes = { membershipSize: clients.length, quorumSize: quorumOf(clients.length) };
  const stats = {
    ...sizes,
    get votesFor() {
      return votesFor;
    },
    get votesAgainst() {
      return votesAgainst;
    },
  };
  return Object.defineProperty(stats, inspect.custom, {
    value: () => ({ ...sizes, votesFor: votesFor.size, votesAgainst: [...votesAgainst.values()] }),
  });
}

export function votesIn(reports: readonly NodeReport[], resourceCount: number): VoteOf {
  return (index) => {
    const report = reports[index];
    if (report === undefined || report.verdict === "unanswered") return undefined;
    return report.verdict === "granted" ? "for" : voteError(report, resourceCount);
  };
}

/** The error of a call that timed out in the local queue has no reports, because it asked no server. */
export function votesInError(error: Error, resourceCount: number): VoteOf {
  const reports = "nodes" in error ? (error.nodes as readonly NodeReport[]) : [];
  if (reports.length > 0) return votesIn(reports, resourceCount);
  if (error instanceof LockerClosedError) return () => new Error(CONNECTION_CLOSED);
  return () => (error instanceof AcquireTimeoutError ? lockedError(error.message, resourceCount) : undefined);
}

/** After a confirmed release, nodes that have not replied count as not voting. */
export function votesOnRelease(
  { outcome, uncertain }: ReleaseReport,
  nodes: readonly { readonly name: string }[],
  resourceCount: number,
): VoteOf {
  return (index) => {
    const name = nodes[index]?.name ?? "";
    if (outcome === "expired") return lockedError(`${name}: it had expired`, resourceCount);
    if (!uncertain.includes(name)) return "for";
    return outcome === "uncertain" ? new Error(`${name}: did not confirm the release`) : undefined;
  };
}

/** ioredis's message for a request on a closed connection. */
const CONNECTION_CLOSED = "Connection is closed.";

/** Uses the familiar messages of redlock and ioredis, with the report as cause. */
function voteError({ node, reason, detail }: NodeReport, resourceCount: number): Error {
  const report = `${node}: ${detail}`;
  if (reason === "held" || reason === "missing") return lockedError(report, resourceCount);
  if (reason === "unreachable") return new Error(CONNECTION_CLOSED, { cause: new Error(report) });
  return new Error(report);
}

function lockedError(report: string, resourceCount: number): ResourceLockedError {
  const message = `The operation was applied to: 0 of the ${resourceCount} requested resources.`;
  return new ResourceLockedError(message, { cause: new Error(report) });
}
