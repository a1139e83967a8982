/** redlock's errors and results. Messages are exactly redlock's, because programs compare them; the details are in `cause`. */
import { helpOn, HoldfastError, markErrors } from "../../errors.ts";
import type { Client } from "./clients.ts";

/** The votes of one attempt, as in redlock. */
export interface ExecutionStats {
  /** How many servers there are. */
  readonly membershipSize: number;
  /** How many of them must agree. */
  readonly quorumSize: number;
  /** The clients of the servers that agreed. */
  readonly votesFor: Set<Client>;
  /** The clients of the other servers, each with its error. */
  readonly votesAgainst: Map<Client, Error>;
}

/** The vote of one server, as in redlock. */
export type ClientExecutionResult =
  { client: Client; vote: "for"; value: number } | { client: Client; vote: "against"; error: Error };

/** The outcome of a release, as in redlock. */
export interface ExecutionResult {
  /** The statistics of each attempt. */
  attempts: readonly Promise<ExecutionStats>[];
  /** When the call began, in ms since the epoch. Always a number; only `any` lets a fake omit it, as redlock 5 does. */
  // oxlint-disable-next-line typescript/no-explicit-any
  start?: any;
}

/** Another client holds a resource on this node. */
export class ResourceLockedError extends HoldfastError {
  override readonly name = "ResourceLockedError";
  readonly code = "RESOURCE_LOCKED" as const;
  readonly help: string = helpOn(this.code);
}

/** An operation did not reach a quorum. The message is redlock's; `cause` says why, with each node's report. */
export class ExecutionError extends HoldfastError {
  override readonly name = "ExecutionError";
  readonly code = "EXECUTION_FAILED" as const;
  readonly help: string = helpOn(this.code);
  /** One entry for each attempt; empty if none was made. After a call of redlock 4's API, it is their number, as there. */
  readonly attempts: readonly Promise<ExecutionStats>[];

  constructor(
    message?: string,
    attempts: readonly Promise<ExecutionStats>[] = [],
    options?: { readonly cause?: unknown },
  ) {
    super(message, options);
    this.attempts = attempts;
  }
}

markErrors(ResourceLockedError, "RESOURCE_LOCKED");
markErrors(ExecutionError, "EXECUTION_FAILED");

/** Whether the error becomes an `ExecutionError`. Invalid arguments do not. */
export function isLockFailure(error: unknown): error is Error & { readonly code: string } {
  return error instanceof HoldfastError && LOCK_FAILURE_CODES.includes(error.code);
}

const LOCK_FAILURE_CODES = [
  "ACQUIRE_TIMEOUT",
  "QUORUM_UNREACHABLE",
  "QUEUE_FULL",
  "LEASE_LOST",
  "LOCKER_CLOSED",
];

/** For a bad argument that redlock refuses too: keeps our class and code, with redlock's message. */
export function reworded<E extends Error>(error: E, message: string): E {
  error.message = message;
  return error;
}

/** The redlock release whose API a call uses. */
export type Version = 4 | 5;

export interface Failure {
  readonly version: Version;
  /** `lock`: an acquire or extension. `expired`: an extension after the lock's `expiration`. */
  readonly step: "lock" | "expired" | "release";
  readonly resources: readonly unknown[];
  readonly retryCount: number;
  readonly attempts: ExecutionError["attempts"];
  readonly cause: Error;
}

export function executionErrorOf(failure: Failure): ExecutionError {
  const { version, step, attempts, cause } = failure;
  if (version === 4)
    return Object.assign(new ExecutionError(messageOf4(failure), [], { cause }), {
      name: "LockError",
      attempts: attempts.length,
    });
  const message =
    step === "expired"
      ? "Cannot extend an already-expired lock."
      : "The operation was unable to achieve a quorum during its retry window.";
  return new ExecutionError(message, attempts, { cause });
}

function messageOf4({ step, resources, retryCount }: Failure): string {
  const resource = `resource "${resources.join()}"`;
  if (step === "lock") return `Exceeded ${retryCount} attempts to lock the ${resource}.`;
  if (step === "release") return `Unable to fully release the lock on ${resource}.`;
  return `Cannot extend lock on ${resource} because the lock has already expired.`;
}
