/** Reads who holds a key, and which nodes can vote. Writes nothing. */
import type { Shard } from "../locker/shard.ts";
import type { FleetNodeState } from "../quorum/fleet.ts";
import { isSnapshot, readAll, type Replies } from "../quorum/reads.ts";
import { noteIn } from "../table/holder.ts";
import { leftMs } from "../table/snapshot.ts";

/** The holder of a key, as the nodes report it. Result of `locker.inspect`. */
export interface Inspection {
  /** The key, as it was asked for. */
  readonly key: string;
  /**
   * `held`: a quorum names the same holder. `free`: no holder can have a quorum, though single nodes may name one.
   * `unknown`: nodes that did not reply, or lost their data, could complete a holder's quorum. If all nodes reply and none names a
   * holder, the state is `free` even after a data loss, since they look like new ones. A lease that they forgot may still be valid.
   */
  readonly state: "held" | "free" | "unknown";
  /** Undefined unless `state` is `held`. All readers of a shared key appear as one value. */
  readonly holder: string | undefined;
  /** The option `note` of the holder; absent if it gave none. */
  readonly note?: string | undefined;
  /** The readers that a quorum names, latest end first; empty if the key is held exclusively. */
  readonly readers: readonly Reader[];
  /** How long a quorum of nodes will still hold the key, by the nodes' clocks, in ms; 0 unless `held`, Infinity without a ttl. */
  readonly remainingMs: number;
  /** The holder's fence; undefined unless `held`, for locks of other libraries, and on a quorum for the first 150 ms of another locker's lease. */
  readonly fence: number | undefined;
  /** The largest fence that any node knows, of any key, or 0. Later leases get larger ones. */
  readonly largestFence: number;
  /** The answer of each node. */
  readonly nodes: readonly NodeInspection[];
}

/** One reader of a shared key. */
export interface Reader {
  /** The holder of the reader's lease. */
  readonly holder: string;
  /** How long a quorum of nodes will still count the reader, by the nodes' clocks, in ms. */
  readonly remainingMs: number;
}

/** The holder of a key on one node, and the state of the node. */
export interface NodeInspection extends FleetNodeState {
  /** False if the node did not reply in time. */
  readonly answered: boolean;
  /** The holder of the key on this node; undefined if the key is free, or the node did not answer. */
  readonly holder: string | undefined;
  /** The time left to the holder on this node, in ms; 0 without a holder, Infinity without a ttl. */
  readonly remainingMs: number;
  /** The largest fence that this node knows, or 0. */
  readonly largestFence: number;
}

export async function inspectAll(
  key: string,
  nodeKey: string,
  { fleets, acquirer }: Shard,
): Promise<Inspection> {
  const fleet = fleets.of([nodeKey]);
  const replies = await readAll(fleet, [nodeKey]);
  const nodes = fleet.state().map((state, server) => nodeInspection(state, replies[server]));
  const entries = replies
    .filter(isSnapshot)
    .flatMap(
      ({ keys, nowUs }) =>
        keys[0]?.entries.map((entry) => ({ ...entry, remainingMs: leftMs(entry, nowUs) })) ?? [],
    );
  const readers = namedByQuorum(
    entries.filter(({ isShared }) => isShared),
    fleet.quorum,
  ).sort((one, other) => other.remainingMs - one.remainingMs);
  const holding = holdingOf(nodes, fleet.quorum);
  const isHolders = ({ holder }: { readonly holder: string }) => holder === holding.holder;
  const fence =
    entries.find((entry) => isHolders(entry) && entry.fence > 0)?.fence ??
    acquirer.home.held.all.find(({ lock }) => isHolders(lock))?.lock.fence;
  const largestFence = Math.max(fence ?? 0, ...nodes.map((node) => node.largestFence));
  return { key, ...holding, fence, readers, largestFence, nodes };
}

function nodeInspection(state: FleetNodeState, reply: Replies[number]): NodeInspection {
  if (!isSnapshot(reply)) {
    const detail = state.state === "admitted" ? (reply?.detail ?? "") : state.detail;
    return { ...state, detail, answered: false, holder: undefined, remainingMs: 0, largestFence: 0 };
  }
  const { holder, remainingMs = 0, entries = [] } = reply.keys[0] ?? {};
  const largestFence = entries.reduce((largest, { fence }) => Math.max(largest, fence), reply.mark);
  return { ...state, answered: true, holder, remainingMs, largestFence };
}

/** A holder keeps its quorum until the q-th longest of its times. */
function namedByQuorum(named: readonly Reader[], quorum: number): Reader[] {
  const times = new Map<string, number[]>();
  for (const { holder, remainingMs } of named) times.getOrInsert(holder, []).push(remainingMs);
  return [...times].flatMap(([holder, own]) => {
    const remainingMs = own.sort((a, b) => (a === b ? 0 : b > a ? 1 : -1))[quorum - 1];
    return remainingMs === undefined ? [] : [{ holder, remainingMs }];
  });
}

type Holding = Pick<Inspection, "state" | "holder" | "note" | "remainingMs">;

function holdingOf(nodes: readonly NodeInspection[], quorum: number): Holding {
  const named = nodes.flatMap(({ holder, remainingMs }) =>
    holder === undefined ? [] : [{ holder, remainingMs }],
  );
  const [held] = namedByQuorum(named, quorum);
  if (held !== undefined) {
    const note = noteIn(held.holder);
    return { state: "held", ...held, ...(note !== undefined && { note }) };
  }
  const state = mayBeHeld(nodes, quorum) ? "unknown" : "free";
  return { state, holder: undefined, remainingMs: 0 };
}

/** Whether nodes in an unknown state could complete any holder's quorum. */
function mayBeHeld(nodes: readonly NodeInspection[], quorum: number): boolean {
  const silent = nodes.filter(({ answered }) => !answered).length;
  // A node that lost its data may have granted a lock that others still have.
  const forgetful = nodes.filter(
    ({ answered, holder, state }) => answered && holder === undefined && state !== "admitted",
  );
  const unknown = silent + forgetful.length;
  if (silent > 0 && unknown >= quorum) return true;
  return nodes.some(
    ({ holder }) =>
      holder !== undefined && nodes.filter((node) => node.holder === holder).length + unknown >= quorum,
  );
}
