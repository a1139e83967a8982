/** Locks and fleets as the library reports them to the commands. */
import type { FleetView, NodeView, SeenLock } from "../../../src/for-cli.ts";

export function lockOf(key: string, holder: string, more: Partial<SeenLock> = {}): SeenLock {
  const times = { ageMs: 5_000, remainingMs: 9_000, fence: undefined, largestFence: 0 };
  const lists = { readers: [], waiters: [], nodes: [] };
  return {
    key,
    permit: undefined,
    shard: "",
    state: "held",
    holder,
    owner: undefined,
    ...times,
    ...lists,
    ...more,
  };
}

export function viewOf(nodes: readonly NodeView[], locks: readonly SeenLock[]): FleetView {
  const canLock = 2 * nodes.filter(({ votes }) => votes).length > nodes.length;
  const verdict = canLock
    ? ({ level: "good", text: "Locks work." } as const)
    : ({ level: "bad", text: "No lock." } as const);
  return {
    atMs: 0,
    nodes,
    locks,
    isComplete: true,
    verdict: { canLock, ...verdict },
    stoppedShards: canLock ? [] : [""],
    failovers: [],
  };
}
