/**
 * What a whole fleet looks like at one moment: its nodes, every lock that is known, and who waits. Made of what the nodes said, by pure
 * functions; `fleet-reader.ts` asks them. `list`, `top`, `serve`, `release` and `inspect` show it. For people, never for decisions of a program.
 */
import type { FleetNodeState } from "../index.ts";
import { fenceIn, noteIn, ownerIn } from "../node/holder.ts";
import { slotIn } from "../node/slot-names.ts";
import { quorumOf } from "../quorum/tally.ts";
import type { Standing } from "./verdict.ts";

/** What one node says of one key. */
export interface KeySighting {
  /** Node time when it was asked. */
  readonly nowUs: number;
  readonly holder: string | undefined;
  /** 0 without a holder; Infinity for a key without an end. */
  readonly remainingMs: number;
  /** The largest proposal it accepted for the key; 0 where none is remembered. */
  readonly fence: number;
  /** The holders that share the key; undefined where one has it alone. */
  readonly readers?: readonly string[];
  /** How many are in its line. */
  readonly waiting: number;
  /** The longest waiting of them, and since when by node time. */
  readonly line: readonly (readonly [id: string, sinceUs: number])[];
}

/**
 * `held`: by a quorum of nodes. `minority`: some nodes have it, fewer than a quorum: nobody holds it, and it is what is left of an attempt or of
 * a lock that was lost. `unknown`: nodes that did not answer, or have lost their memory, decide between the two.
 */
type LockState = (typeof LOCK_STATES)[number];
export const LOCK_STATES = ["held", "minority", "unknown"] as const;

export interface Waiting {
  readonly waiter: string;
  /** The readable part of its name; undefined where it has none. */
  readonly owner: string | undefined;
  readonly waitedMs: number;
}

/** `waiting`: how many wait. `waiters`: the longest waiting of them. */
export type WaitingLine = Pick<LockView, "waiters" | "waiting">;

export interface LockOnNode {
  readonly node: string;
  /** False where the node did not answer: nothing is known of the key there. */
  readonly answered: boolean;
  /** True where it names no holder, and may have forgotten one: it does not vote yet, after a restart for example. */
  readonly mayHaveForgotten: boolean;
  readonly holder: string | undefined;
  readonly remainingMs: number;
  readonly fence: number;
}

export interface LockView {
  readonly key: string;
  /** Empty where there are no shards. */
  readonly shard: string;
  readonly state: LockState;
  readonly holder: string;
  /** The readable part of the holder; undefined for a lock of another library. */
  readonly owner: string | undefined;
  /** What the holder says of its work; undefined for nothing. */
  readonly note?: string | undefined;
  /** The holders that share it, on any node; none where one has it alone. */
  readonly readers: readonly string[];
  /** Since the lease was acquired, told by `fence`; undefined where nothing tells it. */
  readonly ageMs: number | undefined;
  /** For how long a quorum will still have it; without a quorum, the longest of its nodes. */
  readonly remainingMs: number;
  /** The holder's; undefined where its value names none: it is another library's, or an older version's. */
  readonly fence: number | undefined;
  /** The largest fence any node has accepted for it: attempts that failed raise it, too. */
  readonly largestFence: number;
  readonly waiting: number;
  /** Of those, the longest waiting. */
  readonly waiters: readonly Waiting[];
  readonly nodes: readonly LockOnNode[];
}

export interface NodeView extends Standing {
  readonly shard: string;
  /** Whether it answered this time; `trouble` is why not. */
  readonly answered: boolean;
  readonly trouble: string | undefined;
  readonly latencyMs: number | undefined;
  /** Its clock ahead of the median of the nodes of its shard. */
  readonly skewMs: number | undefined;
  /** Whether all its keys were looked through. */
  readonly isScanned: boolean;
}

export interface FleetView {
  /** Wall clock of this machine. */
  readonly atMs: number;
  readonly nodes: readonly NodeView[];
  readonly locks: readonly LockView[];
  /** Whether every lock that a quorum holds must be among them: so many nodes were looked through that none can be on the others alone. */
  readonly isComplete: boolean;
}

