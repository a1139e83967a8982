/**
 * The settings that safety depends on, and the kernel's checks of what other code builds from them. Types only: options/safety-terms.ts has
 * the defaults, and locker/configuration.ts the checks.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */
import type { ValidityRules } from "../clock/validity.ts";
import type { KeptTerms } from "./format/terms.ts";

/** How a client treats a node that lost its data; see the locker's option. */
export type RestartGuard = "strict" | "first-use" | "trust";

/** The locker's options of the same names, with their defaults, and what follows from them. */
export interface SafetyValues extends ValidityRules, KeptTerms {
  readonly ttlMs: number;
  readonly maxTtlMs: number;
  /** H: for how long a round lets a client rely on its lock (K13). Infinity without a guard. */
  readonly horizonMs: number;
  readonly redlockClients: boolean;
  readonly nodeTimeoutMs: number;
  /** `first-use` is `strict` here: it only adds a call of `init` (G4). */
  readonly restartGuard: "strict" | "trust";
  readonly quarantineTtlMs: number;
  readonly staleAfterMs: number;
  readonly addressMoveMs: number;
  /** The user gave `addressMoveMs`, so any server behind an address may have replaced another (P4). */
  readonly isAddressMovable: boolean;
  readonly waitReplicas: number;
  readonly infoInScripts: boolean;
  readonly allowEviction: boolean;
  readonly reentrant: boolean;
  /** B (N8). */
  readonly leadMs: number;
  readonly serverMode: "standalone" | "cluster";
}

/** A `reader` admits no node. A `dry-run` decides as a `writer` does, but stores nothing. Only a writer gets a lease. */
type Access = "writer" | "reader" | "dry-run";

/** One frozen object for each locker. The kernel makes it from the user's options, and its parts accept no copy. */
export interface SafetyTerms extends SafetyValues, Configured {
  readonly access: Access;
  /** Whether the markers record every whole ttl, and not only the horizon (N3). */
  readonly notesWholeTtl?: boolean;
  /** The database of each node (G2). Given only by holdfast/redlock, where each database of a server has a vote. */
  readonly databases: readonly number[] | undefined;
}

/** The kernel's own reading of a locker's options. Every method throws if its assertion fails. */
export interface Configuration {
  readonly keyPrefix: string;
  /** `terms` is the locker's frozen object. */
  assertTerms(terms: object): void;
  /** These keys live on this shard, and `voters` are all of its nodes. */
  assertVoters(shardName: string, voters: readonly Voter[], nodeKeys: readonly string[]): void;
  /** Asserts that the user has asked for what this request declares or resets (G4). */
  assertDeclaration(request: Declaring): void;
}

export interface Configured {
  /** Absent only in a part that was built without a locker, as in a unit test. */
  readonly configuration?: Configuration | undefined;
}

export interface Voter {
  /** The number of nodes in its fleet, as the node knows it. Absent for a hash slot, and in memory mode. */
  readonly fleetSize?: number;
  readonly isMemory?: true;
}

export interface Declaring {
  readonly declared: "init" | undefined;
  readonly resetsFloor: boolean;
}
