/**
 * A snapshot of a fleet: nodes, locks and waiters. Pure functions build it from the replies that fleet-reader.ts collects. It is
 * for display only, and never decides who gets a lock.
 */
import type { FleetNodeState } from "../../src/index.ts";
import { fenceIn, noteIn, ownerIn } from "../../src/node/holder-parts.ts";
import { slotIn } from "../../src/node/slot-names.ts";
import { quorumOf } from "../../src/node/majority.ts";
import type { NodeHealth } from "./verdict.ts";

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
  readonly readers?: readonly string[];
  /** The length of the queue. */
  readonly waiting: number;
  /** The head of the queue, with arrival times on the node's clock. */
  readonly queue: readonly (readonly [id: string, sinceUs: number])[];
}

/**
 * `held`: a quorum of nodes has the lock. `minority`: the remains of a failed attempt or a lost lock. `unknown`: the result
 * depends on nodes that did not reply or lost their data.
 */
type LockState = (typeof LOCK_STATES)[number];
export const LOCK_STATES = ["held", "minority", "unknown"] as const;

export interface Waiter {
  readonly waiter: string;
  /** The owner in the waiter's id, if it has one. */
  readonly owner: string | undefined;
  readonly waitedMs: number;
}

/** `waiting` is the length of the queue, `waiters` its head. */
export type WaitQueue = Pick<LockView, "waiters" | "waiting">;

export interface LockOnNode {
  readonly node: string;
  /** If false, the state of the key on this node is unknown. */
  readonly answered: boolean;
  /** The node names no holder but is not admitted, so it may have lost the lock in a restart. */
  readonly mayHaveForgotten: boolean;
  readonly holder: string | undefined;
  readonly remainingMs: number;
  readonly fence: number;
}

export interface LockView {
  readonly key: string;
  /** Empty without shards. */
  readonly shard: string;
  readonly state: LockState;
  readonly holder: string;
  /** The owner in the holder value; undefined for another library's lock. */
  readonly owner: string | undefined;
  readonly note?: string | undefined;
  /** The readers on any node; empty for an exclusive lock. */
  readonly readers: readonly string[];
  /** The time since the acquire, derived from `fence`. */
  readonly ageMs: number | undefined;
  /** How long a quorum keeps the lock. Without a quorum: the longest ttl on any node. */
  readonly remainingMs: number;
  /** Undefined if another library wrote the holder value. */
  readonly fence: number | undefined;
  /** The largest fence on any node, including those of failed attempts. */
  readonly largestFence: number;
  readonly waiting: number;
  /** The head of the queue, longest wait first. */
  readonly waiters: readonly Waiter[];
  readonly nodes: readonly LockOnNode[];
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
  readonly locks: readonly LockView[];
  /** Whether every quorum includes a scanned node, so that no held lock can be missing. */
  readonly isComplete: boolean;
}

/** Combines the replies of a shard for one key; undefined if no node names a holder. */
export function lockView(
  key: string,
  shard: string,
  healths: readonly State[],
  readings: readonly (KeyReading | undefined)[],
): LockView | undefined {
  const holder = mostCommonHolder(readings.map((reading) => reading?.holder));
  if (holder === undefined) return undefined;
  const matching = readings.filter((reading) => reading?.holder === holder) as KeyReading[];
  const quorum = quorumOf(healths.length);
  const undecided = healths.filter((health, index) => mayHoldLock(health, readings[index])).length;
  const state = lockState(matching.length, undecided, quorum);
  const remaining = matching.map(({ remainingMs }) => remainingMs).sort((a, b) => b - a);
  return {
    key,
    shard,
    state,
    holder,
    owner: ownerIn(holder),
    note: noteIn(holder),
    readers: [...new Set(matching.flatMap(({ readers = [] }) => readers))],
    ...fenceAndAge(holder, matching),
    remainingMs: remaining[state === "held" ? quorum - 1 : 0] ?? 0,
    largestFence: Math.max(0, ...readings.map((reading) => reading?.fence ?? 0)),
    ...mergeQueues(readings),
    nodes: healths.map((health, index) => onNode(health, readings[index])),
  };
}

type State = Pick<FleetNodeState, "node" | "state">;

/** `holding` nodes name the holder, and `undecided` ones may have granted the lock too. */
function lockState(holding: number, undecided: number, quorum: number): LockState {
  if (holding >= quorum) return "held";
  return holding + undecided >= quorum ? "unknown" : "minority";
}

/** A node that did not reply, or lost its data, may have granted the lock. */
function mayHoldLock({ state }: State, reading: KeyReading | undefined): boolean {
  return reading === undefined || (reading.holder === undefined && state !== "admitted");
}

export function mostCommonHolder(holders: readonly (string | undefined)[]): string | undefined {
  const counts = new Map<string, number>();
  for (const holder of holders) if (holder !== undefined) counts.set(holder, (counts.get(holder) ?? 0) + 1);
  return [...counts].sort(([, a], [, b]) => b - a)[0]?.[0];
}

/** A fence further ahead of the node's clock than this comes from a wrong clock, and gives no age. */
const AHEAD_US_MAX = 2_000_000;

/** A fence is the node time of its attempt, which gives the age of the lease. */
function fenceAndAge(holder: string, matching: readonly KeyReading[]): Pick<LockView, "ageMs" | "fence"> {
  const fence = fenceIn(holder);
  const nowUs = lowerMedian(matching.map((reading) => reading.nowUs));
  if (fence === undefined || nowUs === undefined) return { fence, ageMs: undefined };
  const ageUs = nowUs - fence;
  return { fence, ageMs: ageUs < -AHEAD_US_MAX ? undefined : Math.max(0, ageUs / 1_000) };
}

