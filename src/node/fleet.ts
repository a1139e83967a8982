/** The nodes of a locker as a group, and their release notices. */
import type { Cause } from "../support/cause.ts";
import type { Instant } from "../clock/clock.ts";
import type { LeaveRequest, LockNode, StayRequest, Vote } from "./lock-node.ts";

/** Notifies waiters of releases (Q1 to Q4): a node, or all masters of a cluster. */
export interface NoticeSource {
  readonly isListening: boolean;
  /** `heard` gets each released key; `ready` is called on every (re)subscription. */
  listen(waiter: string, heard: (key: string) => void, ready: () => void): void;
  stopListening(waiter: string): void;
  /** Shows a `labelText` to the tools that list waiters. Returns the function that removes it. */
  label?(text: string): () => void;
  readonly supportsStay?: boolean;
  ask(request: LeaveRequest | StayRequest, reply: (vote: Vote) => void): void;
}

/** A fleet that is not in use becomes `quiet` (G13). It is `waking` for the first seconds of its next use. */
export type ActivityPhase = "active" | "quiet" | "waking";

export interface FleetActivity {
  readonly phase: ActivityPhase;
  /** A scrape or a health check has read the nodes' states. They stay current for the next one. */
  watch(): void;
  /** `isBusy` tells of leases and calls, which may send nothing for a long time. */
  stayAwakeWhile(isBusy: () => boolean): void;
  /** Whether a call that began at this instant may have met outdated readings or a dropped connection. */
  wasWakingAt(instant: Instant): boolean;
}

/**
 * Whether a quorum can vote (L10).
 * - `recovering`: that depends on a new connection or a check that is under way.
 * - `away`: servers are silent or out, and calls still wait for them.
 * - `quarantined`: it can at a known time.
 * - `out`: it can't, and no call waits for that.
 */
export type Outlook = "votes" | "recovering" | "away" | "quarantined" | "out";

export interface Fleet {
  readonly nodes: readonly LockNode[];
  /** Absent if the fleet sends nothing by itself. */
  readonly activity?: FleetActivity;
  /** Called when a node of a quorum begins or ends a quarantine, and may lack locks that it would now take (K4). */
  onNodeReturn?: (() => void) | undefined;
  /** Settles when a quorum is connected, or every node has been tried once. */
  opened(): Promise<void>;
  /** True once a quorum may vote; false at the deadline, on abort, or if waiting cannot help. May reject with a ConfigError. */
  ready(deadline: Instant, signal?: AbortSignal): Promise<boolean>;
  /** Absent in memory, and for a whole cluster. */
  readonly outlook?: Outlook;
  /** Undefined unless the outlook is `recovering`. Otherwise settles when it no longer is, for better or worse. */
  recovery?(): Promise<void> | undefined;
  /** The last time in which too few nodes could vote. */
  readonly pause?: Pause | undefined;
  /** In a cluster: the hash slot of this key. */
  partFor?(nodeKey: string): Part;
  /** Absent in memory and in a cluster. Its owner says how long its leases last, for a note on quarantined servers (G16). */
  readonly notes?: { heldTtlMs: () => number } | undefined;
  /** Settles when every server has been read just now, or has failed. Absent in memory. */
  examined?(): Promise<void>;
  /** In a cluster: the markers of all slots of the master at this index of `state()`. */
  markerKeysOf?(index: number): readonly string[];
  /**
   * Declares that no lock is outstanding, which ends all quarantines (G4). `resetsFences` lowers future fences, so a later lease may get a
   * smaller fence than an earlier one (S2).
   */
  init(resetsFences?: boolean): Promise<readonly FleetNodeState[]>;
  state(): readonly FleetNodeState[];
  /** Set once the nodes show that the configuration can never work. */
  misconfigured(): Error | undefined;
  close(): Promise<void>;
}

/** The nodes that decide about a key: a whole fleet, or one hash slot of a cluster. */
export type Part = Pick<Fleet, "nodes" | "outlook" | "pause" | "recovery" | "ready" | "state" | "partFor">;

/** The nodes that vote on these keys, and report their recovery. */
export function votersOf<Whole extends Pick<Fleet, "partFor">>(
  fleet: Whole,
  [nodeKey]: readonly string[],
): Whole | Part {
  return (nodeKey === undefined ? undefined : fleet.partFor?.(nodeKey)) ?? fleet;
}

/** A time in which no quorum can vote: a quarantine, or an outage. */
export interface Pause {
  /** When this client learned of the pause that ends at `endsAt`. */
  readonly noticedAt: Instant;
  /** The last known end. -Infinity until the client has reached its servers. */
  readonly endsAt: Instant;
  /** Set during an outage, whose end is unknown. */
  readonly outSince?: Instant | undefined;
}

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
     * `eviction`: it has been in use, and has evicted keys. `new`: nothing shows that it has been in
     * use, though it may have been.
     */
    readonly cause: "failover" | "data-loss" | "eviction" | "new";
    /** The time until it may vote, in ms. */
    readonly remainingMs: number;
  };
}
