/**
 * A script can't see an eviction, and one that skips INFO can't see a promotion either. The client then checks for it, by an INFO that
 * it sends after the script's reply (G19).
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).
 */
import type { SafetyValues } from "../../node/configuration.ts";
import type { Vote } from "../../node/lock-node.ts";
import { mayEvict, type ServerInfo } from "./node-status.ts";
import type { Continuity } from "./server-info.ts";

/** What the client must check after a call. */
export interface Checks {
  readonly ids: boolean;
  readonly evictions: boolean;
}

type Terms = Pick<SafetyValues, "restartGuard" | "allowEviction">;

/** Whether an eviction on this server must stop its grants (G2). */
export function watchesEvictions(server: ServerInfo, { restartGuard, allowEviction }: Terms): boolean {
  return restartGuard !== "trust" && !allowEviction && mayEvict(server);
}

/** Undefined if the script's own check is enough. */
export function checksFor(server: ServerInfo, skippedInfo: boolean, terms: Terms): Checks | undefined {
  const ids = skippedInfo && terms.restartGuard !== "trust";
  const evictions = watchesEvictions(server, terms);
  return ids || evictions ? { ids, evictions } : undefined;
}

/**
 * Whether the vote depends on a check. An extension that finds its lock is sound after an eviction. One that finds none is checked, so
 * that an evicted lock goes back in the quarantine that follows (E5).
 */
export function needsCheck(vote: Vote, isNewLock: boolean, checks: Checks): boolean {
  if (vote.kind === "granted") return checks.ids || (checks.evictions && isNewLock);
  return vote.kind === "refused" && vote.reason === "missing" && vote.holder === undefined;
}

/** `admitted`: the ids of the incarnation that voted, and the count in its marker. `now`: from an INFO after the vote. */
export function changesBetween(admitted: Continuity, now: Continuity, checks: Checks): Checks {
  // The count of another process says nothing about the one that voted.
  const isReplaced = now.runId !== admitted.runId;
  return {
    ids: checks.ids && (isReplaced || now.replicationId !== admitted.replicationId),
    evictions: checks.evictions && (isReplaced || now.evictedKeys !== admitted.evictedKeys),
  };
}