/** Of one key, by what each node of its shard says; undefined where no node has it. */
export function lockView(
  key: string,
  shard: string,
  standings: readonly State[],
  sightings: readonly (KeySighting | undefined)[],
): LockView | undefined {
  const holder = mostNamed(sightings.map((seen) => seen?.holder));
  if (holder === undefined) return undefined;
  const own = sightings.filter((seen) => seen?.holder === holder) as KeySighting[];
  const quorum = quorumOf(standings.length);
  const undecided = standings.filter((standing, index) => mayHave(standing, sightings[index])).length;
  const state = own.length >= quorum ? "held" : own.length + undecided >= quorum ? "unknown" : "minority";
  const remaining = own.map(({ remainingMs }) => remainingMs).sort((a, b) => b - a);
  return {
    key,
    shard,
    state,
    holder,
    owner: ownerIn(holder),
    note: noteIn(holder),
    readers: [...new Set(own.flatMap(({ readers = [] }) => readers))],
    ...leaseOf(holder, own),
    remainingMs: remaining[state === "held" ? quorum - 1 : 0] ?? 0,
    largestFence: Math.max(0, ...sightings.map((seen) => seen?.fence ?? 0)),
    ...waitingIn(sightings),
    nodes: standings.map((standing, index) => onNode(standing, sightings[index])),
  };
}

type State = Pick<FleetNodeState, "node" | "state">;

/** It did not answer; or names nobody, and has lost its memory of whom it had named. */
function mayHave({ state }: State, seen: KeySighting | undefined): boolean {
  return seen === undefined || (seen.holder === undefined && state !== "admitted");
}

function mostNamed(holders: readonly (string | undefined)[]): string | undefined {
  const counts = new Map<string, number>();
  for (const holder of holders) if (holder !== undefined) counts.set(holder, (counts.get(holder) ?? 0) + 1);
  return [...counts].sort(([, a], [, b]) => b - a)[0]?.[0];
}

/** A fence so far ahead of its node's clock tells no age: clocks were wrong. */
const AHEAD_US_MAX = 2_000_000;

/** A fence is a time of the nodes: when its attempt was made. */
function leaseOf(holder: string, own: readonly KeySighting[]): Pick<LockView, "ageMs" | "fence"> {
  const fence = fenceIn(holder);
  const nowUs = lowerMedianOf(own.map((seen) => seen.nowUs));
  if (fence === undefined || nowUs === undefined) return { fence, ageMs: undefined };
  const ageUs = nowUs - fence;
  return { fence, ageMs: ageUs < -AHEAD_US_MAX ? undefined : Math.max(0, ageUs / 1_000) };
}

/** The median; the lower one of two, so that it is a value that was seen. Undefined for no values. */
export function lowerMedianOf(values: readonly number[]): number | undefined {
  return [...values].sort((a, b) => a - b)[Math.floor((values.length - 1) / 2)];
}

/** A waiter is in the line of every node that refused it; the longest wait of them is its own. */
export function waitingIn(sightings: readonly (KeySighting | undefined)[]): WaitingLine {
  const waited = new Map<string, number>();
  for (const { line, nowUs } of sightings.filter((seen) => seen !== undefined))
    for (const [id, sinceUs] of line)
      waited.set(id, Math.max(waited.get(id) ?? 0, (nowUs - sinceUs) / 1_000, 0));
  const waiters = [...waited]
    .map(([waiter, waitedMs]) => ({ waiter, owner: ownerIn(waiter), waitedMs }))
    .sort((a, b) => b.waitedMs - a.waitedMs);
  return {
    waiters,
    waiting: Math.max(waiters.length, ...sightings.map((seen) => seen?.waiting ?? 0)),
  };
}

function onNode({ node, state }: State, seen: KeySighting | undefined): LockOnNode {
  return {
    node,
    answered: seen !== undefined,
    mayHaveForgotten: seen !== undefined && seen.holder === undefined && state !== "admitted",
    holder: seen?.holder,
    remainingMs: seen?.remainingMs ?? 0,
    fence: seen?.fence ?? 0,
  };
}

/** Nodes that answered and do not say what most of them say. One that lost its memory says nothing against them. */
export function dissentersOf({ nodes, holder }: LockView): readonly LockOnNode[] {
  return nodes.filter((node) => node.answered && !node.mayHaveForgotten && node.holder !== holder);
}

