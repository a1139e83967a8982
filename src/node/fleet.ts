/** The nodes of a locker as a group, and their release notices. */
import type { Instant } from "../clock/clock.ts";
import type { LeaveRequest, LockNode, StayRequest, Vote } from "./lock-node.ts";

/** Notifies waiters of releases (Q1 to Q4): a node, or all masters of a cluster. */
export interface NoticeSource {
  readonly isListening: boolean;
  /** `heard` gets each released key; `ready` is called on every (re)subscription. */
  listen(waiter: string, heard: (key: string) => void, ready: () => void): void;
  stopListening(waiter: string): void;
  readonly supportsStay?: boolean;
  ask(request: LeaveRequest | StayRequest, reply: (vote: Vote) => void): void;
}

/** G13: a fleet that is not in use becomes quiet, and wakes at its next use. */
export interface FleetActivity {
  readonly isQuiet: boolean;
  /** `isBusy` tells of leases and calls, which may send nothing for a long time. */
  stayAwakeWhile(isBusy: () => boolean): void;
  /** Whether a call that began at this instant may have met outdated readings or a dropped connection. */
  wasWakingAt(instant: Instant): boolean;
}

export interface Fleet {
  readonly nodes: readonly LockNode[];
  /** Absent if the fleet sends nothing by itself. */
  readonly activity?: FleetActivity;
  /** A mismatch between servers and options. */
  readonly warning?: string | undefined;
  /** A guarantee of Redis that these servers lack. */
  readonly weakness?: string | undefined;
  /** Settles when a quorum is connected, or every node has been tried once. */
  opened(): Promise<void>;
  /** True once a quorum may vote; false at the deadline, on abort, or if waiting cannot help. May reject with a ConfigError. */
  ready(deadline: Instant, signal?: AbortSignal): Promise<boolean>;
  /** Whether too few nodes may vote now; undefined if that depends on the key. */
  readonly isOut?: boolean;
  /** G4: declares that no lock is outstanding, which ends all quarantines. `resetsFences` lowers future fences, and gives up S2. */
  init(resetsFences?: boolean): Promise<readonly FleetNodeState[]>;
  state(): readonly FleetNodeState[];
  /** Set once the nodes show that the configuration can never work. */
  misconfigured(): Error | undefined;
  close(): Promise<void>;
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
}
