import type { Observer } from "../events.ts";
import type { ClusterInput, NodeInput } from "../redis/connection.ts";
import type { RetryStrategy } from "./retry-strategies.ts";

/** How a client treats a node that lost its data; see the locker's option. */
export type RestartGuard = "strict" | "first-use" | "trust";

/** The options of all modes. Times are in milliseconds. */
interface CommonOptions {
  /** Prepended to every key, after the Redis client's own `keyPrefix`. Default none. */
  readonly keyPrefix?: string | undefined;
  /**
   * How long a crashed holder blocks its key. It doesn't limit your work, because leases are extended. To outlast longer outages, raise
   * `quarantineTtlMs` too. Integer, 1 … 86 400 000; default 10 000.
   */
  readonly ttlMs?: number | undefined;
  /**
   * How long `acquire` and `using` wait for a held lock or for nodes, not counting the first connection. At least 0; default 10 000, or on a
   * quorum its quarantine plus 2 500 if that is longer (12 800 with the defaults). Without a positive value, a call also waits through a
   * quarantine, and through an outage until that is as old as the default.
   */
  readonly waitMs?: number | undefined;
  /** Receives every `HoldfastEvent` of this locker. Default none. */
  readonly observer?: Observer | undefined;
  /**
   * How long a node may take to vote. At least 1 and below `ttlMs`; default `ttlMs / 20`, within 25 … 250. If you set it, a single try
   * also fails after that much silence, and waits for no outage.
   */
  readonly nodeTimeoutMs?: number | undefined;
  /**
   * Whether `using` waits for the nodes to confirm its release. With false it settles one round trip sooner, once the release is written to
   * the sockets. Other processes may then still find the key held, and a failed release shows only in the `released` event. Default true.
   */
  readonly awaitRelease?: boolean | undefined;
  /** The readable part of the holder value. 1 … 128 printable characters without `#`; default `<host>:<process id>`. */
  readonly owner?: string | undefined;
  /** Whether the process may exit without `close()` while no lease is held and no call is pending. Default false. */
  readonly unref?: boolean | undefined;
  /** Rarely needed. Refuses calls that request a longer ttl. Integer, `ttlMs` … 2^52; default 2^52. */
  readonly maxTtlMs?: number | undefined;
  /**
   * Rarely needed. How much slower this client's clock may run than the nodes' clocks. Every validity is shortened by this fraction of the
   * ttl. 0 … 0.25; default 0.085 (0.01 in memory mode), because chrony can slew a clock by 8.33 % undetected. Lower it only if your clocks
   * slew less; under a guard, no validity exceeds 91.5 % of `quarantineTtlMs`.
   */
  readonly driftFactor?: number | undefined;
  /**
   * Rarely needed. A lock granted with less validity is released again. 0 … `maxTtlMs`; default 10 % of the ttl, or about 50 % in `using`.
   */
  readonly minValidityMs?: number | undefined;
  /**
   * Rarely needed. Whether waiting calls subscribe to release notices instead of polling. This takes a second connection per node, until
   * 5 s after the last wait. Releases always notify other clients. Default true.
   */
  readonly notify?: boolean | undefined;
  /**
   * Rarely needed. The delays between attempts when no notice can arrive: `notify` is off, another library holds the lock, or there is no
   * quorum. The call gives up when the delays run out. Default 25 … 50 ms for a held key and up to 200 ms without a quorum, until `waitMs`.
   */
  readonly retry?: RetryStrategy | undefined;
  /** Rarely needed. How many calls may queue per shard before `QueueFullError`. Integer, at least 0; default 10 000. */
  readonly queueLengthMax?: number | undefined;
  /**
   * Rarely needed. Whether a nested `using` of the same key shares the outer lease. Nesting is detected by async context, so unrelated
   * tasks run by one queue, event emitter or batch loader may then fail to exclude each other. Default false.
   */
  readonly reentrant?: boolean | undefined;
}