/** In each shard, fewer nodes than a quorum were not looked through. */
export function isComplete(nodes: readonly Pick<NodeView, "isScanned" | "shard">[]): boolean {
  return [...new Set(nodes.map(({ shard }) => shard))].every((shard) => {
    const own = nodes.filter((node) => node.shard === shard);
    return own.filter(({ isScanned }) => !isScanned).length < quorumOf(own.length);
  });
}

/** How far each clock is ahead of the median of them; undefined where it is not known. */
export function skewsOf(offsetsMs: readonly (number | undefined)[]): (number | undefined)[] {
  const median = lowerMedianOf(offsetsMs.filter((each) => each !== undefined)) ?? 0;
  return offsetsMs.map((each) => (each === undefined ? undefined : each - median));
}

export interface LockFilter {
  /** What keys begin with. */
  readonly prefix?: string | undefined;
  /** An owner; `*` stands for any text. */
  readonly owner?: string | undefined;
}

export function isWanted(lock: LockView, { prefix, owner }: LockFilter): boolean {
  const name = slotIn(lock.key)?.key ?? lock.key;
  if (prefix !== undefined && !name.startsWith(prefix)) return false;
  if (owner === undefined || matches(owner, lock.owner ?? lock.holder)) return true;
  return readersOf(lock, owner).length > 0;
}

/** Of those who share the lock, the ones with this owner. */
export function readersOf({ readers }: Pick<LockView, "readers">, owner: string): readonly string[] {
  return readers.filter((reader) => matches(owner, ownerIn(reader) ?? reader));
}

/** What a search field finds: the text in the key, its shard, or a holder, in any case. */
export function hasText({ shard, key, holder, readers }: LockView, text: string): boolean {
  return [`${shard}/${key}`, holder, ...readers].join("\n").toLowerCase().includes(text.toLowerCase());
}

/** Some node is looked through for the first time: locks are still to come. */
export function isSearching({ nodes }: Pick<FleetView, "nodes">): boolean {
  return nodes.some(({ answered, isScanned }) => answered && !isScanned);
}

function matches(pattern: string, text: string): boolean {
  const parts = pattern.split("*").map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, "\\$&"));
  return new RegExp(`^${parts.join(".*")}$`, "s").test(text);
}

export const ORDERS = ["age", "left", "key", "owner", "waiting"] as const;
export type Order = (typeof ORDERS)[number];

/** By age the oldest come first, and those whose age nothing tells last; keys decide between equals. */
export function sorted(locks: readonly LockView[], order: Order): LockView[] {
  return [...locks].sort((a, b) => difference(a, b, order) || compared(a.key, b.key));
}

function difference(a: LockView, b: LockView, order: Order): number {
  switch (order) {
    case "age":
      return (b.ageMs ?? -1) - (a.ageMs ?? -1);
    case "left":
      return a.remainingMs === b.remainingMs ? 0 : a.remainingMs - b.remainingMs;
    case "waiting":
      return b.waiting - a.waiting;
    case "owner":
      return compared(a.owner ?? a.holder, b.owner ?? b.holder);
    case "key":
      return 0;
  }
}

function compared(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** For programs: what is not known is null, not absent. */
export function plainLock(lock: LockView): object {
  return {
    ...lock,
    shard: lock.shard === "" ? null : lock.shard,
    owner: lock.owner ?? null,
    permit: slotIn(lock.key) ?? null,
    ageMs: lock.ageMs ?? null,
    fence: lock.fence ?? null,
    // A key without an end: JSON has no Infinity.
    remainingMs: Number.isFinite(lock.remainingMs) ? lock.remainingMs : null,
    waiters: lock.waiters.map(plainWaiter),
    nodes: lock.nodes.map((node) => ({
      ...node,
      holder: node.holder ?? null,
      remainingMs: Number.isFinite(node.remainingMs) ? node.remainingMs : null,
    })),
  };
}

export function plainWaiter(waiting: Waiting): object {
  return { ...waiting, owner: waiting.owner ?? null };
}

function plainNode(node: NodeView): object {
  return {
    ...node,
    shard: node.shard === "" ? null : node.shard,
    trouble: node.trouble ?? null,
    latencyMs: node.latencyMs ?? null,
    skewMs: node.skewMs ?? null,
  };
}

export function plainFleet({ atMs, nodes, locks, isComplete: complete }: FleetView): object {
  return {
    time: new Date(atMs).toISOString(),
    complete,
    nodes: nodes.map(plainNode),
    locks: locks.map(plainLock),
  };
}
