/** Decides from the test locks (trial.ts) whether a lock can be acquired now. Pure. Used by `doctor`, `top`, `serve` and its metrics. */
import type { FleetNodeState } from "../../index.ts";
import { quorumOf } from "../../node/quorum.ts";

/** `votes`: whether the node would grant a free lock now, or undefined if none was tried. `detail` explains a refusal. */
export interface NodeHealth extends FleetNodeState {
  readonly votes?: boolean | undefined;
  /** `votes` comes from the node's marker, because this user may not take a test lock. */
  readonly isUntested?: boolean | undefined;
  /** A risk to exclusion that does not stop the node from voting. */
  readonly warning?: string | undefined;
  /** The server's weaker guarantee, if the trial found one. */
  readonly weakness?: string | undefined;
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
  const later = nodes.filter(willVote).length;
  return { canLock, voters, quorum, recoversByWaiting: !canLock && voters + later >= quorum };
}

function willVote({ state, votes }: NodeHealth): boolean {
  return !votes && (state === "quarantined" || state === "unadmitted");
}

type ShardNodeHealth = NodeHealth & { readonly shard: string };

/** Groups nodes by shard name. */
export function groupByShard<T extends { readonly shard: string }>(nodes: readonly T[]): Map<string, T[]> {
  const shards = new Map<string, T[]>();
  for (const node of nodes) shards.set(node.shard, [...(shards.get(node.shard) ?? []), node]);
  return shards;
}

/** The verdict on a whole fleet as a sentence, including how many more nodes may fail. */
export function fleetVerdict(nodes: readonly ShardNodeHealth[]): {
  readonly canLock: boolean;
  readonly level: "good" | "warning" | "bad";
  readonly text: string;
} {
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
    return stopped.every(({ recoversByWaiting }) => recoversByWaiting)
      ? { canLock: false, level: "warning", text: `${what} yet: new or restarted servers are in quarantine.` }
      : {
          canLock: false,
          level: "bad",
          text: `${what}: ${describeRefusals(stopped.flatMap(({ members }) => members))}.`,
        };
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

/** Redis errors begin with a code, such as OOM or DENIED. */
function isRedisError(detail: string): boolean {
  return /^[A-Z]{3,} /.test(detail);
}

/** The first sentence of each distinct refusal. */
function describeRefusals(nodes: readonly NodeHealth[]): string {
  const refusing = nodes.filter(
    ({ votes, state, detail }) => !votes && (state === "excluded" || isRedisError(detail)),
  );
  const reasons = new Set(refusing.map(({ detail }) => detail.split(/\.(?: |$)/, 1)[0]));
  return reasons.size === 0 ? "too few nodes answer" : [...reasons].join("; ");
}

/** Prefers the server's own error: in protected mode, one connection may read DENIED while another only sees a reset. */
export function bestReason(trouble: string, { detail }: Pick<NodeHealth, "detail">): string {
  return isRedisError(detail) && !isRedisError(trouble) ? detail : trouble;
}
