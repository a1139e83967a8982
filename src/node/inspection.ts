/**
 * Reads who holds a key, and which nodes can vote. Writes nothing.
 * Trusted: the kernel relies on this file to report each node's reply to a read once, and as that node's, since an adoption relies on
 * it (spec/audit.md).
 */
import type { Clock } from "../clock/clock.ts";
import { Latch } from "../clock/latch.ts";
import { afterRunning } from "../clock/running-time.ts";
import type { FleetNodeState, Part } from "./fleet.ts";
import { fenceIn, noteIn } from "./holder-parts.ts";
import type { Faulted, LockNode, NodeSnapshot } from "./lock-node.ts";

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
  /** The holder's fence; undefined unless `held`, and for locks of other libraries. */
  readonly fence: number | undefined;
  /** The largest fence on any node, or 0. Later leases get larger ones. Failed attempts can raise it above `fence`. */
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
  /** The largest fence that this node has for the key, or 0. */
  readonly largestFence: number;
}

export async function inspectAll(
  key: string,
  nodeKey: string,
  fleet: Part,
  quorum: number,
  timeoutMs: number,
  clock: Clock,
): Promise<Inspection> {
  const replies: (NodeSnapshot | Faulted | undefined)[] = fleet.nodes.map(() => undefined);
  await readAll(fleet.nodes, [nodeKey], clock, timeoutMs, (reply, index) => {
    replies[index] = reply;
    return false;
  });
  const states = fleet.state();
  const unanswered = `no answer within ${timeoutMs} ms`;
  const nodes = replies.map((reply, index) => nodeInspection(states[index], reply, unanswered));
  const largestFence = Math.max(0, ...nodes.map((node) => node.largestFence));
  return { key, ...holdingOf(nodes, quorum), readers: readersOf(replies, quorum), largestFence, nodes };
}

/** Reads keys on all nodes in parallel. Resolves early when `heard` returns true. */
export async function readAll(
  nodes: readonly LockNode[],
  nodeKeys: readonly string[],
  clock: Clock,
  timeoutMs: number,
  heard: (answer: NodeSnapshot | Faulted, index: number) => boolean,
): Promise<void> {
  const latch = new Latch(clock, timeoutMs, [], afterRunning);
  let answers = 0;
  nodes.forEach((node, index) =>
    node.inspect(nodeKeys, (answer) => {
      const areEnough = heard(answer, index);
      if (++answers === nodes.length || areEnough) latch.settle();
    }),
  );
  await latch.settled;
}

function nodeInspection(
  state: FleetNodeState | undefined,
  reply: NodeSnapshot | Faulted | undefined,
  unanswered: string,
): NodeInspection {
  const snapshot = reply === undefined || "kind" in reply ? undefined : reply;
  const fault = reply !== undefined && "kind" in reply ? reply.detail : unanswered;
  const fleetState = state ?? { node: "?", state: "connecting", detail: "" };
  const isSilent = snapshot === undefined && fleetState.state === "admitted";
  const described = isSilent ? { ...fleetState, detail: fault } : fleetState;
  const { holder, remainingMs, fence } = snapshot?.keys[0] ?? { holder: undefined, remainingMs: 0, fence: 0 };
  return { ...described, answered: snapshot !== undefined, holder, remainingMs, largestFence: fence };
}

function readersOf(replies: readonly (NodeSnapshot | Faulted | undefined)[], quorum: number): Reader[] {
  const named = replies.flatMap((reply) =>
    reply === undefined || "kind" in reply ? [] : (reply.keys[0]?.readers ?? []),
  );
  return namedByQuorum(named, quorum).sort((one, other) => other.remainingMs - one.remainingMs);
}

/** A holder keeps its quorum until the q-th longest of its times. */
function namedByQuorum(named: readonly Reader[], quorum: number): Reader[] {
  const times = new Map<string, number[]>();
  for (const { holder, remainingMs } of named) times.set(holder, [...(times.get(holder) ?? []), remainingMs]);
  return [...times].flatMap(([holder, own]) => {
    const remainingMs = own.sort((a, b) => (a === b ? 0 : b > a ? 1 : -1))[quorum - 1];
    return remainingMs === undefined ? [] : [{ holder, remainingMs }];
  });
}

type Holding = Pick<Inspection, "state" | "holder" | "note" | "remainingMs" | "fence">;

function holdingOf(nodes: readonly NodeInspection[], quorum: number): Holding {
  const named = nodes.flatMap(({ holder, remainingMs }) =>
    holder === undefined ? [] : [{ holder, remainingMs }],
  );
  const [held] = namedByQuorum(named, quorum);
  if (held !== undefined) {
    const note = noteIn(held.holder);
    return { state: "held", ...held, fence: fenceIn(held.holder), ...(note !== undefined && { note }) };
  }
  const state = mayBeHeld(nodes, quorum) ? "unknown" : "free";
  return { state, holder: undefined, remainingMs: 0, fence: undefined };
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
