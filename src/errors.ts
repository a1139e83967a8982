/**
 * Every error that this library makes: a code for programs, a sentence for people, and a report of each node. Contention has a code of its
 * own, so that nobody mistakes a held lock for unreachable nodes. Each code is the heading of a section of docs/troubleshooting.md.
 */
import { counted, doesRedisRun, listed, printable, QUARANTINE_ADVICE, quoted, shown } from "./text.ts";

/** One node's answer in an attempt, for programs and operators. */
export interface NodeReport {
  /** Address of the node, without credentials. */
  readonly node: string;
  /** `unanswered`: the attempt was decided before this node answered. */
  readonly verdict: "granted" | "refused" | "faulted" | "unanswered";
  /** Stable code for programs, e.g. `held`, `quarantined`, `timeout`, `unreachable`. */
  readonly reason: string;
  /** The reason as text for operators, with the holder and the rest of its ttl. */
  readonly detail: string;
  /** Milliseconds from the request to the answer; undefined if no answer came. */
  readonly latencyMs: number | undefined;
  /** The holder of the key on this node, if the node named one. */
  readonly holder?: string;
  /** The rest of that holder's ttl on this node, in ms; Infinity for a lock without a ttl, which another program made. */
  readonly remainingMs?: number;
}

/** The codes of all errors. docs/troubleshooting.md has a section for each. */
export type HoldfastErrorCode =
  | "ACQUIRE_TIMEOUT"
  | "DEADLOCK"
  | "UPGRADE"
  | "QUORUM_UNREACHABLE"
  | "QUEUE_FULL"
  | "LEASE_LOST"
  | "CONFIG_INVALID"
  | "OPTION_RANGE"
  | "LOCKER_CLOSED"
  /** Of `holdfast/redlock`: an `ExecutionError`. */
  | "EXECUTION_FAILED"
  /** Of `holdfast/redlock`: a `ResourceLockedError`. */
  | "RESOURCE_LOCKED";

/** All realms and copies of this package share the registry of symbols, but no classes. `import` and `require` are two copies already. */
const MARK = Symbol.for("holdfast.error");

/**
 * The base of every error of this library. By `instanceof` this includes those that extend `RangeError` or `AggregateError`. Each error class of
 * this library includes the errors of another copy, version or realm of the package, too. Only this library makes such errors.
 */
export abstract class HoldfastError extends Error {
  /** Stable code for programs; the message ends with it. */
  abstract readonly code: HoldfastErrorCode;
  /** The file and section of the installed package that explain this error: what it means, why it comes, what to do. */
  abstract readonly help: string;
}

/** The address of the section that explains errors with this code, on a page that npm installs. */
export function helpOn(code: HoldfastErrorCode): string {
  return `node_modules/holdfast/docs/troubleshooting.md#${code.toLowerCase()}`;
}

/** The message with the code at its end: logs often keep nothing but the message, and readers search for the code. */
export function withCode(code: HoldfastErrorCode, message: string): string {
  const isSentence = /[.?]$/.test(message);
  return `${message}${message.includes("\n") ? "\n" : isSentence ? " " : "; "}code: ${code}`;
}

/**
 * Whether this library made the error, in any copy, version or realm; `code` is then the kind of error.
 *
 * @example
 * import { isHoldfastError } from "holdfast";
 *
 * try {
 *   await locker.acquire("invoice:42", { waitMs: 1_000 });
 * } catch (error) {
 *   if (!isHoldfastError(error) || error.code !== "ACQUIRE_TIMEOUT") throw error;
 *   console.log("Another client holds the lock.");
 * }
 */
export function isHoldfastError(
  error: unknown,
): error is
  | AcquireTimeoutError
  | DeadlockError
  | UpgradeError
  | QueueFullError
  | QuorumUnreachableError
  | LeaseLostError
  | ConfigError
  | OptionRangeError
  | LockerClosedError {
  return typeof error === "object" && error !== null && MARK in error;
}

/** Other clients held the key (or contenders split the votes) until `waitMs` was over. */
export class AcquireTimeoutError extends HoldfastError {
  override readonly name: string = "AcquireTimeoutError";
  readonly code = "ACQUIRE_TIMEOUT" as const;
  readonly help: string = helpOn(this.code);
  /** The keys of the call, without prefix. */
  readonly keys: readonly string[];
  /** The report of each node in the last attempt. */
  readonly nodes: readonly NodeReport[];
  /** How many attempts the call made; 0 if it was still in the queue of this process. */
  readonly attempts: number;
  /** How long the call waited, in ms. */
  readonly waitedMs: number;
  /** How many calls of this locker were still ahead of this call in the queue; 0 if none was. */
  readonly ahead: number;
  /**
   * Whether a `using` around this call, by the async context, holds a lock in the way: a deadlock, unless the two only share a context by
   * accident (a queue, an event emitter, a batch loader).
   */
  readonly isHeldAround: boolean;

