/**
 * What a client tells the scripts besides its requests.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file, by which the scripts read its settings (spec/audit.md).
 */

export interface KeptTerms {
  readonly fenceTtlMs: number;
  /** How long Redis keeps a lock past its end, to survive clock jumps (N10). 0 if other libraries wait for its expiry. */
  readonly lingerMs: number;
}

/** The client's settings, sent with every call. */
export interface ScriptTerms extends KeptTerms {
  /** The incarnation that this client admitted. */
  readonly incarnation: string;
  readonly clockWindowMs: number;
  /** How far a proposal may be ahead of the node's clock (N8). */
  readonly leadMs: number;
  /** The length of the quarantine; 0 if the client trusts restarts (N2). */
  readonly quarantineMs: number;
  /** The longest ttl that the marker need record (N3). */
  readonly horizonMs?: number;
  /** The incarnation is not checked again before this time (G11). */
  readonly provenUntilUs?: number;
}

/** Asks the node to delete the records of old keys, whose fences its floor then covers (N11). */
export interface ForgetRequest {
  readonly keys: readonly string[];
  /** The floor may rise to this time, capped at the node's clock. */
  readonly floor: number;
  /** Room is short, so expired locks and readers go too. */
  readonly isShort?: boolean;
}

/**
 * How far the floor must be beyond the end of a forgotten lock (N11). Without a clock window, a proposal may be this far ahead of the
 * node's clock; with one, the end itself would do.
 */
export const FORGOTTEN_LEAD_US = 1_000_000;
