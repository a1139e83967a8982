/** What operators are told about the Sentinels of a primary. */
import type { Cause } from "../../support/cause.ts";
import type { Primary } from "./witnesses.ts";
import { hasRemedy, remedyFor } from "../remedies.ts";
import { isUnreachable, type Trouble } from "../trouble.ts";

/** One address of a Sentinel. All but `fault` are undefined unless it has replied to this poll. */
export interface SentinelState {
  readonly address: string;
  /** False if another Sentinel announced it. */
  readonly isListed: boolean;
  readonly id: string | undefined;
  readonly primary: Primary | undefined;
  /** How many Sentinels it counts, itself and dead ones included. */
  readonly setSize: number | undefined;
  /** Why it names no primary, or confirms none. */
  readonly fault: string | undefined;
  readonly cause?: Cause | undefined;
}

export interface SentinelReport {
  readonly primaryName: string;
  /** The one that this client follows, as the Sentinels announce it. */
  readonly primary: Primary | undefined;
  /** How many Sentinels name it. */
  readonly confirming: number;
  /** The number of which `confirming` must be a majority (M4). */
  readonly setSize: number;
  /** The largest `down-after-milliseconds` of the Sentinels. */
  readonly downAfterMs: number | undefined;
  /** Why no majority names the primary, and what an operator can do. */
  readonly fault: string | undefined;
  readonly sentinels: readonly SentinelState[];
  /** The addresses of Sentinels that others still count, and that no Sentinel reaches. */
  readonly gone: readonly string[];
}

/** A reset on the minority side of a partition would make that side a majority, and one without a primary forgets its replicas. */
export function resetAdvice(primaryName: string, gone: readonly string[]): string {
  return `the Sentinels still count ${gone.join(", ")}, which they cannot reach: bring those back, or, only if they are stopped for good and the primary is up, run SENTINEL RESET ${primaryName} on each remaining Sentinel, one at a time`;
}

export function listAdvice(listed: number): string {
  return `this node lists ${listed} Sentinels, and all of them count: remove any that are gone for good from its options`;
}

/** Empty unless no connection to the announced address came about. */
export function mapAdvice(cause: Cause, mapOption = "natMap"): string {
  return isUnreachable(cause)
    ? `; if this client reaches it at another address, map it with ${mapOption}`
    : "";
}

/** Sentinels have their own options for the login and for TLS. */
const AT_SENTINEL: Partial<Record<Cause, Cause>> = {
  "wrong-password": "sentinel-login",
  "needs-password": "sentinel-login",
  "expects-tls": "sentinel-tls",
};

export function causeAtSentinel(cause: Cause): Cause {
  return AT_SENTINEL[cause] ?? cause;
}

/**
 * The trouble of a set of Sentinels, from the causes of its members. Waiting will not help if more than `spare` of them need an operator.
 * If fewer do, their remedy is only mentioned.
 */
export function troubleOfSet(detail: string, causes: readonly Cause[], spare: number): Trouble {
  const lasting = causes.filter(hasRemedy);
  const [first] = lasting;
  if (first !== undefined && lasting.length > spare) return { cause: first, detail };
  return {
    cause: causes.includes("nothing-listens") ? "no-sentinel-listens" : "other",
    detail: first === undefined ? detail : `${detail}; ${remedyFor(first)}`,
  };
}
