/** Combines what the nodes say of one key, for `locker.list` and the command line. Pure. It never decides who gets a lock. */
import type { FleetNodeState } from "../node/fleet.ts";
import { fenceIn, noteIn, ownerIn } from "../node/holder-parts.ts";
import type { Reader } from "../node/inspection.ts";
import { quorumOf } from "../node/majority.ts";
import { slotIn } from "../node/slot-names.ts";
import { mergeWaiters, type Waiter } from "./waiters.ts";

/** The state of one key on one node. */
export interface KeyReading {
  /** The node's clock at the time of reading. */
  readonly nowUs: number;
  readonly holder: string | undefined;
  /** 0 without a holder; Infinity for a key without a ttl. */
  readonly remainingMs: number;
  /** The largest accepted proposal; 0 if the node has none. */
  readonly fence: number;
  /** The last lock in the key's record. `isStored`: no release has deleted it, though it may have expired. */
  readonly lastLock?:
    { readonly holder: string; readonly untilMs: number; readonly isStored: boolean } | undefined;
  /** Undefined unless the lock is shared. */
  readonly readers?: readonly Reader[];
  readonly waiters: readonly Waiter[];
}

/**
 * `held`: a quorum of nodes has the lock. `minority`: the remains of a failed attempt or a lost lock. `unknown`: the result
 * depends on nodes that did not reply or lost their data.
 */
type LockState = "held" | "minority" | "unknown";

/** One for each node of a shard; undefined where a node did not reply. */
export type Readings = readonly (KeyReading | undefined)[];

export interface LockOnNode {
  readonly node: string;
  /** If false, the state of the key on this node is unknown. */
  readonly answered: boolean;
  /** The node names no holder but is not admitted, so it may have lost the lock in a restart. */
  readonly mayHaveForgotten: boolean;
  readonly holder: string | undefined;
  readonly remainingMs: number;
  /** The key's largest on this node, which need not be the holder's. */
  readonly fence: number;
}

export interface LockView {
  readonly key: string;
  /** Set if the key is a permit: the semaphore's name, and the permit's number. */
  readonly permit: { readonly key: string; readonly slot: number } | undefined;
  /** Empty without shards. */
  readonly shard: string;
  readonly state: LockState;
  readonly holder: string;
  /** The owner in the holder value; undefined for another library's lock. */
  readonly owner: string | undefined;
  readonly note?: string | undefined;
  /** The readers on any node; empty for an exclusive lock. */
  readonly readers: readonly string[];
  /** The time since the acquire, derived from `fence`. Of a shared lock, that of its oldest reader. */
  readonly ageMs: number | undefined;
  /** How long a quorum keeps the lock. Without a quorum: the longest ttl on any node. */
  readonly remainingMs: number;
  /** Undefined if another library wrote the holder value. */
  readonly fence: number | undefined;
  /** The largest fence on any node, including those of failed attempts. */
  readonly largestFence: number;
  /** Longest wait first. */
  readonly waiters: readonly Waiter[];
  readonly nodes: readonly LockOnNode[];
}

/** Combines the replies of a shard for one key; undefined if no node names a holder. */
export function lockView(
  key: string,
  shard: string,
  states: readonly NodeState[],
  readings: Readings,
): LockView | undefined {
  const holder = mostCommonHolder(readings.map((reading) => reading?.holder));
  if (holder === undefined) return undefined;
  const matching = readings.filter((reading) => reading?.holder === holder) as KeyReading[];
  const state = stateOfHolder(holder, states, readings);
  const readers = [...new Set(matching.flatMap(({ readers = [] }) => readers.map((each) => each.holder)))];
  const remaining = matching.map(({ remainingMs }) => remainingMs).sort((a, b) => b - a);
  return {
    key,
    permit: slotIn(key),
    shard,
    state,
    holder,
    owner: ownerIn(holder),
    note: noteIn(holder),
    readers,
    fence: fenceIn(holder),
    ageMs: ageOf([holder, ...readers], matching),
    remainingMs: remaining[state === "held" ? quorumOf(states.length) - 1 : 0] ?? 0,
    largestFence: Math.max(0, ...readings.map((reading) => reading?.fence ?? 0)),
    waiters: waitersIn(readings),
    nodes: states.map((each, index) => onNode(each, readings[index])),
  };
}

export function waitersIn(readings: Readings): Waiter[] {
  return mergeWaiters(readings.flatMap((reading) => reading?.waiters ?? []));
}

export type NodeState = Pick<FleetNodeState, "node" | "state">;

export function stateOfHolder(holder: string, states: readonly NodeState[], readings: Readings): LockState {
  const quorum = quorumOf(states.length);
  const holding = readings.filter((reading) => reading?.holder === holder).length;
  if (holding >= quorum) return "held";
  const undecided = states.filter((state, index) => mayHoldLock(state, readings[index])).length;
  return holding + undecided >= quorum ? "unknown" : "minority";
}

/** Whether every quorum includes a node that passes the test, so that together they know every held lock. */
export function isInEveryQuorum<T>(nodes: readonly T[], test: (node: T) => boolean): boolean {
  return nodes.length > 0 && nodes.filter((node) => !test(node)).length < quorumOf(nodes.length);
}

/** A node that did not reply, or lost its data, may have granted the lock. */
function mayHoldLock({ state }: NodeState, reading: KeyReading | undefined): boolean {
  return reading === undefined || (reading.holder === undefined && state !== "admitted");
}

export function mostCommonHolder(holders: readonly (string | undefined)[]): string | undefined {
  const counts = new Map<string, number>();
  for (const holder of holders) if (holder !== undefined) counts.set(holder, (counts.get(holder) ?? 0) + 1);
  return [...counts].sort(([, a], [, b]) => b - a)[0]?.[0];
}

/** A fence further ahead of the node's clock than this comes from a wrong clock, and gives no age. */
const AHEAD_US_MAX = 2_000_000;

/** A fence is the node time of its attempt, which gives the age of the oldest of these leases. */
function ageOf(holders: readonly string[], matching: readonly KeyReading[]): number | undefined {
  const fence = holders.reduce((least, holder) => Math.min(least, fenceIn(holder) ?? Infinity), Infinity);
  const ageUs = (lowerMedian(matching.map(({ nowUs }) => nowUs)) ?? 0) - fence;
  return ageUs < -AHEAD_US_MAX ? undefined : Math.max(0, ageUs / 1_000);
}

/** Takes the lower of two middle values, so the result is always an observed one. */
export function lowerMedian(values: readonly number[]): number | undefined {
  return [...values].sort((a, b) => a - b)[Math.floor((values.length - 1) / 2)];
}

function onNode({ node, state }: NodeState, reading: KeyReading | undefined): LockOnNode {
  return {
    node,
    answered: reading !== undefined,
    mayHaveForgotten: reading !== undefined && reading.holder === undefined && state !== "admitted",
    holder: reading?.holder,
    remainingMs: reading?.remainingMs ?? 0,
    fence: reading?.fence ?? 0,
  };
}
