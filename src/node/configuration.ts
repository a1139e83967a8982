/**
 * How the kernel checks the settings that other code passes to it. Types only; locker/configuration.ts has the checks.
 * Kernel: S1 to S3 hang on this file (docs/audit.md).
 */

/** The kernel's own reading of a locker's options. Every method throws if its assertion fails. */
export interface Configuration {
  /** The terms have the values that the user's options imply, wherever safety depends on one. */
  assertTerms(terms: object): void;
  /** These keys live on this shard, and `voters` are all of its nodes. */
  assertVoters(shardName: string, voters: readonly Voter[], nodeKeys: readonly string[]): void;
  /** G4: the user has asked for what this ADMIT request declares or resets. */
  assertDeclaration(request: Declaring): void;
}

/** Settings are copied and extended on their way to the kernel. A spread keeps this field, so each copy can be checked. */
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
  readonly declared: "init" | "first-use" | undefined;
  readonly resetsFloor: boolean;
}
