/** May a server vote, and if not, why not and until when? Requests, waits, `ready()`, `nodes()`, events and errors all read this. */
import type { Instant } from "../clock/clock.ts";
import type { Denial } from "../redis/authority.ts";
import type { Link } from "../redis/link.ts";
import { hasRemedy, withRemedy } from "../redis/remedies.ts";
import type { Trouble } from "../redis/trouble.ts";
import { type Cause, withCause } from "../support/cause.ts";
import { printable } from "../support/text.ts";
import type { Past } from "../table/calls.ts";

/** The state of one node, as a client knows it. */
export interface FleetNodeState {
  /** Address of the node, without credentials. */
  readonly node: string;
  /** Behind Sentinel, while connected: `host:port` of the primary, as the Sentinels announce it. */
  readonly address?: string;
  /**
   * `admitted`: the node may vote. `quarantined`: it lost its data, and may not vote until the lost locks have expired.
   * `excluded`: it needs an operator, see `detail`. `unadmitted`: it replies, but has not been checked yet.
   */
  readonly state: "connecting" | "unreachable" | "excluded" | "unadmitted" | "quarantined" | "admitted";
  /** The reason, as text for operators. */
  readonly detail: string;
  /** @internal Of the error behind `detail`, if any. */
  readonly cause?: Cause | undefined;
  /** While the node is `quarantined`. */
  readonly quarantine?: {
    /**
     * `failover`: it was promoted. `data-loss`: it has been in use, and was restarted or flushed.
     * `eviction`: it has been in use, and has evicted its locks. `new`: nothing shows that it has been in
     * use, though it may have been. `new-name`: no client has reached it by this name before.
     */
    readonly cause: "failover" | "data-loss" | "eviction" | "new" | "new-name";
    /** The time until it may vote, in ms. */
    readonly remainingMs: number;
  };
}

export interface Quarantine {
  readonly cause: Past | "new-name";
  readonly endsAt: Instant;
  /** Another client's horizon, if that makes it longer. */
  readonly longerMs: number | undefined;
}

export interface Standing extends Pick<FleetNodeState, "detail" | "cause"> {
  /** `recovering`: a connection or a check is under way, and nothing shows yet that the server is unwell. */
  readonly kind: "votes" | "recovering" | "quarantined" | "out";
  /** Undefined keeps the last one, so that an idle connection that is replaced at once is no outage. */
  readonly state: FleetNodeState["state"] | undefined;
  /** The requests that it gets: all, those of leases, or none. Releases always go. */
  readonly takes: "all" | "leases" | "none";
  /** Waiting will not help. */
  readonly needsOperator?: boolean;
  /** Whether that is too old to be believed. */
  readonly isOutdated?: (() => boolean) | undefined;
  /** It is `out` for its silence, which began before the client knew that. */
  readonly silentSince?: Instant | undefined;
  readonly quarantine?: Quarantine;
}

export const VOTES: Standing = { kind: "votes", state: "admitted", takes: "all", detail: "may vote" };

export function recovering(
  detail: string,
  state: Standing["state"],
  takes: Standing["takes"] = "none",
): Standing {
  return { kind: "recovering", state, takes, detail };
}

export function excluded(detail: string, needsOperator = false): Standing {
  return { kind: "out", state: "excluded", takes: "none", detail, needsOperator };
}

export function quarantined(quarantine: Quarantine): Standing {
  return { kind: "quarantined", state: "quarantined", takes: "leases", detail: "", quarantine };
}

export function withoutMandate({ fault, cause }: Denial): Standing {
  return { kind: "out", state: "unadmitted", takes: "none", detail: `no mandate: ${fault}`, cause };
}

export const FULL_REMEDY = "raise maxmemory, or move other data away";
const FULL = `its memory is full (OOM command not allowed), so it grants no new lock: ${FULL_REMEDY}`;

/** For a server that replies with errors. Credentials that have worked once may be in rotation, so the next connection decides. */
export function refusing(
  trouble: Trouble,
  what: string,
  hasWorked: boolean,
  takes: Standing["takes"],
): Standing {
  const { cause } = trouble;
  return {
    ...excluded(
      cause === "out-of-memory" ? FULL : `${what}: ${withRemedy(trouble)}`,
      !hasWorked && hasRemedy(cause),
    ),
    cause,
    takes,
  };
}

export function unconnected(
  { phase, lastError, server }: Link,
  hasWorked: boolean,
  wasIdle: boolean,
): Standing {
  if (phase === "connecting") return recovering(lastError.detail, "connecting");
  const { cause } = lastError;
  const detail = withRemedy(lastError);
  if (phase === "reconnecting") return { ...recovering(detail, wasIdle ? undefined : "unreachable"), cause };
  const needsOperator = !hasWorked && hasRemedy(cause) && lastError.isOutdated?.() !== true;
  return {
    ...excluded(detail, needsOperator),
    state: "unreachable",
    cause,
    isOutdated: lastError.isOutdated,
    silentSince: server?.connection.silentSince,
  };
}

export function stateOf(
  node: string,
  standing: Standing,
  last: FleetNodeState | undefined,
  now: Instant,
): FleetNodeState {
  const { state, detail, cause, quarantine } = standing;
  if (state === undefined) return last ?? { node, state: "connecting", detail };
  if (quarantine === undefined) return withCause({ node, state, detail }, cause);
  const remainingMs = Math.max(0, Math.ceil(quarantine.endsAt - now));
  const text = `may vote in ${remainingMs} ms${explained(node, quarantine)}`;
  return { node, state, detail: text, quarantine: { cause: quarantine.cause, remainingMs } };
}

/** What follows the length of a quarantine in a message, if it has an unusual cause or length. */
export function explained(
  node: string,
  { cause, longerMs }: Pick<Quarantine, "cause"> & Partial<Quarantine>,
): string {
  const since = {
    new: "",
    "data-loss": "",
    "new-name": ", since no client has reached it by this name before",
    failover: `, since a failover has made ${printable(node)} the primary`,
    eviction:
      ", since it has evicted keys that may have been locks (give it more memory, or the maxmemory-policy noeviction; without redlockClients, one that begins with volatile will do)",
  }[cause];
  return longerMs === undefined
    ? since
    : `${since}; it lasts so long because a lock may be outstanding with a ttl of ${longerMs} ms`;
}