/** The options of the modes with Redis servers. */
interface RedisModeOptions extends CommonOptions {
  /**
   * How to treat a node that lost its data. `strict` quarantines it until no lease relies on a lock that it has forgotten, and stops
   * counting the votes of a primary that a failover has replaced. `trust` lets it vote immediately, which can break exclusion. `first-use` is
   * `strict` with an `init` at the start if every server is there and unused; exclusion can then break if all restart empty at once.
   * Default `strict`.
   */
  readonly restartGuard?: RestartGuard | undefined;
  /**
   * The largest accepted skew between the nodes' clocks; 0 disables the check. It shortens a validity by up to three times this value. 0 …
   * 86 400 000; default 100 in quorum mode, 0 in single mode.
   */
  readonly clockWindowMs?: number | undefined;
  /**
   * How long new connections may still reach the old primary after one has reached the new one, behind a host name, virtual address or
   * proxy. Set it to at least the DNS TTL. It lengthens the quarantine of a promoted replica and, once set, of any server at the address.
   * Setting it also says that the address follows failovers, so a primary that Sentinels watch is accepted there. It has no effect with
   * `trust`, Sentinel or a cluster. Integer, 0 … 86 400 000; default 5 000.
   */
  readonly addressMoveMs?: number | undefined;
  /** Makes a locker that never writes or acquires, for `inspect` and `nodes`. Default false. */
  readonly readOnly?: boolean | undefined;
  /**
   * How many replicas must confirm each acquire and extension (Redis `WAIT`), at the cost of their round trip. Count all replicas of a
   * node: with fewer, a failover can lose the lock. Integer, 0 … 16; default 0.
   */
  readonly waitReplicas?: number | undefined;
  /**
   * Set this if other Redlock libraries lock the same keys. They leave no trace of their locks, so a lease then ends if a quorum loses its
   * key, and every eviction starts a quarantine. Default false.
   */
  readonly redlockClients?: boolean | undefined;
  /**
   * Whether to ignore evictions, although an evicted lock then gets a second holder. With `redlockClients`, they then start no quarantine;
   * with `restartGuard: "trust"`, a server that may evict locks is no longer refused. Otherwise it has no effect. Default false.
   */
  readonly allowEviction?: boolean | undefined;
  /**
   * How long a node that lost its data grants no lock, and so how long a lease is relied on after the nodes last confirmed it, whatever
   * its ttl. Raise it in all clients to outlast longer outages. Integer, 500 … 86 400 000; default 10 000, or about six times
   * `clockWindowMs` if that is more.
   */
  readonly quarantineTtlMs?: number | undefined;
  /**
   * Rarely needed. Whether scripts call INFO. They stop by themselves on a server that refuses it, such as Redis Enterprise. With false,
   * the restart guard needs one more round trip for each lock. Default true.
   */
  readonly infoInScripts?: boolean | undefined;
  /** Rarely needed. How long a connection attempt may take. 1 … 86 400 000; default 1 000. */
  readonly connectTimeoutMs?: number | undefined;
}

/** A majority of independent servers grants each lock. */
export interface QuorumOptions extends RedisModeOptions {
  /** Locks on a majority of the nodes. */
  readonly mode: "quorum";
  /** 1 … 15 independent servers, preferably an odd number. */
  readonly nodes: readonly NodeInput[];
  /** See `ShardedOptions`. */
  readonly shards?: undefined;
}

/** One server keeps the locks. */
export interface SingleOptions extends RedisModeOptions {
  /** Locks on one server. */
  readonly mode: "single";
  /** Exactly one server. */
  readonly nodes: readonly [NodeInput] | readonly NodeInput[];
  /** See `ShardedOptions`. */
  readonly shards?: undefined;
}

/** Keys are spread over several fleets. Read docs/operations.md#shards before adding or removing one. */
export interface ShardedOptions extends RedisModeOptions {
  /** Whether each shard is a quorum or one server. */
  readonly mode: "quorum" | "single";
  /**
   * The nodes of each shard, by name. Names determine where keys live, so all clients need the same ones. Shards share no server. 1 … 64
   * shards with names of 1 … 64 characters.
   */
  readonly shards: Readonly<Record<string, readonly NodeInput[]>>;
  /** The nodes are in `shards`. */
  readonly nodes?: undefined;
}

/** One Redis Cluster: every master keeps the locks of its hash slots. */
export interface ClusterOptions extends RedisModeOptions {
  /** Locks on a Redis Cluster. */
  readonly mode: "cluster";
  /** 1 … 15 seeds: URLs, ioredis options, clients, cluster clients or adapters. Every server must be reachable at its announced address. */
  readonly nodes: readonly ClusterInput[];
  /** A cluster spreads its keys itself. */
  readonly shards?: undefined;
}

/** In-process locks, without Redis. */
export interface MemoryOptions extends CommonOptions {
  /** Locks within this thread, for tests and single-threaded programs. */
  readonly mode: "memory";
}

/** The options of `createLocker`. Most programs set only `mode` and `nodes`, and perhaps `keyPrefix`, `ttlMs`, `waitMs` and `observer`. */
export type LockerOptions = QuorumOptions | SingleOptions | ClusterOptions | ShardedOptions | MemoryOptions;

