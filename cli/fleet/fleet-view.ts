/** How `list`, `top` and `serve` search and sort locks, and their JSON form. Pure. */
import {
  type FleetView,
  holderParts,
  type LockOnNode,
  type LockView,
  type NodeView,
  printable,
  type SeenLock,
  type Waiter,
} from "../../src/for-cli.ts";

/** Nodes that disagree about the holder, except those that are silent or lost their data. */
export function disagreeingNodes({ nodes, holder }: LockView): readonly LockOnNode[] {
  return nodes.filter((node) => node.answered && !node.mayHaveForgotten && node.holder !== holder);
}

export function waitingCount(locks: readonly LockView[]): number {
  return locks.reduce((sum, { waiters }) => sum + waiters.length, 0);
}

/** Searches the key, and the owners and notes of its holders, ignoring case. Fences and ids are full of digits, so they match only whole. */
export function hasText({ shard, key, holder, readers, fence }: LockView, filter: string): boolean {
  const text = printable(filter.trim());
  const holders = readers.length > 0 ? readers : [holder];
  if (holders.includes(text) || text === fence?.toString()) return true;
  const names = holders.flatMap((each) => {
    const { owner = each, note = "" } = holderParts(each);
    return [owner, note];
  });
  return [shard === "" ? key : `${shard}/${key}`, ...names].some((name) =>
    printable(name).toLowerCase().includes(text.toLowerCase()),
  );
}

export const ORDERS = ["age", "left", "key", "owner", "waiting"] as const;
export type Order = (typeof ORDERS)[number];

/** Ties are broken by key. By age, the oldest come first and unknown ages last. */
export function sortLocks<Lock extends LockView>(locks: readonly Lock[], order: Order): Lock[] {
  return [...locks].sort((a, b) => compareBy(a, b, order) || compareText(a.key, b.key));
}

function compareBy(a: LockView, b: LockView, order: Order): number {
  switch (order) {
    case "age":
      return (b.ageMs ?? -1) - (a.ageMs ?? -1);
    case "left":
      return a.remainingMs === b.remainingMs ? 0 : a.remainingMs - b.remainingMs;
    case "waiting":
      return b.waiters.length - a.waiters.length;
    case "owner":
      return compareText(a.owner ?? a.holder, b.owner ?? b.holder);
    case "key":
      return 0;
  }
}

function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** The JSON form: unknown values are null rather than absent. */
export function lockToJson({
  lastSeenMs,
  otherReaders: _,
  readerFences: __,
  permit,
  ...lock
}: SeenLock): object {
  return {
    ...lock,
    stale: lastSeenMs !== undefined,
    ...(lastSeenMs !== undefined && { lastSeen: new Date(lastSeenMs).toISOString() }),
    shard: lock.shard === "" ? null : lock.shard,
    owner: lock.owner ?? null,
    permit: permit ?? null,
    ageMs: lock.ageMs ?? null,
    fence: lock.fence ?? null,
    // JSON has no Infinity for a key without a ttl.
    remainingMs: Number.isFinite(lock.remainingMs) ? lock.remainingMs : null,
    ...waitersToJson(lock.waiters),
    nodes: lock.nodes.map((node) => ({
      ...node,
      holder: node.holder ?? null,
      remainingMs: Number.isFinite(node.remainingMs) ? node.remainingMs : null,
    })),
  };
}

/** Further waiters are only counted. */
const WAITERS_IN_JSON_MAX = 100;

export function waitersToJson(waiters: readonly Waiter[]): object {
  const head = waiters.slice(0, WAITERS_IN_JSON_MAX);
  return { waiting: waiters.length, waiters: head.map((each) => ({ ...each, owner: each.owner ?? null })) };
}

function nodeToJson({ cause: _, ...node }: NodeView): object {
  return {
    ...node,
    shard: node.shard === "" ? null : node.shard,
    trouble: node.trouble ?? null,
    latencyMs: node.latencyMs ?? null,
    skewMs: node.skewMs ?? null,
  };
}

export function fleetToJson({ atMs, nodes, locks, isComplete: complete, silentShards }: FleetView): object {
  return {
    time: new Date(atMs).toISOString(),
    complete,
    ...(silentShards && { stale: silentShards.size > 0 }),
    nodes: nodes.map(nodeToJson),
    locks: locks.map(lockToJson),
  };
}