/** Takes the lower of two middle values, so the result is always an observed one. */
export function lowerMedian(values: readonly number[]): number | undefined {
  return [...values].sort((a, b) => a - b)[Math.floor((values.length - 1) / 2)];
}

/** A waiter is queued on every node that denied it. Its wait is the longest of these. */
export function mergeQueues(readings: readonly (KeyReading | undefined)[]): WaitQueue {
  const waited = new Map<string, number>();
  for (const { queue, nowUs } of readings.filter((reading) => reading !== undefined))
    for (const [id, sinceUs] of queue)
      waited.set(id, Math.max(waited.get(id) ?? 0, (nowUs - sinceUs) / 1_000, 0));
  const waiters = [...waited]
    .map(([waiter, waitedMs]) => ({ waiter, owner: ownerIn(waiter), waitedMs }))
    .sort((a, b) => b.waitedMs - a.waitedMs);
  return {
    waiters,
    waiting: Math.max(waiters.length, ...readings.map((reading) => reading?.waiting ?? 0)),
  };
}

function onNode({ node, state }: State, reading: KeyReading | undefined): LockOnNode {
  return {
    node,
    answered: reading !== undefined,
    mayHaveForgotten: reading !== undefined && reading.holder === undefined && state !== "admitted",
    holder: reading?.holder,
    remainingMs: reading?.remainingMs ?? 0,
    fence: reading?.fence ?? 0,
  };
}

/** Nodes that disagree about the holder, except those that are silent or lost their data. */
export function disagreeingNodes({ nodes, holder }: LockView): readonly LockOnNode[] {
  return nodes.filter((node) => node.answered && !node.mayHaveForgotten && node.holder !== holder);
}

/** Whether every quorum of every shard includes a scanned node. */
export function isComplete(nodes: readonly Pick<NodeView, "isScanned" | "shard">[]): boolean {
  return [...new Set(nodes.map(({ shard }) => shard))].every((shard) => {
    const matching = nodes.filter((node) => node.shard === shard);
    return matching.filter(({ isScanned }) => !isScanned).length < quorumOf(matching.length);
  });
}

/** Each clock's offset from the median; undefined for unknown clocks. */
export function clockSkews(offsetsMs: readonly (number | undefined)[]): (number | undefined)[] {
  const median = lowerMedian(offsetsMs.filter((each) => each !== undefined)) ?? 0;
  return offsetsMs.map((each) => (each === undefined ? undefined : each - median));
}

export interface LockFilter {
  readonly prefix?: string | undefined;
  /** `*` matches any text. */
  readonly owner?: string | undefined;
}

export function matchesFilter(lock: LockView, { prefix, owner }: LockFilter): boolean {
  const name = slotIn(lock.key)?.key ?? lock.key;
  if (prefix !== undefined && !name.startsWith(prefix)) return false;
  if (owner === undefined || matchesGlob(owner, lock.owner ?? lock.holder)) return true;
  return readersOwnedBy(lock, owner).length > 0;
}

export function readersOwnedBy({ readers }: Pick<LockView, "readers">, owner: string): readonly string[] {
  return readers.filter((reader) => matchesGlob(owner, ownerIn(reader) ?? reader));
}

/** Case-insensitive search in the shard, the key and the holders. */
export function hasText({ shard, key, holder, readers }: LockView, text: string): boolean {
  return [`${shard}/${key}`, holder, ...readers].join("\n").toLowerCase().includes(text.toLowerCase());
}

/** Whether a first scan is still running, so more locks may appear. */
export function isSearching({ nodes }: Pick<FleetView, "nodes">): boolean {
  return nodes.some(({ answered, isScanned }) => answered && !isScanned);
}

function matchesGlob(pattern: string, text: string): boolean {
  const parts = pattern.split("*").map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, "\\$&"));
  return new RegExp(`^${parts.join(".*")}$`, "s").test(text);
}

export const ORDERS = ["age", "left", "key", "owner", "waiting"] as const;
export type Order = (typeof ORDERS)[number];

/** Ties are broken by key. By age, the oldest come first and unknown ages last. */
export function sortLocks(locks: readonly LockView[], order: Order): LockView[] {
  return [...locks].sort((a, b) => compareBy(a, b, order) || compareText(a.key, b.key));
}

function compareBy(a: LockView, b: LockView, order: Order): number {
  switch (order) {
    case "age":
      return (b.ageMs ?? -1) - (a.ageMs ?? -1);
    case "left":
      return a.remainingMs === b.remainingMs ? 0 : a.remainingMs - b.remainingMs;
    case "waiting":
      return b.waiting - a.waiting;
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
export function lockToJson(lock: LockView): object {
  return {
    ...lock,
    shard: lock.shard === "" ? null : lock.shard,
    owner: lock.owner ?? null,
    permit: slotIn(lock.key) ?? null,
    ageMs: lock.ageMs ?? null,
    fence: lock.fence ?? null,
    // JSON has no Infinity for a key without a ttl.
    remainingMs: Number.isFinite(lock.remainingMs) ? lock.remainingMs : null,
    waiters: lock.waiters.map(waiterToJson),
    nodes: lock.nodes.map((node) => ({
      ...node,
      holder: node.holder ?? null,
      remainingMs: Number.isFinite(node.remainingMs) ? node.remainingMs : null,
    })),
  };
}

export function waiterToJson(waiting: Waiter): object {
  return { ...waiting, owner: waiting.owner ?? null };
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

export function fleetToJson({ atMs, nodes, locks, isComplete: complete }: FleetView): object {
  return {
    time: new Date(atMs).toISOString(),
    complete,
    nodes: nodes.map(nodeToJson),
    locks: locks.map(lockToJson),
  };
}
