/** Every error of this library. Each code has a section in docs/troubleshooting.md. */
import type { Cause } from "./support/cause.ts";
import { counted, listed, printable, QUARANTINE_ADVICE, quoted, shown } from "./support/text.ts";

/** One node's reply to an attempt. */
export interface NodeReport {
  /** Address of the node, without credentials. */
  readonly node: string;
  /** `unanswered`: the attempt was decided before this node answered. */
  readonly verdict: "granted" | "refused" | "faulted" | "unanswered";
  /** Stable code for programs, e.g. `held`, `quarantined`, `timeout`, `unreachable`. */
  readonly reason: string;
  /** The reason as text, with the holder and its remaining ttl. */
  readonly detail: string;
  /** @internal Of the error behind a fault. */
  readonly cause?: Cause | undefined;
  /** The time to the reply, in ms; undefined without one. */
  readonly latencyMs: number | undefined;
  /** The holder that the node reported, if any. */
  readonly holder?: string;
  /** That holder's remaining ttl, in ms; Infinity for another program's lock without a ttl. */
  readonly remainingMs?: number;
  /** Why the node is in quarantine, if it is and the client knows: see `FleetNodeState`. */
  readonly quarantineCause?: "failover" | "data-loss" | "eviction" | "new" | "new-name";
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
  /** An `ExecutionError` from `holdfast/redlock`. */
  | "EXECUTION_FAILED"
  /** A `ResourceLockedError` from `holdfast/redlock`. */
  | "RESOURCE_LOCKED";

/** Realms and copies of the package share registered symbols, but not classes. */
const ERROR_BRAND = Symbol.for("holdfast.error");

/**
 * The base of every holdfast error. `instanceof` also matches those that extend `RangeError` or `AggregateError`, and for every error class
 * it works across copies, versions and realms.
 */
export abstract class HoldfastError extends Error {
  /** Stable code for programs; the message ends with it. */
  abstract readonly code: HoldfastErrorCode;
  /** The path of this error's troubleshooting section. */
  abstract readonly help: string;
}

/** The path of the troubleshooting section for this code. */
export function helpOn(code: HoldfastErrorCode): string {
  return `node_modules/holdfast/docs/troubleshooting.md#${code.toLowerCase()}`;
}

/** Appends the code, because logs often keep only the message. */
function withCode(code: HoldfastErrorCode, message: string): string {
  if (message.includes("\n")) return `${message}\ncode: ${code}`;
  const isSentence = /[.?]$/.test(message);
  return `${message}${isSentence ? " " : "; "}code: ${code}`;
}

/**
 * Whether any copy of this library created the error. `code` then narrows its type.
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
  return typeof error === "object" && error !== null && ERROR_BRAND in error;
}

/** Other clients held the key, and the call did not get it within `waitMs`. */
export class AcquireTimeoutError extends HoldfastError {
  override readonly name: string = "AcquireTimeoutError";
  readonly code = "ACQUIRE_TIMEOUT" as const;
  readonly help: string = helpOn(this.code);
  /** The keys of the call, without prefix. */
  readonly keys: readonly string[];
  /** The report of each node in the last attempt. */
  readonly nodes: readonly NodeReport[];
  /** How many attempts the call made; 0 if it never left the local queue. */
  readonly attempts: number;
  /** How long the call waited, in ms. */
  readonly waitedMs: number;
  /** How many calls were still ahead in the local queue. */
  readonly ahead: number;
  /** Whether an enclosing `using` holds the lock. That is a deadlock, unless the two only happen to share an async context. */
  readonly isHeldAround: boolean;

