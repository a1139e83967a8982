/**
 * A node, as the rest of the library sees it: a node gets requests and votes. The protocol decides the meaning of a vote for a lock; the
 * implementation decides how a request travels (Redis, memory, a simulated network).
 */
import type { Instant } from "../clock/clock.ts";
import type { KeySnapshot } from "./lock-record.ts";
import type { EncodedRequest } from "./script-codec.ts";

/** Keys are the names on the node, prefix included. Times with `Us` are microseconds of node time, and exact integers. */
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
  /** Joins the line of a key that another holder has (Q1), and leaves the lines of all keys of a granted request (Q2). */
  readonly waiter?: Waiter | undefined;
  readonly shared?: SharedKeys;
  /** The holder has the lock on other nodes (K4): a reader that is back passes the writers that wait (J5). */
  readonly isTopUp?: boolean | undefined;
}

/** Those of the keys of a request that the holder shares with other readers (J1); undefined where there are none. */
export type SharedKeys = readonly string[] | undefined;

/** A waiting client, and since when it waits by the nodes' time: the longest waiting is notified first of a release. A hint, never a right. */
export interface Waiter {
  readonly id: string;
  readonly sinceUs: number;
  /** Whether this waiter leaves the lines of the other keys of its request (Q4): false where another call of the same client waits in them. */
  readonly leavesOthers: boolean;
}

/** An ACQUIRE for which a lock with the value `from`, this client's own, counts as free (X1): a hand-over in one round trip. */
interface ExchangeRequest {
  readonly op: "exchange";
  readonly keys: readonly string[];
  readonly holder: string;
  readonly proposal: number;
  readonly tauUs: number;
  readonly ttlMs: number;
  readonly from: string;
}

export interface ExtendRequest {
  readonly op: "extend";
  readonly keys: readonly string[];
  readonly holder: string;
  readonly tauUs: number;
  readonly ttlMs: number;
  /** A key that the holder had for itself becomes shared (J6). */
  readonly shared?: SharedKeys;
  /** @internal K3: other locks of one key each, which are extended by the same request. The vote grants all of them, or is that of one which was not granted; `each` has the others. */
  readonly others?: readonly Extended[] | undefined;
}

/** A lock of one key, as the requests of its extensions name it. */
export interface Extended {
  readonly nodeKeys: readonly string[];
  readonly holder: string;
  /** Its names as they travel: written once, since they are sent again and again. */
  wire: EncodedRequest | undefined;
}

export interface ReleaseRequest {
  readonly op: "release";
  readonly keys: readonly string[];
  readonly holder: string;
  /** The largest proposal the lease ever used: the tombstone of rule R2. */
  readonly proposal: number;
  /** Whether the longest waiting client is notified (Q3). False for a few stray votes of a failed attempt, and after a hand-over. */
  readonly wakes: boolean;
  readonly shared?: SharedKeys;
}

/** `waiter` waits no longer. If this waiter was notified of a release and the lock is still free, the next waiter is notified (Q4). */
export interface LeaveRequest {
  readonly op: "leave";
  readonly keys: readonly string[];
  readonly waiter: string;
}

/**
 * Whether `waiter` has to wait for its one key (Q5): granted where somebody else has the key and the waiter stands in its line, which lives on then, and
 * `missing` otherwise.
 */
export interface StayRequest {
  readonly op: "stay";
  readonly keys: readonly string[];
  readonly waiter: string;
  /** An even number: the waiter joins the line of a holder that will tell it of the release. */
  readonly sinceUs?: number | undefined;
}

/** Three-valued: a node grants, refuses, or does not answer properly. No code may turn a fault into a grant or a refusal. */
export type Vote = Granted | Refused | Faulted;

