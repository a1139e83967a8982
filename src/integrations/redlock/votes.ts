/** redlock's statistics of an attempt, built from node reports. */
import { inspect } from "node:util";

import { AcquireTimeoutError, LockerClosedError, type NodeReport } from "../../errors.ts";
import type { ReleaseReport } from "../../quorum/lock.ts";
import { quorumOf } from "../../rules.ts";
import type { Client } from "./clients.ts";
import { type ExecutionStats, ResourceLockedError } from "./errors.ts";

/** A server's vote, by the index of its client; undefined if it did not vote. */
export type VoteOf = (index: number) => "for" | Error | undefined;

export function statsOf(clients: readonly Client[], voteOf: VoteOf): ExecutionStats {
  return new Stats(clients, voteOf);
}

/** Clients have passwords, and logs print errors with their statistics. The votes are getters, which `inspect` does not call. */
class Stats implements ExecutionStats {
  readonly membershipSize: number;
  readonly quorumSize: number;
  declare readonly votesFor: Set<Client>;
  declare readonly votesAgainst: Map<Client, Error>;
  readonly #for = new Set<Client>();
  readonly #against = new Map<Client, Error>();

  /** Own properties, so that a copy has them. With functions of its own, each object would have another shape. */
  static readonly #FOR = votesBy((stats) => stats.#for);
  static readonly #AGAINST = votesBy((stats) => stats.#against);

  constructor(clients: readonly Client[], voteOf: VoteOf) {
    this.membershipSize = clients.length;
    this.quorumSize = quorumOf(clients.length);
    Object.defineProperty(this, "votesFor", Stats.#FOR);
    Object.defineProperty(this, "votesAgainst", Stats.#AGAINST);
    clients.forEach((client, index) => {
      const vote = voteOf(index);
      if (vote === "for") this.#for.add(client);
      else if (vote !== undefined) this.#against.set(client, vote);
    });
  }

  [inspect.custom](): object {
    const { membershipSize, quorumSize } = this;
    return {
      membershipSize,
      quorumSize,
      votesFor: this.#for.size,
      votesAgainst: [...this.#against.values()],
    };
  }
}

function votesBy(read: (stats: Stats) => unknown): PropertyDescriptor {
  return {
    configurable: true,
    enumerable: true,
    get(this: Stats) {
      return read(this);
    },
  };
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
