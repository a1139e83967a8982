/**
 * A chaos scenario is data: a cluster, clients that work under locks, faults at named moments, and the expectations of the history. Nodes
 * and clients are counted from 1; times are in milliseconds.
 */

export interface Scenario {
  /** Unique, in kebab case. */
  readonly name: string;
  /** One sentence: the fault, and the behaviour of a correct lock. */
  readonly title: string;
  /** Rows of the catalogue of faults: `test/chaos/README.md` in the repository. */
  readonly rows?: readonly number[];
  readonly cluster?: ClusterPlan;
  readonly locker?: LockerPlan;
  readonly work: Work;
  /** The steps, one after the other. All faults are healed at the end at the latest. */
  readonly steps: readonly Step[];
  /** How long the clients continue to work after the last step; default 300. Work of your own goes on for a second after the last repair. */
  readonly afterMs?: number;
  readonly expect: Expectation;
}

/** A scenario with your own worker: `work` has a `module`, a `program` or a `command` in place of a kind. */
export type OwnScenario = Omit<Scenario, "work"> & { readonly work: Omit<Work, "kind"> };

export interface ClusterPlan {
  /** How many nodes; default 3. A Redis Cluster always has 6. */
  readonly nodes?: number;
  /** Whether nodes have append-only files, which keep every acknowledged write across a kill; default false. */
  readonly aof?: boolean;
  /** More arguments for redis-server. */
  readonly args?: readonly string[];
  /**
   * In `single` mode: node 1 is a primary, and the other nodes are its replicas (default 2 nodes). Clients find the primary through three
   * Sentinels, or through one address that moves; network faults call that address node 1. Default: no replicas.
   */
  readonly failover?: "sentinel" | "address";
}

/** The options of every client's locker. */
export interface LockerPlan {
  /**
   * `single` has one node. `cluster` has a Redis Cluster of six: the masters 1 to 3, and their replicas 4 to 6. Master 1 has the slot of the
   * lock: after `holds`, that of the first lock that was caught. Default `quorum`.
   */
  readonly mode?: "quorum" | "single" | "cluster";
  /** Default 1 000. */
  readonly ttlMs?: number;
  /** Default `ttlMs`. */
  readonly maxTtlMs?: number;
  /** How long a server that has lost its data grants no lock. Default `maxTtlMs`. A `program` keeps its own. */
  readonly quarantineTtlMs?: number;
  /** Default 50. */
  readonly clockWindowMs?: number;
  readonly nodeTimeoutMs?: number;
  /** Default `strict`. A `program` keeps its own. */
  readonly restartGuard?: "strict" | "trust";
  /** Default that of the library. A scenario's address moves for all clients at once, so 0 is safe. */
  readonly addressMoveMs?: number;
}

/** The clients' work with the lock of one key until the steps are over; every client is a process of its own. */
export interface Work {
  /**
   * `mutex` takes and releases the lock. `counter` reads a number under the lock and stores one more, without a fence. `register` writes to a
   * resource that checks fences, also after a loss of the lock. `herd` has many contenders in every client. With `long-hold` the first client keeps
   * and extends the lock, and the others are refused.
   */
  readonly kind: "mutex" | "counter" | "register" | "herd" | "long-hold";
  /** Your own worker in place of a kind: a JavaScript module whose default export is a `Worker`. A path from the current folder, or a `file:` URL. */
  readonly module?: string | undefined;
  /**
   * Your own Node.js program in place of a kind, such as `["node", "app.js"]`. Each client is a copy of it, which is restarted when it ends.
   * `HOLDFAST_` variables give it the servers, and those options that `locker` names.
   */
  readonly program?: readonly string[] | undefined;
  /**
   * More variables for a module or program. In a value, `{redis}` stands for the servers' URLs, `{redis-host}` and `{redis-port}` for the first
   * server, `{sentinels}` and `{sentinel-name}` for the Sentinels, `{port}` for a free port of this copy, and `{copy}` for its number.
   */
  readonly env?: Readonly<Record<string, string>> | undefined;
  /** HTTP requests such as `POST /pay {"id":1}`, which are sent in a loop to the `PORT` of every copy of a program. `{id}` is a new UUID. */
  readonly requests?: readonly string[] | undefined;
  /** Their headers, such as `Authorization: Bearer test`. */
  readonly headers?: readonly string[] | undefined;
  /** A shell command that gives a program work, and is restarted when it ends. `{url}` is an address that spreads requests over the copies. */
  readonly load?: string | undefined;
  /** Your own lock or worker in any language, in place of a kind: the command of its adapter. */
  readonly command?: readonly string[] | undefined;
  /** How many clients; default 3. */
  readonly clients?: number;
  /** For `herd`: the contenders in each client; default 10. */
  readonly contenders?: number;
  /** How long a lock is used; default 0 to 300. A time above the validity, with `extend` off, lets the lock expire. */
  readonly sectionMs?: readonly [least: number, most: number];
  /** The rest between two locks; default 0 to 50. */
  readonly restMs?: readonly [least: number, most: number];
  /** How long an acquire waits; default 300. */
  readonly waitMs?: number;
  /** Whether leases are extended automatically; default true. */
  readonly extend?: boolean;
  /** The key is a semaphore with this many permits; default a lock. */
  readonly permits?: number;
  /** How many clients, from the first, take a shared lock; default 0. Not for a semaphore. */
  readonly readers?: number;
}