  constructor(details: FailedAcquire) {
    super(withCode("ACQUIRE_TIMEOUT", describeTimeout(details)));
    this.keys = details.keys;
    this.nodes = details.nodes;
    this.attempts = details.attempts;
    this.waitedMs = details.waitedMs;
    this.ahead = details.ahead ?? 0;
    this.isHeldAround = details.isHeldAround ?? false;
  }
}

interface FailedAcquire extends Pick<AcquireTimeoutError, "keys" | "nodes" | "attempts" | "waitedMs"> {
  readonly ahead?: number | undefined;
  /** The local lease that blocks the call. */
  readonly holder?: { readonly holder: string; remainingMs(): number } | undefined;
  readonly isHeldAround?: boolean;
  /** The call waited in `computeOnce`. */
  readonly isCalculation?: boolean;
}

function describeTimeout(failed: FailedAcquire): string {
  const { keys, nodes, attempts, waitedMs, ahead = 0, holder, isHeldAround = false } = failed;
  const within = `within ${Math.round(waitedMs)} ms`;
  if (failed.isCalculation === true) {
    const summary = `the calculation of ${quoted(keys)} by another caller has not ended ${within}; it hangs, or waitMs is too short`;
    return withDetails(summary, listed(nodes));
  }
  const queued = ahead === 0 ? "" : `, ${counted(ahead, "call")} of this process ahead`;
  const summary = `${quoted(keys)} could not be acquired ${within} (${counted(attempts, "attempt")}${queued})`;
  const localHolder =
    holder === undefined
      ? ""
      : `\n  this process holds it as ${printable(holder.holder)} for ${Math.round(holder.remainingMs())} ms more`;
  return withDetails(summary, localHolder + listed(nodes)) + (isHeldAround ? HELD_AROUND_ADVICE : "");
}

function withDetails(summary: string, details: string): string {
  return details === "" ? summary : `${summary}:${details}`;
}

const NESTING_ADVICE =
  "using(key, { within: lease }, body) continues under that lease; with reentrant: true, a using continues under the lease of the using around it";

const HELD_AROUND_ADVICE = `
  A using around this call holds the lock: if it waits for this call, the two are deadlocked.
  A call that belongs to it can share its lease: ${NESTING_ADVICE}.`;

/** A nested call (`within` or `reentrant`) needs keys that the outer lease holds only in part, or `computeOnce` waits for itself. */
export class DeadlockError extends HoldfastError {
  override readonly name: string = "DeadlockError";
  readonly code = "DEADLOCK" as const;
  readonly help: string = helpOn(this.code);
  /** The keys of the call, without prefix. */
  readonly keys: readonly string[];
  /** The keys that the outer lease holds. */
  readonly held: readonly string[];

  constructor(keys: readonly string[], held: readonly string[]) {
    const missing = keys.filter((key) => !held.includes(key));
    const message =
      missing.length === 0
        ? `the calculation of ${quoted(keys)} waits for itself: it calls computeOnce for the same key`
        : `${quoted(keys)} would deadlock: the outer lease holds ${quoted(held)} and not ${quoted(missing)}. ` +
          `Name all keys in the outer call; or lock ${quoted(missing)} alone, and work on ${quoted(held)} under the outer lease: ${NESTING_ADVICE}`;
    super(withCode("DEADLOCK", message));
    this.keys = keys;
    this.held = held;
  }
}

/** A nested call needs exclusive access under a shared lease. Upgrades are rejected, because two upgrading readers would deadlock. */
export class UpgradeError extends HoldfastError {
  override readonly name: string = "UpgradeError";
  readonly code = "UPGRADE" as const;
  readonly help: string = helpOn(this.code);
  /** The keys of the call, without prefix. */
  readonly keys: readonly string[];
  /** The shared keys that the call needs exclusively. */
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

/** `queueLengthMax` calls are already waiting in this locker. */
export class QueueFullError extends HoldfastError {
  override readonly name: string = "QueueFullError";
  readonly code = "QUEUE_FULL" as const;
  readonly help: string = helpOn(this.code);

  constructor(queueLengthMax: number) {
    const message = `the queue of this locker is full: queueLengthMax is ${queueLengthMax}; retry later, or raise it`;
    super(withCode("QUEUE_FULL", message));
  }
}

/** Spelled out for programs compiled against ES2020, which lacks the types `AggregateError` and `ErrorOptions`. */
const Aggregate: new (
  errors: Iterable<unknown>,
  message?: string,
  options?: { readonly cause?: unknown },
  // oxlint-disable-next-line typescript/no-explicit-any -- Matches the standard declaration.
) => Error & { errors: any[] } = AggregateError;

/** It is unknown whether the key is held. Too few nodes could vote in time, or their votes showed no holder and no winner. */
export class QuorumUnreachableError extends Aggregate {
  override readonly name: string = "QuorumUnreachableError";
  /** Stable code for programs; the message ends with it. */
  readonly code = "QUORUM_UNREACHABLE" as const;
  /** The path of this error's troubleshooting section. */
  readonly help: string = helpOn(this.code);
  /** The report of each node; empty if none was asked. */
  readonly nodes: readonly NodeReport[];
  /** How many nodes must grant. */
  readonly quorum: number;

