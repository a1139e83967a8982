/** Decides from the test locks (trial.ts) whether a lock can be acquired now. Pure. Used by `doctor`, `top`, `serve` and its metrics. */
import type { FleetNodeState } from "../quorum/fleet.ts";
import { isReply, type Trouble } from "../redis/trouble.ts";
import { quorumOf } from "../rules.ts";
import { formatDuration } from "./duration.ts";

/** A locker's view of a node. `votes`: whether it would grant a free lock now, after a trial also whether it did. `detail` explains a refusal. */
export interface NodeHealth extends FleetNodeState {
  readonly votes?: boolean | undefined;
  /** No trial has confirmed `votes`, because this user may not take a test lock. */
  readonly isUntested?: boolean | undefined;
  /** A risk to exclusion that does not stop the node from voting. */
  readonly warning?: string | undefined;
}

export interface LockVerdict {
  readonly canLock: boolean;
  readonly voters: number;
  readonly quorum: number;
  /** No lock can be acquired now, but a quorum will vote once the quarantines end. */
  readonly recoversByWaiting: boolean;
}

/** Takes the nodes of one shard. */
export function lockVerdict(nodes: readonly NodeHealth[]): LockVerdict {
  const quorum = quorumOf(nodes.length);
  const voters = nodes.filter(({ votes }) => votes).length;
  const canLock = voters >= quorum;
  const later = nodes.filter(({ quarantine }) => quarantine !== undefined).length;
  return { canLock, voters, quorum, recoversByWaiting: !canLock && voters + later >= quorum };
}

/** The node replies, but no quarantine is in sight. */
export function isRefusedAdmission({ state, votes, quarantine }: NodeHealth): boolean {
  return state === "unadmitted" && votes !== true && quarantine === undefined;
}

/** Undefined unless the node is in quarantine after a failover, or will be once a client has reached it. */
export function describeFailover({
  node,
  address = node,
  state,
  quarantine,
}: NodeHealth): string | undefined {
  if (quarantine?.cause !== "failover") return undefined;
  const start = state === "quarantined" ? "" : ", counted from when a client connects";
  return `a failover has made ${address} the primary, and its locks return in ${formatDuration(quarantine.remainingMs)}${start}`;
}

type ShardNodeHealth = NodeHealth & { readonly shard: string };

/** Groups nodes by shard name. */
export function groupByShard<T extends { readonly shard: string }>(nodes: readonly T[]): Map<string, T[]> {
  return Map.groupBy(nodes, ({ shard }) => shard);
}

/** Whether a lock can be acquired on every shard. */
export interface FleetVerdict {
  readonly canLock: boolean;
  readonly level: "good" | "warning" | "bad";
  /** As a sentence, including how many more nodes may fail. */
  readonly text: string;
}

export function fleetVerdict(nodes: readonly ShardNodeHealth[]): FleetVerdict {
  const shards = [...groupByShard(nodes)].map(([name, members]) => ({
    name,
    members,
    ...lockVerdict(members),
  }));
  const stopped = shards.filter(({ canLock }) => !canLock);
  if (stopped.length > 0) {
    const names = stopped.map(({ name }) => name);
    const shardNames = names.length <= 3 ? names.join(", ") : `${names.length} of ${shards.length} shards`;
    const what = `No lock can be acquired${shards.length === 1 ? "" : ` on ${shardNames}`}`;
    const members = stopped.flatMap((shard) => shard.members);
    return stopped.every(({ recoversByWaiting }) => recoversByWaiting)
      ? { canLock: false, level: "warning", text: `${what} yet: ${describeQuarantines(members)}.` }
      : { canLock: false, level: "bad", text: `${what}: ${describeRefusals(members)}.` };
  }
  // Without a test lock, a server that refuses writes looks healthy.
  const works = nodes.some(({ isUntested }) => isUntested) ? UNTESTED : "Locks work.";
  const warning = nodes.find((node) => node.warning !== undefined)?.warning;
  if (warning !== undefined) return { canLock: true, level: "warning", text: `${works} But ${warning}.` };
  const spares = shards.flatMap(({ members, voters, quorum }) =>
    members.length > 1 ? [voters - quorum] : [],
  );
  const spare = Math.min(...spares);
  if (spare === 0) return { canLock: true, level: "warning", text: `${works} One more failure stops them.` };
  const missing = nodes.filter(({ votes }) => !votes).length;
  if (missing === 0) return { canLock: true, level: "good", text: works };
  const nonVoters = missing === 1 ? "One node does not vote" : `${missing} nodes do not vote`;
  return {
    canLock: true,
    level: "warning",
    text: `${works} ${nonVoters}; ${spare === 1 ? "one more" : `${spare} more`} may fail.`,
  };
}

const UNTESTED = "Locks work, as far as a read-only user can tell.";

function describeQuarantines(nodes: readonly ShardNodeHealth[]): string {
  const failovers = nodes.flatMap((node) => describeFailover(node) ?? []);
  if (failovers.length > 0) return failovers.join("; ");
  // Only a client begins a quarantine, so on an idle fleet waiting alone ends nothing.
  const running = nodes.filter(({ state, votes }) => votes === true || state === "quarantined");
  return [...groupByShard(nodes)].every(
    ([shard, { length }]) => running.filter((node) => node.shard === shard).length >= quorumOf(length),
  )
    ? "new or restarted servers are in quarantine"
    : "the quarantine of new or restarted servers begins when the next client uses them";
}

/** The first sentence of each distinct refusal. */
function describeRefusals(nodes: readonly NodeHealth[]): string {
  const refusing = nodes.filter(
    (node) => !node.votes && (node.state === "excluded" || isRefusedAdmission(node) || isReply(node.cause)),
  );
  const reasons = new Set(refusing.map(({ detail }) => detail.split(/\.(?: |$)/, 1)[0]));
  return reasons.size === 0 ? "too few nodes answer" : [...reasons].join("; ");
}

/** Prefers the server's own error: in protected mode, one connection may read DENIED while another only sees a reset. */
export function bestReason(trouble: Trouble, { cause = "other", detail }: NodeHealth): Trouble {
  return isReply(cause) && !isReply(trouble.cause) ? { cause, detail } : trouble;
}
