/** The kinds of topology, their faults, and what a plan says about one. */
import type { HostOptions } from "../simulation.ts";

export const REPLICATED = ["sentinel", "address", "cluster"] as const;

/** The faults of every topology. */
export const SERVER_FAULTS = [
  "kill the primary",
  "restart the primary",
  "pause the primary",
  "isolate the primary",
  "drop idle connections",
  "turn new connections away",
  "rotate the password",
] as const;

/** The faults that need replicas. */
export const FAILOVER_FAULTS = [
  "fail over as planned",
  "fail over several times",
  "fail over and leave clients behind",
  "kill a replica",
  "let a replica lag",
] as const;

export const OWN_FAULTS = {
  sentinel: [
    "let one Sentinel fail over alone",
    "let the Sentinels fail over there and back",
    "kill a Sentinel",
    "pause a Sentinel",
    "isolate a Sentinel",
    "cut a client off from Sentinels",
    "restart a Sentinel with its first configuration",
    "reset a Sentinel",
    "add or remove a Sentinel",
  ],
  address: [
    "move the address slowly",
    "restart the old primary during the move",
    "restart the new primary during the move",
    "move the address while logins are refused",
  ],
  cluster: ["move a slot", "lose an election", "cut off the winner of an election"],
} as const;

type Replicated = (typeof REPLICATED)[number];

export type FailoverFault = (typeof FAILOVER_FAULTS | typeof SERVER_FAULTS)[number];

export type OwnFault<Kind extends Replicated> = (typeof OWN_FAULTS)[Kind][number];

export type TopologyFault = FailoverFault | OwnFault<Replicated> | "move the name";

export interface Topology {
  readonly kind: Replicated | "standalone";
  /** Behind an address: whether it leads to servers that know nothing of each other. */
  readonly isUnrelated?: true;
  /** Whether an operator does one routine operation after another, and no other fault occurs. */
  readonly isRoutine: boolean;
  /** How long the primary is down before it is replaced. */
  readonly downAfterMs: number;
  /** Whether clients list one address in front of all Sentinels, as a Kubernetes Service is, instead of each Sentinel. */
  readonly hasService: boolean;
  /** Whether a primary lists all its replicas under one address, as behind a sidecar or a NAT. */
  readonly hasOneReplicaAddress: boolean;
  /** Behind an address: whether the other replicas follow the old primary until it is demoted. */
  readonly movesReplicasLate: boolean;
  /** The error of every server's clock rate, as a fraction. 0 in a quorum, whose clocks must stay within the window. */
  readonly serverDrift: number;
  /** Each with the mean time between two of them in ms. */
  readonly faults: ReadonlyMap<TopologyFault, number>;
  /** Faults that come one after another, each when locks have returned. */
  readonly series: readonly TopologyFault[];
  /** Whether running, idle and new processes ask for free keys (L5, L6, R1, R2). */
  readonly hasProbes: boolean;
  /** Of all lockers. */
  readonly options: Pick<HostOptions, "knows" | "addressMoveMs" | "redlockClients">;
}