  constructor(
    what: string,
    quorum: number,
    nodes: readonly NodeReport[],
    options?: { readonly cause?: unknown },
  ) {
    const message = `${what}: ${describeShortage(quorum, nodes)}${listed(nodes)}${quorumAdvice(nodes, quorum)}`;
    super(errorsPerNode(what, nodes), withCode("QUORUM_UNREACHABLE", message), options);
    this.nodes = nodes;
    this.quorum = quorum;
  }
}

/** Never empty: test runners print this list instead of the error. */
function errorsPerNode(what: string, nodes: readonly NodeReport[]): Error[] {
  const unable = nodes.filter((node) => !canVote(node));
  const named = unable.length > 0 ? unable : nodes;
  const causes = named.map(({ node, detail }) => new Error(printable(`${node}: ${detail}`)));
  return causes.length > 0 ? causes : [new Error(what)];
}

function describeShortage(quorum: number, nodes: readonly NodeReport[]): string {
  if (nodes.length === 0)
    return quorum === 1 ? "no server answered in time" : `fewer than ${quorum} nodes answered in time`;
  const able = ableToVote(nodes);
  if (nodes.length === 1)
    return able < quorum
      ? "the server cannot be used now:"
      : "this process must read the server's vote in time:";
  const needed = `${quorum} of ${nodes.length} nodes must vote`;
  return able < quorum ? `${needed} and ${able} can:` : `${needed} for it in time:`;
}

function quorumAdvice(nodes: readonly NodeReport[], quorum: number): string {
  return [doesRedisRun(nodes), adviceOnQuarantined(nodes, quorum)]
    .map((advice) => advice && `\n${advice}`)
    .join("");
}

/** Empty unless a quarantine will end by itself, which it doesn't where a name leads to several servers. */
export function adviceOnQuarantined(nodes: readonly NodeReport[], quorum = 0): string {
  const causes = nodes.flatMap(({ reason, quarantineCause = "data-loss" }) =>
    reason === "quarantined" ? [quarantineCause] : [],
  );
  if (causes.length === 0) return "";
  if (ableToVote(nodes) + causes.length < quorum)
    return "Too few nodes can vote even after the quarantine, so see to the others above.";
  return quarantineAdvice(causes, nodes.length);
}

/** A hint to append to an error if connections were refused; otherwise empty. */
export function doesRedisRun(nodes: readonly { readonly cause?: Cause | undefined }[]): string {
  const refused = nodes.filter(({ cause }) => cause === "nothing-listens" || cause === "no-sentinel-listens");
  if (refused.length === 0) return "";
  if (refused.every(({ cause }) => cause === "no-sentinel-listens"))
    return "Are enough of the Sentinels running?";
  return refused.length === 1 ? "Is Redis running at that address?" : "Is Redis running at those addresses?";
}

/** Advises tests only if all `nodes` look new. Beside one that votes or doesn't reply, a server that looks new has probably restarted. */
export function quarantineAdvice(causes: readonly NodeReport["quarantineCause"][], nodes: number): string {
  const wait =
    "Locks return by themselves. A call waits for them, unless a positive waitMs or its signal ends it first.";
  if (causes.includes("eviction"))
    return "An eviction may delete a held lock, so a node grants new locks only once it has evicted nothing for a whole quarantine. Give it more memory or maxmemory-policy noeviction, or accept a second holder with allowEviction: true.";
  if (causes.includes("failover"))
    return `After a failover, the new primary grants no lock until those of the old primary have expired. ${wait}`;
  if (causes.includes("new-name"))
    return `A name that is new to its server may have led to another one before, whose locks must expire first. ${wait}`;
  if (causes.includes("data-loss") || causes.length < nodes)
    return `A node that restarted or lost its data has no vote until every lock that it may have forgotten has expired. ${wait}`;
  return QUARANTINE_ADVICE;
}

/** Why a lease is lost. */
export type LossCause =
  /** Extensions did not reach a quorum in time; signalled before the validity ends. */
  | "expired"
  /** A quorum reported that it no longer holds the lock. */
  | "gone"
  /** `maxHoldMs` has elapsed. */
  | "max-hold"
  /** The locker is closing. The lock stays held until it is released or expires. */
  | "closed"
  /** The lease was used after its release or detach. */
  | "released";

/** The lease is lost or about to expire. Also the reason of `lease.signal`. */
export class LeaseLostError extends HoldfastError {
  override readonly name: string = "LeaseLostError";
  readonly code = "LEASE_LOST" as const;
  readonly help: string = helpOn(this.code);
  /** The keys of the lease, without prefix. */
  readonly keys: readonly string[];
  /** The fence of the lease. */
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
    /** Replaces the usual description of the cause. */
    description?: string,
  ) {
    const what = description ?? LOSS_DESCRIPTIONS[lossCause];
    const message = `lease on ${quoted(lease.keys)} (fence ${lease.fence}) ${what}${listed(nodes)}`;
    super(withCode("LEASE_LOST", message), options);
    this.keys = lease.keys;
    this.fence = lease.fence;
    this.lossCause = lossCause;
    this.nodes = nodes;
  }
}

const LOSS_DESCRIPTIONS: Record<LossCause, string> = {
  expired: "lost: its validity ends and it was not extended in time",
  gone: "lost: a quorum of nodes no longer holds it",
  "max-hold": "lost: it was held for maxHoldMs",
  closed: "lost: the locker is closing, and no longer extends it",
  released: "has ended: its holder released or detached it",
};

/** The configuration cannot work, such as a value of the wrong type or one server listed twice. */
export class ConfigError extends HoldfastError {
  override readonly name: string = "ConfigError";
  readonly code = "CONFIG_INVALID" as const;
  readonly help: string = helpOn(this.code);

