/**
 * The size of a majority: of a locker's nodes, of the Sentinels, or of the primaries of a cluster.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */

/** ⌊N/2⌋+1: any two quorums share a member. */
export function quorumOf(size: number): number {
  return Math.floor(size / 2) + 1;
}