  /** For programs that make the error themselves, such as tests. */
  constructor(
    keys: readonly string[],
    nodes: readonly NodeReport[],
    attempts: number,
    waitedMs: number,
    ahead?: number,
  );
  /** The same, with names. `isHeldAround` and `holder`, a lease of this process that is in the way, are optional. */
  constructor(failed: FailedAcquire);
  constructor(
    failed: FailedAcquire | readonly string[],
    nodes: readonly NodeReport[] = [],
    attempts = 0,
    waitedMs = 0,
    ahead = 0,
  ) {
    const told = "attempts" in failed ? failed : { keys: failed, nodes, attempts, waitedMs, ahead };
    super(withCode("ACQUIRE_TIMEOUT", sentenceOf(told)));
    this.keys = told.keys;
    this.nodes = told.nodes;
    this.attempts = told.attempts;
    this.waitedMs = told.waitedMs;
    this.ahead = told.ahead ?? 0;
    this.isHeldAround = told.isHeldAround ?? false;
  }
}

interface FailedAcquire extends Pick<AcquireTimeoutError, "keys" | "nodes" | "attempts" | "waitedMs"> {
  readonly ahead?: number | undefined;
  /** The lease of this process that is in the way. */
  readonly holder?: { readonly holder: string; remainingMs(): number } | undefined;
  readonly isHeldAround?: boolean;
  /** The call waited for the calculation of another caller, and not for the lock. */
  readonly isCalculation?: boolean;
}

function sentenceOf(failed: FailedAcquire): string {
  const { keys, nodes, attempts, waitedMs, ahead = 0, holder, isHeldAround = false } = failed;
  const inLine = ahead === 0 ? "" : `, ${counted(ahead, "call")} of this process ahead`;
  const local =
    holder === undefined
      ? ""
      : `\n  this process holds it as ${printable(holder.holder)} for ${Math.round(holder.remainingMs())} ms more`;
  if (failed.isCalculation === true)
    return `the calculation of ${quoted(keys)} by another caller has not ended within ${Math.round(waitedMs)} ms; it hangs, or waitMs is too short${nodes.length === 0 ? "" : ":"}${listed(nodes)}`;
  const colon = local === "" && nodes.length === 0 ? "" : ":";
  return `${quoted(keys)} could not be acquired within ${Math.round(waitedMs)} ms (${counted(attempts, "attempt")}${inLine})${colon}${local}${listed(nodes)}${isHeldAround ? HELD_AROUND : ""}`;
}

const WAYS_OUT =
  "using(key, { within: lease }, body) continues under that lease; with reentrant: true, a using continues under the lease of the using around it";

const HELD_AROUND = `
  A using around this call, by the async context, holds the lock: if that using waits for this call, the two are deadlocked.
  A call that belongs to it can share its lease: ${WAYS_OUT}.`;

/**
 * The call was to continue under a lease (`within`, or `reentrant` and the async context) that holds some of its keys and not the others. Such a
 * call would deadlock, so the locker rejects it at once. Also of a `computeOnce` inside the calculation of the same key.
 */
export class DeadlockError extends HoldfastError {
  override readonly name: string = "DeadlockError";
  readonly code = "DEADLOCK" as const;
  readonly help: string = helpOn(this.code);
  /** The keys of the call, without prefix. */
  readonly keys: readonly string[];
  /** Those of the keys that the lease holds. */
  readonly held: readonly string[];

  constructor(keys: readonly string[], held: readonly string[]) {
    const missing = keys.filter((key) => !held.includes(key));
    const message =
      missing.length === 0
        ? `the calculation of ${quoted(keys)} waits for itself: it calls computeOnce for the same key`
        : `${quoted(keys)} would deadlock: the outer lease holds ${quoted(held)} and not ${quoted(missing)}. ` +
          `Name all keys in the outer call; or lock ${quoted(missing)} alone, and work on ${quoted(held)} under the outer lease: ${WAYS_OUT}`;
    super(withCode("DEADLOCK", message));
    this.keys = keys;
    this.held = held;
  }
}

/**
 * The call was to continue under a lease that shares its keys with other readers (`within`, or `reentrant` and the async context), and needs them
 * exclusively. A reader cannot become a writer: two readers that both upgrade would deadlock. So the locker rejects the call at once.
 */
export class UpgradeError extends HoldfastError {
  override readonly name: string = "UpgradeError";
  readonly code = "UPGRADE" as const;
  readonly help: string = helpOn(this.code);
  /** The keys of the call, without prefix. */
  readonly keys: readonly string[];
  /** Those of the keys that the lease shares, and that the call needs exclusively. */
  readonly shared: readonly string[];