export interface Step {
  /** The cue that the step waits for, and the delay after it. */
  readonly once?: Cue;
  readonly afterMs?: number;
  readonly fault: Fault;
  /** The step is repaired after this time, while the next steps run. */
  readonly forMs?: number;
  /** The next step waits until the caught holder's locks have expired, but no longer than `forMs`. The fault is then repaired. */
  readonly untilExpiry?: boolean;
  /**
   * For a module or program: the next step waits for `forMs`, and until a call has failed, but no longer than `withinMs`. The fault is then
   * repaired. If the program's wait is longer than that, the fault `otherwise` follows, until a call has failed.
   */
  readonly untilFailure?: { readonly withinMs: number; readonly otherwise?: Fault };
  /** Takes the step `times` times, or fewer if another one would end after `withinMs`. Default once. */
  readonly repeat?: { readonly times: number; readonly withinMs: number };
}

export type Cue =
  /**
   * A module or program is in the middle of a hold, and is frozen until the fault has happened. From this step on, `clients: []` in a fault
   * means that client.
   */
  | { readonly holds: "any client" }
  /** An event of this client, since the step before. */
  | {
      readonly client: number;
      readonly has: "asked" | "acquired" | "extended" | "lost" | "released";
      readonly times?: number;
    }
  /** This client's lock is on every node. */
  | { readonly client: number; readonly has: "every node" }
  /** With `cluster.failover`: a majority of the Sentinels names this node, or the address leads to it. In a Redis Cluster: it is a master. */
  | { readonly primary: number }
  /** A request on its way to a node: the request, or its reply, waits until the fault has happened. */
  | {
      readonly client: number;
      readonly node: number;
      readonly request: "acquire" | "extend" | "release";
      readonly moment: "before it arrives" | "before its reply";
    }
  /** A node notifies this waiting client that the key is free: the notice waits until the fault has happened. */
  | { readonly client: number; readonly node: number; readonly hears: "a release" };

export type Fault = NodeFault | ClusterFault | FailoverFault | ClockFault | NetworkFault | ClientFault;

/**
 * `kill` is SIGKILL and `pause` is SIGSTOP. `hang up on listeners` closes subscriber connections, `forbid notices` blocks release
 * notifications, and `forge notices` floods subscribers with false ones.
 */
export interface NodeFault {
  readonly do:
    | "kill"
    | "restart"
    | "restart empty"
    | "lose power"
    | "keep a snapshot"
    | "restore the snapshot"
    | "replace by another server"
    | "load slowly"
    | "pause"
    | "resume"
    | "flush"
    | "flush scripts"
    | "demote"
    | "promote"
    | "fill memory"
    | "free memory"
    | "evict"
    | "pause writes"
    | "sleep"
    | "run a busy script"
    | "require a password"
    | "forbid scripts"
    | "hang up on listeners"
    | "forbid notices"
    | "forge notices"
    | "limit clients"
    | "allow everybody";
  readonly nodes: readonly number[];
  /** For `pause writes`, `sleep`, `run a busy script`, `forge notices`. */
  readonly ms?: number;
}

