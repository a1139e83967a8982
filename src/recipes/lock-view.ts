/** Combines what the servers say of one key, for `locker.list` and the command line. Pure. It never decides who gets a lock. */
import type { FleetNodeState } from "../quorum/fleet.ts";
import { quorumOf } from "../rules.ts";
import type { Fault, Scan } from "../single/voter.ts";
import { noteIn, ownerIn } from "../table/holder.ts";
import { READERS, slotIn } from "../table/names.ts";
import { type Entry, type KeySnapshot, leftMs } from "../table/snapshot.ts";

/** One key on one server. */
interface KeyReading extends KeySnapshot, Pick<Scan, "mark" | "listeners"> {}

/** By server; undefined where one did not reply. */
export type Readings = readonly (KeyReading | undefined)[];

export type NodeState = Pick<FleetNodeState, "node" | "state">;

export interface Waiter {
  /** The name of its locker in lines. */
  readonly waiter: string;
  readonly owner: string | undefined;
  readonly waitedMs: number;
  /** Set if no server would say whether it still listens. */
  readonly mayBeDead?: true;
}

/** `minority`: the remains of a failed attempt or a lost lock. `unknown`: that depends on servers that did not reply, or lost their data. */
type LockState = "held" | "minority" | "unknown";

/** What the entries of one holder say. */
export interface Holding {
  readonly holder: string;
  readonly state: LockState;
  readonly isShared: boolean;
  /** Undefined until a server has learned it. */
  readonly fence: number | undefined;
  readonly ageMs: number;
  /** How long a quorum keeps the lock. Without a quorum: the longest time on any server. */
  readonly remainingMs: number;
}

export interface LockOnNode {
  readonly node: string;
  readonly answered: boolean;
  /** It names no holder but has no vote, so it may have lost the lock. */
  readonly mayHaveForgotten: boolean;
  readonly holder: string | undefined;
  readonly remainingMs: number;
  /** The largest that it knows, of any key. */
  readonly fence: number;
}

/** A key, with all its readers as one holder. */
export interface LockView extends Omit<Holding, "isShared" | "ageMs"> {
  readonly key: string;
  readonly permit: { readonly key: string; readonly slot: number } | undefined;
  /** Empty without shards. */
  readonly shard: string;
  readonly owner: string | undefined;
  readonly note?: string | undefined;
  readonly readers: readonly string[];
  /** Of a shared key, that of its oldest reader. Undefined for another library's lock. */
  readonly ageMs: number | undefined;
  readonly largestFence: number;
  /** Longest wait first. */
  readonly waiters: readonly Waiter[];
  readonly nodes: readonly LockOnNode[];
}

const FREE = { nowUs: 0, holder: undefined, remainingMs: 0, entries: [], expired: undefined, waiters: [] };

export function readingsOf(key: string, scans: readonly (Scan | Fault | undefined)[]): Readings {
  return scans.map((scan) =>
    isScan(scan)
      ? { ...(scan.keys.get(key) ?? FREE), mark: scan.mark, listeners: scan.listeners }
      : undefined,
  );
}

export function isScan(scan: Scan | Fault | undefined): scan is Scan {
  return scan !== undefined && scan.reason === undefined;
}

/** Each key that any server has. */
export function keysOf(scans: readonly (Scan | Fault | undefined)[]): string[] {
  return [...new Set(scans.filter(isScan).flatMap(({ keys }) => [...keys.keys()]))];
}

/** One for each writer and each reader that any server names. */
export function holdingsOf(states: readonly NodeState[], readings: Readings): Holding[] {
  const copies = readings.flatMap(
    (reading, server) => reading?.entries.map((entry) => ({ entry, server, nowUs: reading.nowUs })) ?? [],
  );
  return [...Map.groupBy(copies, ({ entry }) => entry.holder)].map(([holder, own]) => ({
    holder,
    state: stateOf(states, readings, (server) => own.some((copy) => copy.server === server)),
    isShared: own.some(({ entry }) => entry.isShared),
    fence: own.find(({ entry }) => entry.fence > 0)?.entry.fence,
    ageMs: Math.max(0, lowerMedian(own.map(({ entry, nowUs }) => (nowUs - entry.firstUs) / 1_000)) ?? 0),
    remainingMs: remainingOf(
      own.map(({ entry, nowUs }) => leftMs(entry, nowUs)),
      states,
    ),
  }));
}