  constructor(keys: readonly string[], shared: readonly string[]) {
    const message =
      `${quoted(keys)} would deadlock: the outer lease shares ${quoted(shared)} with other readers, and a reader cannot become a writer, ` +
      "since two readers that both upgrade would wait for each other. Acquire the outer lease without shared, and admit readers with lease.downgrade() after the write; " +
      "or release the shared lease first, and read again under the new one";
    super(withCode("UPGRADE", message));
    this.keys = keys;
    this.shared = shared;
  }
}

/** As many calls of this locker wait for their turn as `queueLengthMax` allows. */
export class QueueFullError extends HoldfastError {
  override readonly name: string = "QueueFullError";
  readonly code = "QUEUE_FULL" as const;
  readonly help: string = helpOn(this.code);

  constructor(queueLengthMax: number) {
    super(withCode("QUEUE_FULL", `the queue of this locker is full: queueLengthMax is ${queueLengthMax}`));
  }
}

/** The types of `AggregateError`, and of `ErrorOptions` for all errors here, came to the compiler after ES2020, and programs may be compiled for that. */
const Aggregate: new (
  errors: Iterable<unknown>,
  message?: string,
  options?: { readonly cause?: unknown },
  // oxlint-disable-next-line typescript/no-explicit-any -- As the language has it: users read the errors without a check.
) => Error & { errors: any[] } = AggregateError;

/** Too few nodes could vote in time, so no client can get the lock now: nodes are down, hung, excluded or in quarantine. */
export class QuorumUnreachableError extends Aggregate {
  override readonly name: string = "QuorumUnreachableError";
  /** Stable code for programs; the message ends with it. */
  readonly code = "QUORUM_UNREACHABLE" as const;
  /** The file and section of the installed package that explain this error. */
  readonly help: string = helpOn(this.code);
  /** The report of each node; empty if no node was asked for a vote. */
  readonly nodes: readonly NodeReport[];
  /** How many nodes must grant. */
  readonly quorum: number;

  constructor(
    what: string,
    quorum: number,
    nodes: readonly NodeReport[],
    options?: { readonly cause?: unknown },
  ) {
    const message = `${what}: ${shortage(quorum, nodes)}${listed(nodes)}${adviceOn(nodes)}`;
    super(causesIn(what, nodes), withCode("QUORUM_UNREACHABLE", message), options);
    this.nodes = nodes;
    this.quorum = quorum;
  }
}

/** Never empty: test runners print these in place of the error itself, and of an empty list nothing. */
function causesIn(what: string, nodes: readonly NodeReport[]): Error[] {
  const unable = nodes.filter((node) => !canVote(node));
  const named = unable.length > 0 ? unable : nodes;
  const causes = named.map(({ node, detail }) => new Error(printable(`${node}: ${detail}`)));
  return causes.length > 0 ? causes : [new Error(what)];
}

/** How many nodes were missing; `nodes` is empty where the nodes were asked for no vote. Where there is one server, nobody votes. */
function shortage(quorum: number, nodes: readonly NodeReport[]): string {
  if (nodes.length === 0)
    return quorum === 1 ? "no server answered in time" : `fewer than ${quorum} nodes answered in time`;
  const able = ableToVote(nodes);
  if (nodes.length === 1)
    return able < quorum ? "the server cannot be used now:" : "the server must answer in time:";
  const needed = `${quorum} of ${nodes.length} nodes must vote`;
  return able < quorum ? `${needed} and ${able} can:` : `${needed} for it in time:`;
}

function adviceOn(nodes: readonly NodeReport[]): string {
  const question = doesRedisRun(nodes.map(({ detail }) => detail));
  const isQuarantined = nodes.some(({ reason }) => reason === "quarantined");
  return (question && `\n${question}`) + (isQuarantined ? `\n${QUARANTINE_ADVICE}` : "");
}

/** Why a lease is lost. */
export type LossCause =
  /** Extensions did not reach a quorum in time; signalled before the validity ends. */
  | "expired"
  /** A quorum of nodes said that they no longer hold the lock. */
  | "gone"
  /** `maxHoldMs` is used up. */
  | "max-hold"
  /** The locker closes: the signal aborts at once; the lock stays held until the holder releases it or the validity ends. */
  | "closed"
  /** The holder released or detached the lease, and then used the lease again. */
  | "released";

