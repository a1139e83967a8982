/** Why an attempt has lost. */
import type { NodeReport } from "../errors.ts";
import type { Round } from "../quorum/round.ts";

/**
 * - `held`: the call has seen a holder.
 * - `split`: other clients have votes, and none of them is known to hold the key.
 * - `misfit`: a quorum has granted, but the votes don't count together.
 * - `slow`: the grant came with too little validity.
 * - `unreachable`: too few servers have voted.
 */
export type Why = "held" | "split" | "misfit" | "slow" | "unreachable";

export interface Denial {
  readonly why: Why;
  readonly round: Round;
  /** Waiting cannot help: too many servers need an operator. */
  readonly isLasting: boolean;
  /** The keys that others have. Each server names only the first. */
  readonly heldNodeKeys: readonly string[];
  /** By server, late votes included. */
  reports(): NodeReport[];
}
