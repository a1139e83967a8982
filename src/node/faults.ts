/**
 * Votes that mean "unknown".
 * Kernel: mutual exclusion (S1) depends on this file, since a request that was sent may have been executed (spec/audit.md).
 */
import type { Faulted } from "./lock-node.ts";

export function notAsked(reason: "excluded" | "backlog", detail: string): Faulted {
  return { kind: "faulted", reason, detail, sent: false };
}

/** The reply was an error, or malformed. */
export function failed(detail: string): Faulted {
  return { kind: "faulted", reason: "error", detail, sent: true };
}
