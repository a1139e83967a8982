/**
 * Requests to a node, and its votes: the same for Redis, memory mode and the simulation.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file, which defines what requests and votes mean
 * (spec/audit.md).
 */
import type { Cause } from "../support/cause.ts";
import type { Instant } from "../clock/clock.ts";
import type { Voter } from "./configuration.ts";
import type { KeySnapshot } from "./format/lock-record.ts";
import type { EncodedRequest } from "./wire/script-codec.ts";

/** Keys include the prefix. Times in `Us` are integer µs of node time. */
export type Request =
  AcquireRequest | ExchangeRequest | ExtendRequest | ReleaseRequest | LeaveRequest | StayRequest;

export interface AcquireRequest {
  readonly op: "acquire";
  readonly keys: readonly string[];
  /** v: `<owner>#<fence>.<unique>`, fresh for every attempt. */
  readonly holder: string;
  /** p: becomes the fence if the attempt wins. */
  readonly proposal: number;
  /** τ: the client's estimate of the nodes' time. */
  readonly tauUs: number;
  readonly ttlMs: number;
  /** Joins the queue of a held key (Q1), and leaves all queues on a grant (Q2). */
  readonly waiter?: Waiter | undefined;
  readonly shared?: SharedKeys;
  /** Restores a lock that other nodes still have (K4). Such a reader passes waiting writers (J5). */
  readonly isTopUp?: boolean | undefined;
  /** For a top-up: when the validity of its lock ends, which decides whether a node in quarantine may be asked (E4). */
  readonly validUntil?: Instant | undefined;
  /** No lease relies on this lock or ever will, so the marker doesn't record its ttl (N3). */
  readonly hasNoLease?: boolean | undefined;
}

/** The keys that are shared with other readers (J1); undefined if none is. */
export type SharedKeys = readonly string[] | undefined;

/** A waiting client. The oldest is notified first. */
export interface Waiter {
  readonly id: string;
  /** Its low bits carry the waiter's claim (Q9): see format/claims.ts. */
  readonly sinceUs: number;
  /** Leaves the queues of the request's other keys (Q4). False if another call of this client waits there. */
  readonly leavesOthers: boolean;
}

type LockFields = "keys" | "holder" | "tauUs" | "ttlMs" | "hasNoLease";

/** A hand-over in one round trip (X1). An acquire for which the lock `from` counts as free. */
interface ExchangeRequest extends Pick<AcquireRequest, LockFields | "proposal"> {
  readonly op: "exchange";
  readonly from: string;
}

export interface ExtendRequest extends Pick<AcquireRequest, LockFields> {
  readonly op: "extend";
  /** Downgrades these keys if they are held exclusively (J6). */
  readonly shared?: SharedKeys;
  /** When the validity of its locks ends, at the earliest (E4). An adoption has none: -Infinity. */
  readonly validUntil?: Instant | undefined;
  /** @internal The single-key locks that this request extends as a batch (K3). */
  readonly others?: readonly Extended[] | undefined;
}

export interface Extended {
  readonly nodeKeys: readonly string[];
  readonly sharedKeys?: SharedKeys;
  readonly holder: string;
  /** A cache for the encoder. */
  wire: EncodedRequest | undefined;
}

export interface ReleaseRequest extends Pick<AcquireRequest, "keys" | "holder" | "shared"> {
  readonly op: "release";
  /** The lease's largest proposal, which becomes the tombstone (R2). */
  readonly proposal: number;
  /** Notifies the first waiter (Q3). False after a hand-over, and for stray grants of a failed attempt. */
  readonly wakes: boolean;
}

/** Leaves the queues, and passes on an unused notice (Q4). */
export interface LeaveRequest {
  readonly op: "leave";
  readonly keys: readonly string[];
  readonly waiter: string;
}

/** Renews the queue of one key (Q5). Granted if the waiter is queued behind another holder, otherwise `missing`. */
export interface StayRequest extends Omit<LeaveRequest, "op"> {
  readonly op: "stay";
  /** Joins the queue with this time, which must be even, if the holder sends notices. */
  readonly sinceUs?: number | undefined;
}

/** A fault means "unknown": never treat it as a grant or a refusal. */
export type Vote = Granted | Refused | Faulted;

interface Reply {
  readonly nowUs: number;
  /** @internal The vote on each lock of a batched extension, unless all are plain grants. */
  readonly each?: readonly Vote[];
  /** The round trip; undefined in memory mode. */
  readonly tookMs?: number | undefined;
}

export interface Granted extends Reply {
  readonly kind: "granted";
  /** The release notified a waiter. */
  readonly woke?: true;
  /** The number of waiters that an extension found, if any (Q7). */
  readonly waiting?: number;
  /** The lock is released, but its tombstone is incomplete (R2). Repeat the release, or a late acquire could still be granted. */
  readonly owesTombstone?: true;
  /** The node is in quarantine, and this is its vote unless every node grants (E4). */
  readonly quarantine?: Vote;
}

export type Refused = { readonly kind: "refused" } & Reply & Refusal;

/**
 * Why a node is in quarantine. `failover`: it was promoted. `data-loss`: it has been in use, and was restarted or flushed.
 * `eviction`: it has been in use, and has evicted keys.
 * `new`: nothing shows that it has been in use, though it may have been.
 */
