/** A snapshot of a fleet for `list`, `top` and `serve`: its nodes, its locks, and whether a lock can be acquired. Pure. */
import {
  isInEveryQuorum,
  type LockView,
  lowerMedian,
  mergeWaiters,
  type Waiter,
} from "../recipes/lock-view.ts";
import { semaphoreOf } from "../table/names.ts";
import {
  describeFailover,
  type FleetVerdict,
  fleetVerdict,
  groupByShard,
  lockVerdict,
  type NodeHealth,
} from "./verdict.ts";

export interface SeenLock extends LockView {
  /** Set if too few nodes can tell now, so that this is how the lock was last seen: when, by this machine's wall clock. */
  readonly lastSeenMs?: number | undefined;
  /** Of a shared lock, by reader. */
  readonly readerFences?: ReadonlyMap<string, number | undefined>;
  /** In a scan for one owner: the readers of other owners, if that owner is among the readers. */
  readonly otherReaders?: readonly string[];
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
  /** Whether all its locks were read. */
  readonly isScanned: boolean;
}

export interface FleetView {
  /** Wall clock of this machine. */
  readonly atMs: number;
  readonly nodes: readonly NodeView[];
  readonly locks: readonly SeenLock[];
  /** Whether every quorum includes a scanned node, that answers, so that no held lock can be missing. */
  readonly isComplete: boolean;
  readonly verdict: FleetVerdict;
  /** The shards on which no lock can be acquired now. */
  readonly stoppedShards: readonly string[];
  /** A sentence for each node that is in quarantine after a failover. */
  readonly failovers: readonly string[];
  /** In a live view, the shards of which too few nodes answer, each with the time of its last reading, if it had one. */
  readonly silentShards?: ReadonlyMap<string, number | undefined>;
}

/** What follows from the states of the nodes. */
export function verdictsOn(
  nodes: readonly NodeView[],
): Pick<FleetView, "verdict" | "stoppedShards" | "failovers"> {
  return {
    verdict: fleetVerdict(nodes),
    stoppedShards: [...groupByShard(nodes)].flatMap(([shard, members]) =>
      lockVerdict(members).canLock ? [] : [shard],
    ),
    failovers: nodes.flatMap((node) => describeFailover(node) ?? []),
  };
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
  const permits = locks.filter((each) => idOf(each) !== undefined);
  for (const lock of permits.sort((a, b) => (a.key < b.key ? -1 : Number(a.key > b.key)))) {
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

/** Each clock's offset from the median; undefined for unknown clocks. */
export function clockSkews(offsetsMs: readonly (number | undefined)[]): (number | undefined)[] {
  const median = lowerMedian(offsetsMs.filter((each) => each !== undefined)) ?? 0;
  return offsetsMs.map((each) => (each === undefined ? undefined : each - median));
}