/** The lease is lost, or is about to end and cannot be extended. Also the reason of `lease.signal`. */
export class LeaseLostError extends HoldfastError {
  override readonly name: string = "LeaseLostError";
  readonly code = "LEASE_LOST" as const;
  readonly help: string = helpOn(this.code);
  /** The keys of the lease, without prefix. */
  readonly keys: readonly string[];
  /** The fence of the lease that is lost. */
  readonly fence: number;
  /** Why the lease is lost. */
  readonly lossCause: LossCause;
  /** The report of each node on the last failed extension; empty if none failed. */
  readonly nodes: readonly NodeReport[];

  constructor(
    lease: { readonly keys: readonly string[]; readonly fence: number },
    lossCause: LossCause,
    nodes: readonly NodeReport[] = [],
    options?: { readonly cause?: unknown },
    /** The message for a lease that is held, with less validity left than the caller needs. */
    shortfall?: string,
  ) {
    const what = shortfall ?? LOSSES[lossCause];
    const message = `lease on ${quoted(lease.keys)} (fence ${lease.fence}) ${what}${listed(nodes)}`;
    super(withCode("LEASE_LOST", message), options);
    this.keys = lease.keys;
    this.fence = lease.fence;
    this.lossCause = lossCause;
    this.nodes = nodes;
  }
}

const LOSSES: Record<LossCause, string> = {
  expired: "lost: its validity ends and it was not extended in time",
  gone: "lost: a quorum of nodes no longer holds it",
  "max-hold": "lost: maxHoldMs is used up",
  closed: "lost: the locker is closing, and no longer extends it",
  released: "is over: its holder has released or detached it",
};

/** The configuration can never work: a value of the wrong kind, one server under two addresses, a Cluster client. */
export class ConfigError extends HoldfastError {
  override readonly name: string = "ConfigError";
  readonly code = "CONFIG_INVALID" as const;
  readonly help: string = helpOn(this.code);

  constructor(message: string, options?: { readonly cause?: unknown }) {
    super(withCode("CONFIG_INVALID", message), options);
  }
}

/** An option is out of its range, or contradicts another option; the message names option, rule and value. */
export class OptionRangeError extends RangeError {
  override readonly name: string = "OptionRangeError";
  /** Stable code for programs; the message ends with it. */
  readonly code = "OPTION_RANGE" as const;
  /** The file and section of the installed package that explain this error. */
  readonly help: string = helpOn(this.code);
  /** The name of the option or argument. */
  readonly option: string;

  constructor(option: string, rule: string, value: unknown) {
    super(withCode("OPTION_RANGE", `${option} must ${rule}, got ${shown(value)}`));
    this.option = option;
  }
}

/** The locker was closed before or during the call. */
export class LockerClosedError extends HoldfastError {
  override readonly name: string = "LockerClosedError";
  readonly code = "LOCKER_CLOSED" as const;
  readonly help: string = helpOn(this.code);

  constructor() {
    super(withCode("LOCKER_CLOSED", "the locker is closed"));
  }
}

markErrors(HoldfastError);
markErrors(AcquireTimeoutError, "ACQUIRE_TIMEOUT");
markErrors(DeadlockError, "DEADLOCK");
markErrors(UpgradeError, "UPGRADE");
markErrors(QueueFullError, "QUEUE_FULL");
markErrors(QuorumUnreachableError, "QUORUM_UNREACHABLE");
markErrors(LeaseLostError, "LEASE_LOST");
markErrors(ConfigError, "CONFIG_INVALID");
markErrors(OptionRangeError, "OPTION_RANGE");
markErrors(LockerClosedError, "LOCKER_CLOSED");

/**
 * Makes `instanceof` of a class include the errors of other copies with this code, or with any code where none is given. The mark is on the
 * prototype: no error prints it, and errors with a base class of the language have it, too.
 */
export function markErrors(errorClass: { readonly prototype: Error }, code?: HoldfastErrorCode): void {
  Object.defineProperty(errorClass.prototype, MARK, { value: true });
  const inherited = Function.prototype[Symbol.hasInstance];
  Object.defineProperty(errorClass, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      // Classes that users derive from this one keep the usual `instanceof`.
      if (this !== errorClass || !isHoldfastError(value)) return inherited.call(this, value);
      return code === undefined || value.code === code;
    },
  });
}

/** How many of these nodes could vote on the key, by their reports. */
export function ableToVote(nodes: readonly NodeReport[]): number {
  return nodes.filter(canVote).length;
}

/** Whether the node granted, or may grant another attempt: an unanswered node may, and one that refused because of the key. */
export function canVote({ verdict, reason }: Pick<NodeReport, "verdict" | "reason">): boolean {
  return (
    verdict === "granted" || verdict === "unanswered" || (verdict === "refused" && ABOUT_THE_KEY.has(reason))
  );
}

/** Reasons of refusals that concern the key; all other reasons concern the node. */
const ABOUT_THE_KEY: ReadonlySet<string> = new Set(["held", "stale", "missing"]);
