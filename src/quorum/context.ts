/**
 * Everything that the kernel takes from outside. Types only.
 * Kernel: mutual exclusion (S1) depends on this file, which limits what other code can do to a vote (spec/audit.md).
 */
import type { Clock, Entropy, Instant, Timer } from "../clock/clock.ts";
import type { HorizonRules } from "../clock/validity.ts";
import type { Configured } from "../node/configuration.ts";
import type { Faulted, LockNode, NodeSnapshot } from "../node/lock-node.ts";
import type { HeldLock, ReleaseReport } from "./held-lock.ts";
import type { Tally } from "./tally.ts";

/** How long a poll waits, and in which order it asks. */
export interface Poll {
  /** The longest silence of a node. */
  readonly timeoutMs: number;
  /** The longest wait for a busy node, which replies to other requests meanwhile. Default `timeoutMs`. */
  readonly longestMs?: number;
  /** An attempt gives up on slow nodes early, because it can be repeated (C3). An extension does not. */
  readonly isAttempt?: boolean;
  /** One node must grant before the others are asked (C7). */
  readonly breaksTie?: boolean;
}

/** A mode (quorum/, single/) decides when each node is asked and when to give up. It cannot add a vote. */
export interface Voters {
  readonly nodes: readonly LockNode[];
  readonly quorum: number;
  /** Resolves when the tally is closed; never rejects. */
  poll(tally: Tally, poll: Poll): Promise<void>;
}

export interface ClientContext {
  readonly voters: Voters;
  /** The name of the voters' shard; absent or empty if the locker has no named shards. */
  readonly shardName?: string;
  readonly rules: HorizonRules &
    Configured &
    Readonly<{ nodeTimeoutMs: number; maxTtlMs: number; redlockClients?: boolean }>;
  readonly clock: Clock;
  readonly entropy: Entropy;
  /** The nodes check the estimated time and the proposal, so a wrong one only costs a round trip (C2, N7, N8). */
  readonly nodeTime: { estimateUs(now: Instant): number };
  readonly proposals: {
    next(keys: readonly string[], tauUs: number): number;
    learn(keys: readonly string[], fence: number): void;
  };
}

/** Adds the waiting that the kernel leaves to lock-protocol.ts. */
export interface KernelContext extends ClientContext {
  /** Runs the extension when the limit has room (C8). */
  limitExtension<T extends { readonly tally?: Tally | undefined }>(
    extend: () => Promise<T>,
    weight?: number,
  ): Promise<T>;
  /** Runs after each pause of this process that is longer than about `ms` (L12). */
  afterEachPause(ms: number, run: () => void): Timer;
  release(lock: HeldLock, beganAt?: Instant, endsAt?: Instant): Promise<ReleaseReport>;
  /** Reads the keys on all nodes, until `onReply` returns true or the node timeout expires. */
  readAll(
    nodeKeys: readonly string[],
    onReply: (reply: NodeSnapshot | Faulted, index: number) => boolean,
  ): Promise<void>;
}
