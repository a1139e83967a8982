/** Reduces each single-attempt call to a one-word outcome, with the expected words for a held and an unknown key. */
import type { Locker } from "../../src/index.ts";

const ONCE = { waitMs: 0 };

export const CALLS: readonly ((locker: Locker) => Promise<string>)[] = [
  async (locker) => (await locker.attempt("key")).outcome,
  (locker) => locker.tryAcquire("key").then((lease) => (lease ? "acquired" : "held"), errorCode),
  (locker) => locker.acquire("key", ONCE).then(() => "acquired", errorCode),
  (locker) => locker.using("key", ONCE, () => "acquired").catch(errorCode),
];

function errorCode(error: unknown): string {
  return (error as { code?: string }).code ?? String(error);
}

export const HELD = ["held", "held", "ACQUIRE_TIMEOUT", "ACQUIRE_TIMEOUT"];
export const UNKNOWN = ["unknown", "QUORUM_UNREACHABLE", "QUORUM_UNREACHABLE", "QUORUM_UNREACHABLE"];
