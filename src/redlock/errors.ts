/** redlock's errors and statistics, built from node reports. */
import { helpOn, HoldfastError, LeaseLostError, markErrors, type NodeReport, withCode } from "../errors.ts";
import type { ReleaseReport } from "../protocol/contract.ts";
import { quorumOf } from "../protocol/tally.ts";
import type { RedisClient } from "../redis/connection.ts";
import type { Inspection } from "../node/inspection.ts";

/** The part of an ioredis client that this facade uses. */
export type RedlockClient = RedisClient & {
  readonly status?: string;
  quit?(): Promise<unknown>;
  on?(event: string, listener: () => void): unknown;
};

/** The votes of one attempt, as in redlock. */
export interface ExecutionStats {
  /** How many servers there are. */
  readonly membershipSize: number;
  /** How many of them must agree. */
  readonly quorumSize: number;
  /** The clients of the servers that agreed. */
  readonly votesFor: Set<RedlockClient>;
  /** The clients of the other servers, each with its error. */
  readonly votesAgainst: Map<RedlockClient, Error>;
}

/** The outcome of a release, as in redlock. */
export interface ExecutionResult {
  /** The statistics of each attempt. */
  readonly attempts: readonly Promise<ExecutionStats>[];
  /** When the call began, in ms since the epoch. */
  readonly start: number;
}

/** Another client holds a resource on this node. The message matches redlock's, because programs may compare it. */
export class ResourceLockedError extends HoldfastError {
  override readonly name = "ResourceLockedError";
  readonly code = "RESOURCE_LOCKED" as const;
  readonly help: string = helpOn(this.code);
}

/** An operation did not reach a quorum. `cause` is the holdfast error, with each node's report. */
export class ExecutionError extends HoldfastError {
  override readonly name = "ExecutionError";
  readonly code = "EXECUTION_FAILED" as const;
  readonly help: string = helpOn(this.code);
  /** One entry for each attempt; empty if none was made. */
  readonly attempts: readonly Promise<ExecutionStats>[];

  constructor(
    message: string,
    attempts: readonly Promise<ExecutionStats>[],
    options?: { readonly cause?: unknown },
  ) {
    super(withCode("EXECUTION_FAILED", message), options);
    this.attempts = attempts;
  }
}

markErrors(ResourceLockedError, "RESOURCE_LOCKED");
markErrors(ExecutionError, "EXECUTION_FAILED");

const NO_QUORUM = "The operation was unable to achieve a quorum during its retry window.";

/** Whether the error becomes an `ExecutionError`. Invalid arguments do not. */
export function isOutcome(error: unknown): error is Error & { readonly code: string } {
  return error instanceof HoldfastError && OUTCOMES.includes(error.code);
}

const OUTCOMES = ["ACQUIRE_TIMEOUT", "QUORUM_UNREACHABLE", "QUEUE_FULL", "LEASE_LOST", "LOCKER_CLOSED"];

export function executionErrorOf(error: Error, attempts: ExecutionError["attempts"]): ExecutionError {
  const headline = error instanceof LeaseLostError ? error.message : `${NO_QUORUM}\n${error.message}`;
  return new ExecutionError(headline, attempts, { cause: error });
}

export function reportsIn(error: Error): readonly NodeReport[] {
  return "nodes" in error ? (error.nodes as readonly NodeReport[]) : [];
}

/** A server's vote, by the index of its client; undefined if it did not vote. */
export type VoteOf = (index: number) => "for" | Error | undefined;

export function statsOf(clients: ReadonlySet<RedlockClient>, voteOf: VoteOf): ExecutionStats {
  const [votesFor, votesAgainst] = [new Set<RedlockClient>(), new Map<RedlockClient, Error>()];
  [...clients].forEach((client, index) => {
    const vote = voteOf(index);
    if (vote === "for") votesFor.add(client);
    else if (vote !== undefined) votesAgainst.set(client, vote);
  });
  return { membershipSize: clients.size, quorumSize: quorumOf(clients.size), votesFor, votesAgainst };
}

export function votesIn(reports: readonly NodeReport[], keys: readonly string[]): VoteOf {
  return (index) => {
    const report = reports[index];
    if (report === undefined || report.verdict === "unanswered") return undefined;
    return report.verdict === "granted" ? "for" : voteError(report, keys);
  };
}

/** Votes inferred from inspections. A node whose keys are all free did not vote. */
export function votesSeen(inspections: readonly Inspection[]): VoteOf {
  const keys = inspections.map(({ key }) => key);
  return (index) => {
    const seen = inspections.map(({ nodes }) => nodes[index]);
    const held = seen.find((each) => each?.holder !== undefined);
    if (held !== undefined) return lockedError(`${held.node}: held by ${held.holder}`, keys);
    const silent = seen.find((each) => each?.answered === false);
    return silent && new Error(`${silent.node}: ${silent.detail}`);
  };
}

/** The votes after all connections have closed. */
export const votesOfEnded: VoteOf = () => new Error(CONNECTION_CLOSED);

/** After a confirmed release, nodes that have not replied count as not voting. */
export function votesOnRelease(
  { outcome, uncertain }: ReleaseReport,
  names: readonly string[],
  keys: readonly string[],
): VoteOf {
  return (index) => {
    const name = names[index] ?? "";
    if (outcome === "expired") return lockedError(`${name}: it had expired`, keys);
    if (!uncertain.includes(name)) return "for";
    return outcome === "uncertain" ? new Error(`${name}: did not confirm the release`) : undefined;
  };
}

/** ioredis's message for a request on a closed connection. */
const CONNECTION_CLOSED = "Connection is closed.";

/** Uses the familiar messages of redlock and ioredis, with the report as cause. */
function voteError({ node, reason, detail }: NodeReport, keys: readonly string[]): Error {
  const report = `${node}: ${detail}`;
  if (reason === "held" || reason === "missing") return lockedError(report, keys);
  if (reason === "unreachable") return new Error(CONNECTION_CLOSED, { cause: new Error(report) });
  return new Error(report);
}

function lockedError(report: string, keys: readonly string[]): ResourceLockedError {
  const message = `The operation was applied to: 0 of the ${keys.length} requested resources.`;
  return new ResourceLockedError(message, { cause: new Error(report) });
}