  constructor(message: string, options?: { readonly cause?: unknown }) {
    super(withCode("CONFIG_INVALID", message), options);
  }
}

/** An option is out of range or contradicts another. */
export class OptionRangeError extends RangeError {
  override readonly name: string = "OptionRangeError";
  /** Stable code for programs; the message ends with it. */
  readonly code = "OPTION_RANGE" as const;
  /** The path of this error's troubleshooting section. */
  readonly help: string = helpOn(this.code);
  /** The name of the option or argument. */
  readonly option: string;

  constructor(option: string, rule: string, value: unknown, advice = "") {
    super(withCode("OPTION_RANGE", `${option} must ${rule}, got ${shown(value)}${advice && `. ${advice}`}`));
    this.option = option;
  }
}

/** The locker was closed before or during the call. */
export class LockerClosedError extends HoldfastError {
  override readonly name: string = "LockerClosedError";
  readonly code = "LOCKER_CLOSED" as const;
  readonly help: string = helpOn(this.code);

  constructor() {
    super(
      withCode("LOCKER_CLOSED", "the locker is closed: create a new one, or close it after its last call"),
    );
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

/** Makes `instanceof` match other copies' errors with this code, or with any code if none is given. */
export function markErrors(errorClass: { readonly prototype: Error }, code?: HoldfastErrorCode): void {
  Object.defineProperty(errorClass.prototype, ERROR_BRAND, { value: true });
  const inherited = Function.prototype[Symbol.hasInstance];
  Object.defineProperty(errorClass, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      // Users' subclasses keep the standard `instanceof`.
      if (this !== errorClass || !isHoldfastError(value)) return inherited.call(this, value);
      return code === undefined || value.code === code;
    },
  });
}

/** How many of these nodes could vote on the key, by their reports. */
export function ableToVote(nodes: readonly NodeReport[]): number {
  return nodes.filter(canVote).length;
}

/** Whether the node granted this attempt or could grant another. */
function canVote({ verdict, reason }: Pick<NodeReport, "verdict" | "reason">): boolean {
  return (
    verdict === "granted" || verdict === "unanswered" || (verdict === "refused" && KEY_REFUSALS.has(reason))
  );
}

/** The refusals that concern the key. All others mean that the node itself cannot vote. */
const KEY_REFUSALS: ReadonlySet<string> = new Set(["held", "stale", "missing"]);