export interface Granted {
  readonly kind: "granted";
  readonly nowUs: number;
  /** @internal Of a request for several extensions of which not all were granted plainly: the vote on each. */
  readonly each?: readonly Vote[];
  /** From the sending of the request to the answer, in ms; undefined where nothing travelled. */
  readonly tookMs?: number | undefined;
  /** Only of a release: a waiter was notified. */
  readonly woke?: true;
  /** Only of an extension: how many clients stand in the line of a key; undefined if none does (Q7). */
  readonly waiting?: number;
  /**
   * Only of a release: the lock is gone, but its tombstone was cut short, or could not be written (R2). Until the tombstone is whole, a late
   * acquire of the same attempt can still be granted, so the release must be asked again.
   */
  readonly owesTombstone?: true;
}

export type Refused = {
  readonly kind: "refused";
  readonly nowUs: number;
  /** @internal Of a request for several extensions of which not all were granted plainly: the vote on each. */
  readonly each?: readonly Vote[];
  readonly tookMs?: number | undefined;
} & Refusal;

export type Refusal =
  /** N6: another holder has `keys[key]`. `fence` is the largest fence accepted so far. */
  | {
      readonly reason: "held";
      readonly key: number;
      readonly holder: string;
      readonly remainingMs: number;
      readonly fence: number;
      /** How many waiters are before this one in the line; undefined where this waiter did not join the line. */
      readonly ahead?: number | undefined;
    }
  /** N5, N7: the proposal is not larger than `fence`. */
  | { readonly reason: "stale"; readonly fence: number }
  /** N8: the client's τ or p does not fit the node's clock (`nowUs`). */
  | { readonly reason: "clock" }
  /** N1: the node's present memory was not admitted by this client. */
  | { readonly reason: "unadmitted" }
  /** N2: the node's memory is admitted, and too young: the node is silent until every lock that it may have forgotten has expired. */
  | { readonly reason: "quarantined"; readonly untilUs: number }
  /** E1, E2: `keys[key]` does not have the value of the request; `holder` is its value, undefined where the key is free. */
  | { readonly reason: "missing"; readonly key: number; readonly holder: string | undefined };

export interface Faulted {
  readonly kind: "faulted";
  /** @internal Of a request for several extensions of which not all were granted plainly: the vote on each. */
  readonly each?: readonly Vote[];
  /** Only an operator can mend this fault: no wait will. */
  readonly isLasting?: true;
  readonly reason: "timeout" | "unreachable" | "excluded" | "not-admitted" | "backlog" | "replicas" | "error";
  readonly detail: string;
  /** False only if the request certainly never left the client: nothing can happen on the node, now or later. */
  readonly sent: boolean;
}

/** The answer of one node to `inspect`. */
export interface NodeSnapshot {
  readonly nowUs: number;
  readonly keys: readonly (KeySnapshot & {
    /** The readers of a key that is shared, and the time left to each; undefined for any other key. */
    readonly readers?: readonly { readonly holder: string; readonly remainingMs: number }[];
  })[];
  readonly marker: Marker | undefined;
}

/** Who declared that no lock was outstanding when a memory began: an operator, for all clients, or a client, for clients with `first-use`. */
export type Declaration = "init" | "first-use";

/**
 * The admission marker: the facts about a node's memory that the memory itself stores (`holdfast:node`). The marker says when the memory
 * began; every client decides for itself how long to wait after that.
 */
export interface Marker {
  /** The name of the memory: `run_id:master_replid:since`, of the server at the admission. */
  readonly incarnation: string;
  /** The server's replication id when a request last found the memory unchanged (G1). */
  readonly replicationId: string;
  /** The server's count of the commands that can replace its memory; empty where the count is not known. */
  readonly history: string;
  /** Node time of the admission: the memory has no older locks. */
  readonly sinceUs: number;
  readonly declared: Declaration | undefined;
  /** No smaller fence is granted. */
  readonly floor: number;
  /** The largest ttl granted in this period and in the period before, and when the next period begins (N3). */
  readonly ttlMs: number;
  readonly earlierTtlMs: number;
  readonly turnUs: number;
  /** How many keys the server had evicted at the admission. */
  readonly evictedKeys: number;
  /** Node time of the last admission or check-up that was asked to note its time (G7). */
  readonly contactUs: number;
  /** The options of the client that admitted this memory, for comparison. */
  readonly options: string;
  /** G3: the longest ttl that may have been outstanding elsewhere when the memory began, in ms; undefined until a client has found it. */
  readonly forgotTtlMs: number | undefined;
}

