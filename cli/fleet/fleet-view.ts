/** A snapshot of a fleet for `list`, `top` and `serve`: its nodes and locks, how they are searched and sorted, and their JSON form. Pure. */
import { isInEveryQuorum, type LockOnNode, type LockView, lowerMedian } from "../../src/listing/lock-view.ts";
import { mergeWaiters, type Waiter } from "../../src/listing/waiters.ts";
import { noteIn, ownerIn } from "../../src/node/holder-parts.ts";
import { semaphoreOf, slotIn } from "../../src/node/slot-names.ts";
import { printable } from "../../src/support/text.ts";
import { groupByShard, type NodeHealth } from "./verdict.ts";

export interface SeenLock extends LockView {
  /** Set if too few nodes can tell now, so that this is how the lock was last seen: when, by this machine's wall clock. */
  readonly lastSeenMs?: number | undefined;
}

export interface NodeView extends NodeHealth {
  readonly shard: string;
  /** Whether the node replied to the last poll. */
  readonly answered: boolean;
  /** Why it did not, or why it refused the last scan. */
  readonly trouble: string | undefined;
  readonly latencyMs: number | undefined;
  /** The node's clock minus the median clock of its shard. */
  readonly skewMs: number | undefined;
  /** Whether a SCAN of all its keys has finished. */
  readonly isScanned: boolean;
}

export interface FleetView {
  /** Wall clock of this machine. */
  readonly atMs: number;
  readonly nodes: readonly NodeView[];
  readonly locks: readonly SeenLock[];
  /** Whether every quorum includes a scanned node, that answers, so that no held lock can be missing. */
  readonly isComplete: boolean;
  /** In a live view, the shards of which too few nodes answer, each with the time of its last reading, if it had one. */
  readonly silentShards?: ReadonlyMap<string, number | undefined>;
}

/** Nodes that disagree about the holder, except those that are silent or lost their data. */
export function disagreeingNodes({ nodes, holder }: LockView): readonly LockOnNode[] {
  return nodes.filter((node) => node.answered && !node.mayHaveForgotten && node.holder !== holder);
}

/** Whether every quorum of every shard includes a scanned node that still answers. */
export function isComplete(nodes: readonly Pick<NodeView, "answered" | "isScanned" | "shard">[]): boolean {
  return [...groupByShard(nodes).values()].every((members) =>
    isInEveryQuorum(members, ({ answered, isScanned }) => answered && isScanned),
  );
}

/** A client that waits for a semaphore is queued for many of its permits. It moves to the first, so that every sum counts it once. */
export function withWaitersOnce<Lock extends LockView>(locks: readonly Lock[]): Lock[] {
  const idOf = ({ shard, key }: LockView) => {
    const semaphore = semaphoreOf(key);
    return semaphore === undefined ? undefined : `${shard}\n${semaphore}`;
  };
  const semaphores = new Map<string | undefined, { first: Lock; waiters: Waiter[] }>();
  for (const lock of sortLocks(
    locks.filter((each) => idOf(each) !== undefined),
    "key",
  )) {
    const semaphore = semaphores.get(idOf(lock)) ?? { first: lock, waiters: [] };
    semaphore.waiters.push(...lock.waiters);
    semaphores.set(idOf(lock), semaphore);
  }
  return locks.map((lock) => {
    const semaphore = semaphores.get(idOf(lock));
    return semaphore
      ? { ...lock, waiters: semaphore.first === lock ? mergeWaiters(semaphore.waiters) : [] }
      : lock;
  });
}

export function waitingCount(locks: readonly LockView[]): number {
  return locks.reduce((sum, { waiters }) => sum + waiters.length, 0);
}

/** Each clock's offset from the median; undefined for unknown clocks. */
export function clockSkews(offsetsMs: readonly (number | undefined)[]): (number | undefined)[] {
  const median = lowerMedian(offsetsMs.filter((each) => each !== undefined)) ?? 0;
  return offsetsMs.map((each) => (each === undefined ? undefined : each - median));
}

/** Searches the key, and the owners and notes of its holders, ignoring case. Fences and ids are full of digits, so they match only whole. */
export function hasText({ shard, key, holder, readers, fence }: LockView, filter: string): boolean {
  const text = printable(filter.trim());
  const holders = readers.length > 0 ? readers : [holder];
  if (holders.includes(text) || text === fence?.toString()) return true;
  const names = holders.flatMap((each) => [ownerIn(each) ?? each, noteIn(each) ?? ""]);
  return [shard === "" ? key : `${shard}/${key}`, ...names].some((name) =>
    printable(name).toLowerCase().includes(text.toLowerCase()),
  );
}

/** Whether a first scan is still running, so more locks may appear. */
export function isSearching({ nodes }: Pick<FleetView, "nodes">): boolean {
  return nodes.some(({ answered, isScanned }) => answered && !isScanned);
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
export function lockToJson({ lastSeenMs, ...lock }: SeenLock): object {
  return {
    ...lock,
    stale: lastSeenMs !== undefined,
    ...(lastSeenMs !== undefined && { lastSeen: new Date(lastSeenMs).toISOString() }),
    shard: lock.shard === "" ? null : lock.shard,
    owner: lock.owner ?? null,
    permit: slotIn(lock.key) ?? null,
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