/** In `cluster` mode only: a manual failover, or a migration of the lock's slot. */
export interface ClusterFault {
  readonly do: "take the master's place" | "take the slot";
  /** The new master. */
  readonly nodes: readonly [number];
}

/**
 * With `cluster.failover` only. `become the primary` is `SENTINEL FAILOVER`, or a promotion and a move of the address; the old primary keeps
 * its connections and accepts writes. `isolate` cuts a server off from Sentinels and replicas, but not from its clients.
 */
export interface FailoverFault {
  readonly do: "become the primary" | "become a replica" | "isolate" | "end the isolation";
  readonly nodes: readonly number[];
}

export interface ClockFault {
  readonly do: "step the clock" | "swing the clock" | "run the clock at" | "set the clock right";
  readonly nodes: readonly number[];
  /** For `step` and `swing`: the step; with `swing`, there and back five times a second. */
  readonly ms?: number;
  /** For `run the clock at`: 1 is normal speed. */
  readonly rate?: number;
}

export interface NetworkFault {
  readonly do:
    | "cut"
    | "drop requests"
    | "drop replies"
    | "hold requests"
    | "hold replies"
    | "delay"
    | "chop"
    | "reset connections"
    | "reset before the reply"
    | "refuse connections"
    | "swallow connections"
    | "lose packets"
    | "lose no packets"
    | "heal the network";
  readonly nodes: readonly number[];
  /** The clients whose network is affected; default all. Lost packets always affect all. */
  readonly clients?: readonly number[];
  /** For `delay`: the minimum delay, to which up to `jitterMs` is added. */
  readonly ms?: number;
  readonly jitterMs?: number;
  /** For `lose packets`: the percentage lost. */
  readonly percent?: number;
}

export interface ClientFault {
  readonly do: "stop" | "continue" | "block" | "kill a client" | "step a client's clock" | "start anew";
  readonly clients: readonly number[];
  /** For `block` and `step a client's clock`. */
  readonly ms?: number;
}

export interface Expectation {
  /** The documented assumption that this scenario breaks on purpose: then only the properties that need no assumption are checked. */
  readonly breaks?: string;
  readonly outcomes?: readonly Outcome[];
  /**
   * Your own check, run after the clients have ended. Either a module, whose default export gets `{ scenario, history }` and fails by throwing or by
   * returning `false` or a message, or a command, which fails by its exit code.
   */
  readonly check?: string | readonly string[];
  /**
   * Judges a module as an application, like every `program`: work after the end of a lease is only a warning, since your fences or
   * idempotency keys may make it harmless, and one lock after the repair is enough. Default false.
   */
  readonly asApplication?: boolean;
}

/** The expectations of the history, besides the properties. */
export type Outcome =
  /** The lease was not lost during the steps. */
  | { readonly is: "kept"; readonly client: number }
  /** The signal of the lease aborted, and before the validity ended. */
  | { readonly is: "told in time"; readonly client: number }
  /** The least number of leases, of this client or of all, before the healing. */
  | {
      readonly is: "leases";
      readonly atLeast?: number;
      readonly atMost?: number;
      readonly client?: number;
      /** Counts only leases after this step, counted from 1. */
      readonly afterStep?: number;
      /** Counts only leases within this time after that step. */
      readonly withinMs?: number;
    }
  /** Where `breaks` permits two holders: for at most this time in all. */
  | { readonly is: "overlap"; readonly atMostMs: number }
  /** For `forMs` after the step (counted from 1), no client was granted a lock. */
  | { readonly is: "nothing granted"; readonly afterStep: number; readonly forMs: number }
  | { readonly is: "refused with"; readonly code: string }
  /** Every contender had the lock once. */
  | { readonly is: "everybody had a turn" }
  /** No two clients counted from the same number. */
  | { readonly is: "no lost update" }
  /** The least number of writes with an old fence that came to the resource and were refused. */
  | { readonly is: "late writes refused"; readonly atLeast: number };