export interface LockNode {
  /** Address without credentials, for people. */
  readonly name: string;
  /** The server's run id: all clients order the nodes by it and so agree; undefined before the first contact. */
  readonly identity: string | undefined;
  /** True while the node can vote, as far as the client knows: a hint for the order of asking, never for safety. */
  readonly isHealthy: boolean;
  /** When the server last answered anything, or was asked after a rest; undefined where nobody knows. While it answers others, it is not dead. */
  readonly heardAt?: Instant | undefined;
  /** Whether it takes requests for several extensions: see `ExtendRequest.others`. */
  readonly extendsTogether?: boolean;

  /** Calls `reply` exactly once and never synchronously; the node executes requests in the order of these calls. */
  ask(request: Request, reply: (vote: Vote) => void): void;
  /**
   * Asks for a release, and asks again after faults and reconnects until the node has executed the release or `until` has come.
   * `reply` gets the first vote only.
   */
  ensureReleased(request: ReleaseRequest, until: Instant, reply: (vote: Vote) => void): void;
  inspect(keys: readonly string[], reply: (answer: NodeSnapshot | Faulted) => void): void;
}

/** Tells waiting clients of releases (rules Q1–Q4): a node, or all masters of a cluster. Hints only. */
export interface NoticeSource {
  readonly isListening: boolean;
  /** From now on `heard` gets each key of which this waiter is told a release; `ready` is called whenever listening begins. */
  listen(waiter: string, heard: (key: string) => void, ready: () => void): void;
  /** Ends the notices of this waiter. */
  deafen(waiter: string): void;
  /** Whether it takes `stay`. */
  readonly knowsStay?: boolean;
  ask(request: LeaveRequest | StayRequest, reply: (vote: Vote) => void): void;
}

/** All nodes of one locker, from the connection to the admission. */
export interface Fleet {
  readonly nodes: readonly LockNode[];
  /** What an operator has to know of the servers and the options, which do not fit together; undefined for nothing. */
  readonly warning?: string | undefined;
  /** What the servers promise less than Redis; undefined for nothing. */
  readonly weakness?: string | undefined;
  /** Settles when a quorum of nodes can be asked, or every node has had its first chance to connect. The first attempt waits for this. */
  opened(): Promise<void>;
  /**
   * True when a quorum of nodes may vote, after any quarantine; false when there is none by the deadline, when the signal aborts, or as soon
   * as no wait will bring a quorum. Rejects with a ConfigError.
   */
  ready(deadline: Instant, signal?: AbortSignal): Promise<boolean>;
  /** Whether too few nodes may vote now, and `ready` tells when that is over; undefined where nobody knows that for all keys. */
  readonly isOut?: boolean;
  /**
   * Declares that no lock is outstanding anywhere: ends all quarantines, for all clients (rule G4). Resolves to the state of every node.
   * `resetsFences`: lowers floors that lie in the future of a node's clock; later fences may then be smaller than earlier ones (gives up S2).
   */
  init(resetsFences?: boolean): Promise<readonly FleetNodeState[]>;
  state(): readonly FleetNodeState[];
  /** The error of a configuration that can never work, learnt from the nodes; undefined while there is none. */
  misconfigured(): Error | undefined;
  close(): Promise<void>;
}

/** The state of one node, as a client knows it. */
export interface FleetNodeState {
  /** Address of the node, without credentials. */
  readonly node: string;
  /**
   * `admitted`: the node may vote. `quarantined`: the node lost its memory, and has no vote until every lock that it may have forgotten has
   * expired. `excluded`: the node needs an operator, see `detail`. `unadmitted`: the node answers, and was not examined yet.
   */
  readonly state: "connecting" | "unreachable" | "excluded" | "unadmitted" | "quarantined" | "admitted";
  /** The reason, as text for operators. */
  readonly detail: string;
}