/** Undefined if no server names a holder. */
export function lockView(
  key: string,
  shard: string,
  states: readonly NodeState[],
  readings: Readings,
): LockView | undefined {
  const holder = mostCommon(readings.map((reading) => reading?.holder));
  if (holder === undefined) return undefined;
  const holdings = holdingsOf(states, readings).filter((each) =>
    holder === READERS ? each.isShared : each.holder === holder,
  );
  const nodes = states.map((state, server) => onNode(state, readings[server]));
  return {
    key,
    permit: slotIn(key),
    shard,
    state: stateOfHolder(holder, states, readings),
    holder,
    owner: ownerIn(holder),
    note: noteIn(holder),
    readers: holdings.filter(({ isShared }) => isShared).map((each) => each.holder),
    fence: holdings.find((each) => each.holder === holder)?.fence,
    ageMs: holdings.length === 0 ? undefined : holdings.reduce((most, { ageMs }) => Math.max(most, ageMs), 0),
    remainingMs: remainingOf(
      nodes.filter((node) => node.holder === holder).map(({ remainingMs }) => remainingMs),
      states,
    ),
    largestFence: Math.max(...nodes.map(({ fence }) => fence)),
    waiters: waitersIn(readings),
    nodes,
  };
}

export function stateOfHolder(holder: string, states: readonly NodeState[], readings: Readings): LockState {
  return stateOf(states, readings, (server) => readings[server]?.holder === holder);
}

/** A line keeps a killed client until its turn, so only those count that still listen. */
export function waitersIn(readings: Readings): Waiter[] {
  const livingOn = ({ waiters, listeners, nowUs }: KeyReading): Waiter[] =>
    waiters
      .filter(({ waiter }) => listeners?.has(waiter) !== false)
      .map(({ waiter, owner, sinceUs }) => ({
        waiter,
        owner,
        waitedMs: Math.max(0, (nowUs - sinceUs) / 1_000),
        ...(!listeners && { mayBeDead: true }),
      }));
  return mergeWaiters(readings.flatMap((reading) => (reading ? livingOn(reading) : [])));
}

/** A client stands in a line on each server, and for each permit of a semaphore. It counts once, with its longest wait. */
export function mergeWaiters(all: readonly Waiter[]): Waiter[] {
  const longestFirst = all.toSorted((a, b) => b.waitedMs - a.waitedMs);
  return [...Map.groupBy(longestFirst, ({ waiter, owner }) => `${waiter} ${owner}`).values()].flatMap((own) =>
    own.slice(0, 1),
  );
}

/** Whether every quorum includes a server that passes the test, so that together they know every held lock. */
export function isInEveryQuorum<T>(nodes: readonly T[], test: (node: T) => boolean): boolean {
  return nodes.length > 0 && nodes.filter((node) => !test(node)).length < quorumOf(nodes.length);
}

export function mostCommon(holders: readonly (string | undefined)[]): string | undefined {
  const groups = Map.groupBy(
    holders.filter((holder) => holder !== undefined),
    (holder) => holder,
  );
  return [...groups].sort(([, a], [, b]) => b.length - a.length)[0]?.[0];
}

/** The lower of two middle values, so that the result is an observed one. */
export function lowerMedian(values: readonly number[]): number | undefined {
  return values.toSorted((a, b) => a - b)[Math.floor((values.length - 1) / 2)];
}

function stateOf(
  states: readonly NodeState[],
  readings: Readings,
  has: (server: number) => boolean,
): LockState {
  const quorum = quorumOf(states.length);
  const mayHave = ({ state }: NodeState, server: number) =>
    has(server) ||
    readings[server] === undefined ||
    (readings[server].holder === undefined && state !== "admitted");
  if (states.filter((_, server) => has(server)).length >= quorum) return "held";
  return states.filter(mayHave).length >= quorum ? "unknown" : "minority";
}

function remainingOf(timesMs: readonly number[], { length }: readonly NodeState[]): number {
  const longestFirst = timesMs.toSorted((a, b) => (a === b ? 0 : b - a));
  return longestFirst[quorumOf(length) - 1] ?? longestFirst[0] ?? 0;
}

function onNode({ node, state }: NodeState, reading: KeyReading | undefined): LockOnNode {
  const { holder, remainingMs = 0, mark = 0, entries = [] } = reading ?? {};
  const fence = entries.reduce((largest: number, entry: Entry) => Math.max(largest, entry.fence), mark);
  const answered = reading !== undefined;
  return {
    node,
    answered,
    mayHaveForgotten: answered && holder === undefined && state !== "admitted",
    holder,
    remainingMs,
    fence,
  };
}