/** Options of `ready`. */
export interface ReadyOptions {
  /** How long to wait, in ms. At least 0, or `Infinity`; default 10 000 plus a new fleet's quarantine (about 10 000; none with `trust`). */
  readonly timeoutMs?: number | undefined;
  /** Aborts the wait with the signal's reason. After `AbortSignal.timeout`, the error reports each node instead. Default none. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of one acquire. Most calls need at most `waitMs`, `signal`, `maxHoldMs` or `maxBlockMs`. Times are in milliseconds. */
export interface AcquireOptions {
  /** How long to wait for a held key; in `tryAcquire`, only for servers. At least 0, which makes a single try; default the locker's option. */
  readonly waitMs?: number | undefined;
  /** Aborts the call with the signal's reason, leaving no lock behind, except that `adopt` leaves the token's lock. Default none. */
  readonly signal?: AbortSignal | undefined;
  /** Frees the lock after this time, extensions included, even if its holder hangs. At least 1; default no limit. */
  readonly maxHoldMs?: number | undefined;
  /**
   * How long the work may block the event loop at a time. A thread then renews the lease, and stops after a longer block. 0 … 86 400 000;
   * default 0, for no thread.
   */
  readonly maxBlockMs?: number | undefined;
  /** The ttl of the lock. In a call without a body, it turns `autoExtend` off. Integer, 1 … the locker's `maxTtlMs`; default the locker's option. */
  readonly ttlMs?: number | undefined;
  /**
   * Whether to extend the lease until it is released. Default true, except in a call without a body that names a `ttlMs`. Only an explicit
   * true also extends a lease that the program has dropped.
   */
  readonly autoExtend?: boolean | undefined;
  /**
   * Takes a read lock, on all keys or on those listed. A key has many readers or one writer, and a waiting writer blocks new readers.
   * Default false.
   */
  readonly shared?: boolean | readonly string[] | undefined;
  /** The readable part of the holder value. Default the locker's option. */
  readonly owner?: string | undefined;
  /** Shown beside the owner by `inspect` and the command line, such as a job id. 1 … 200 printable characters; default none. */
  readonly note?: string | undefined;
  /**
   * Keeps the lock for this long after the acquire, even if it is released earlier, so that a short job started on many machines runs once.
   * Does not apply after a crash, a lost lease, work interrupted by `close`, or `release({ done: false })`. `adopt` needs the option again
   * and restarts the count. 0 … the locker's `maxTtlMs`; default 0.
   */
  readonly holdAtLeastMs?: number | undefined;
  /**
   * Keeps the lock for this long after its lease expires or is lost, so that late writes arrive before the next holder starts. For
   * resources that check no fence. A normal release is not delayed. Integer, 0 … the locker's `maxTtlMs` − `ttlMs`; default 0.
   */
  readonly lockDelayMs?: number | undefined;
  /** Ignored except by `using` and `tryUsing`, so calls can share options. Default the locker's option. */
  readonly reentrant?: boolean | undefined;
  /** Whether `using` and `tryUsing` wait for the nodes to confirm the release; other calls ignore it. Default the locker's option. */
  readonly awaitRelease?: boolean | undefined;
  /**
   * Rarely needed. A lock granted with less validity is released again; `adopt` leaves it in place. At least 0; default the locker's
   * option.
   */
  readonly minValidityMs?: number | undefined;
  /** Rarely needed. The delays between attempts when no notice can arrive. Default the locker's option. */
  readonly retry?: RetryStrategy | undefined;
}

/** Options of `semaphore`. */
export interface SemaphoreOptions {
  /** The maximum number of concurrent holders. Integer, 1 … 1 000. */
  readonly permits: number;
}

/** Options for acquiring a permit. The locker's `retry` does not apply. */
export interface PermitOptions extends AcquireOptions {
  /** Not for permits. */
  readonly shared?: undefined;
  /** Not for permits. */
  readonly retry?: undefined;
  /** Whether to take all permits, blocking new holders while the current ones finish. Requires at most 64 permits. Default false. */
  readonly all?: boolean | undefined;
}

/** Options of `lead`. */
export interface LeadOptions {
  /** What `leader` reports, such as this process's address. 1 … 128 printable characters without `#`; default the locker's `owner`. */
  readonly value?: string | undefined;
  /** Withdraws the candidate. A leader's term aborts, and its lock is released when the body ends. Default none. */
  readonly signal?: AbortSignal | undefined;
  /** How long a crashed leader blocks others, in ms. Integer, 500 … the locker's `maxTtlMs`; default the locker's `ttlMs`. */
  readonly ttlMs?: number | undefined;
  /** How long the work may block the event loop at a time: see `AcquireOptions`. 0 … 86 400 000; default 0. */
  readonly maxBlockMs?: number | undefined;
  /** Gets an error of the body, after the resignation. The process then campaigns again, unless this throws. By default, the call rejects. */
  readonly onError?: ((error: unknown) => unknown) | undefined;
}

/** Options of `watchLeader`. */
export interface WatchOptions {
  /** The polling interval, in ms. 10 … 86 400 000; default 1 000. */
  readonly everyMs?: number | undefined;
  /** Ends the iteration. Default none. */
  readonly signal?: AbortSignal | undefined;
}

/** How often a job is due: `minute`, `hour`, `day`, or a number of ms from 1 000 to 366 days. */
export type Period = "minute" | "hour" | "day" | number;

/** Options of `whenFree`. */
export interface FreeOptions {
  /** How long to wait, in ms. At least 0, which checks once; default the locker's `waitMs`. */
  readonly waitMs?: number | undefined;
  /** Ends the call with the signal's reason. Default none. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `close`. */
export interface CloseOptions {
  /** How long to wait for holders to release, in ms. Remaining locks are left to expire. At least 0; default until all leases expire. */
  readonly withinMs?: number | undefined;
}

/** Options of `init`. */
export interface InitOptions {
  /** Whether to reset fences that are ahead of the nodes' clocks. Later fences may then be smaller. Default false. */
  readonly resetFences?: boolean | undefined;
  /** Whether to end quarantines although a server shows that locks are in use. A held lock can then get a second holder. Default false. */
  readonly force?: boolean | undefined;
}