export type QuarantineCause = "failover" | "data-loss" | "eviction" | "new";

export type Refusal =
  /** Another holder has `keys[key]` (N6). `fence` is the largest fence accepted so far. */
  | {
      readonly reason: "held";
      readonly key: number;
      readonly holder: string;
      readonly remainingMs: number;
      readonly fence: number;
      /** The waiter's rank in the queue, if it joined. */
      readonly ahead?: number | undefined;
    }
  /** The proposal is not larger than `fence` (N5, N7). */
  | { readonly reason: "stale"; readonly fence: number }
  /** The client's estimate of the time, or its proposal, is too far from the node's clock, `nowUs` (N8). */
  | { readonly reason: "clock" }
  /** This client has not admitted the node's current incarnation (N1). */
  | { readonly reason: "unadmitted" }
  /** Locks that the node has lost may still be valid (N2). */
  | {
      readonly reason: "quarantined";
      readonly untilUs: number;
      /** The cause and the server's address, if the client refused the request itself. */
      readonly cause?: QuarantineCause | undefined;
      readonly primary?: string | undefined;
      /** The ttl that makes the quarantine longer than the client's options would. */
      readonly ttlMs?: number | undefined;
      /** Why the node refused, if it was asked all the same (E4). */
      readonly reply?: Refusal["reason"];
      /** The other holder that this reply names. */
      readonly holder?: string | undefined;
      /** The server has evicted keys, so a client that ignores evictions may have had this one before the quarantine began (E5). */
      readonly hasEvicted?: true;
    }
  /** `keys[key]` is free, or has another `holder` (E1, E2). */
  | { readonly reason: "missing"; readonly key: number; readonly holder: string | undefined };

export interface Faulted {
  readonly kind: "faulted";
  /** @internal See `Reply`. */
  readonly each?: readonly Vote[];
  /** Only an operator can fix this fault. */
  readonly isLasting?: true;
  /** Of the error behind it, if any. */
  readonly cause?: Cause | undefined;
  readonly reason: "timeout" | "unreachable" | "excluded" | "not-admitted" | "backlog" | "replicas" | "error";
  readonly detail: string;
  /** False only if the request certainly never left the client. */
  readonly sent: boolean;
}

export interface NodeSnapshot {
  readonly nowUs: number;
  readonly keys: readonly (KeySnapshot & {
    /** Undefined unless the key is shared. */
    readonly readers?: readonly { readonly holder: string; readonly remainingMs: number }[];
  })[];
  readonly marker: Marker | undefined;
}

/** What an incarnation stores about itself in `holdfast:node`. Each client derives its own quarantine from it. */
export interface Marker {
  /** `run_id:master_replid:since` at the admission. */
  readonly incarnation: string;
  /** As of the last check that found the incarnation unchanged (G1). */
  readonly replicationId: string;
  /** The server's counts of commands that can replace its data; empty if unknown. */
  readonly history: string;
  /** The time of the admission. Older locks may be lost. */
  readonly sinceUs: number;
  readonly declared: "init" | undefined;
  /** No smaller fence is granted. */
  readonly floor: number;
  /** The longest ttl of this generation and the previous one, and the start of the next (N3). */
  readonly ttlMs: number;
  readonly earlierTtlMs: number;
  readonly turnUs: number;
  /** The server's count at the admission. */
  readonly evictedKeys: number;
  /** The last check-up by a client with `staleAfterMs` (G7). */
  readonly contactUs: number;
  /** The admitting client's options, to detect mixed configurations. */
  readonly options: string;
  /** The longest ttl that may have been lost; undefined until a client has computed it (G3). */
  readonly forgotTtlMs: number | undefined;
}

export interface LockNode extends Voter {
  /** The address, without credentials. */
  readonly name: string;
  /** The run id, by which all clients order the nodes; undefined before the first contact. */
  readonly identity: string | undefined;
  /** Whether the node probably can vote. Affects only the order of requests. */
  readonly isHealthy: boolean;
  /** Affects only what a read concludes, and how long it waits. */
  readonly isQuarantined?: boolean;
  /** Above every fence from before the server's present term, and below every fence since (E5, E6). Undefined unless it is admitted. */
  readonly firstFloor?: number | undefined;
  /** The last reply to any request, or the first request after being idle: tells a busy server from a dead one. */
  readonly heardAt?: Instant | undefined;
  /** Whether it is connected, and has passed all its requests to the connection (K5). Never affects a vote. */
  readonly isFlushed?: boolean;
  /** Why its votes fail, if they would blame something else, such as its clock. Affects only messages. */
  readonly obstacle?: { readonly cause: Cause; readonly detail: string } | undefined;
  /** Whether it supports `ExtendRequest.others`. */
  readonly extendsTogether?: boolean;

  /** Whether the server may vote now. Affects only when a lease asks it again. */
  standing?(): { readonly kind: "votes" | "recovering" | "quarantined" | "out" };
  /** Calls `reply` exactly once, asynchronously. Requests run in order. */
  ask(request: Request, reply: (vote: Vote) => void): void;
  /** Retries after faults and reconnects, up to `until`. `reply` gets only the first vote. */
  ensureReleased(request: ReleaseRequest, until: Instant, reply: (vote: Vote) => void): void;
  inspect(keys: readonly string[], reply: (answer: NodeSnapshot | Faulted) => void): void;
}
