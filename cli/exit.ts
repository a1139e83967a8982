/** Exit codes, and the mapping of errors to them. */

import { UsageError } from "../lab/usage.ts";

export { UsageError };

/** 69 (unavailable) and 75 (try again later) follow BSD's sysexits.h. */
export const EXIT = {
  ok: 0,
  failed: 1,
  usage: 2,
  unreachable: 69,
  lost: 74,
  held: 75,
  interrupted: 130,
} as const;

export function exitCodeFor(error: unknown): number {
  if (error instanceof UsageError) return EXIT.usage;
  switch ((error as { code?: unknown } | undefined)?.code) {
    case "CONFIG_INVALID":
    case "OPTION_RANGE":
      return EXIT.usage;
    case "QUORUM_UNREACHABLE":
      return EXIT.unreachable;
    case "ACQUIRE_TIMEOUT":
      return EXIT.held;
    // Ctrl-C at a prompt.
    case "ABORT_ERR":
      return EXIT.interrupted;
    case "LEASE_LOST":
      return EXIT.lost;
    default:
      return EXIT.failed;
  }
}
