/** Turns a plan for independent servers into one for Sentinels, a moving address or a cluster, or for a run with an operator. */
import { DRIFT_FACTOR } from "../../../clock/validity.ts";
import { MANDATE_MS } from "../../../mandate/authority.ts";
import { NO_NOTICE_FAULTS } from "../channels.ts";
import { CALM } from "../network.ts";
import { type Fault, longestLockMs, type Plan } from "../plan.ts";
import type { Prng } from "../prng.ts";
import { SimReplicaSet } from "../replica-set.ts";
import type { HostOptions } from "../simulation.ts";

const REPLICATED = ["sentinel", "address", "cluster"] as const;

export const TOPOLOGY_VARIANTS = [
  "sentinel",
  "address",
  "cluster",
  /** An operator's routine work replaces the random faults, under default options. */
  "operations",
  /** A few failovers that each leave the old primary running replace the random faults. These runs are short, and have no probes. */
  "worst failovers",
  /** The seeds take turns on the variants above, and on independent servers. */
  "any",
] as const;

export type TopologyVariant = (typeof TOPOLOGY_VARIANTS)[number];

export function isTopologyVariant(name: string): name is TopologyVariant {
  return TOPOLOGY_VARIANTS.some((each) => each === name);
}

/** The faults of every topology with replicas. */
const FAILOVER_FAULTS = [
  "fail over as planned",
  "fail over several times",
  "fail over and leave clients behind",
  "kill the primary",
  "restart the primary",
  "pause the primary",
  "isolate the primary",
  "kill a replica",
  "let a replica lag",
  "drop idle connections",
  "turn new connections away",
  "rotate the password",
] as const;

const OWN_FAULTS = {
  sentinel: [
    "let one Sentinel fail over alone",
    "kill a Sentinel",
    "pause a Sentinel",
    "isolate a Sentinel",
    "cut a client off from Sentinels",
    "restart a Sentinel with its first configuration",
    "reset a Sentinel",
    "add or remove a Sentinel",
  ],
  address: [
    "move the address slowly",
    "restart the old primary during the move",
    "restart the new primary during the move",
    "move the address while logins are refused",
  ],
  cluster: ["move a slot", "lose an election"],
} as const;

type Replicated = (typeof REPLICATED)[number];

export type FailoverFault = (typeof FAILOVER_FAULTS)[number];

export type OwnFault<Kind extends Replicated> = (typeof OWN_FAULTS)[Kind][number];

export type TopologyFault = FailoverFault | OwnFault<Replicated>;

/** The failovers in which only the mandate keeps two primaries from granting one key. */
const WORST_FAULTS: Readonly<Record<Replicated, readonly TopologyFault[]>> = {
  sentinel: [
    "fail over and leave clients behind",
    "fail over and leave clients behind",
    "let one Sentinel fail over alone",
  ],
  address: ["fail over and leave clients behind", ...OWN_FAULTS.address],
  cluster: ["fail over and leave clients behind"],
};

export interface Topology {
  readonly kind: Replicated | "standalone";
  /** Whether an operator does one routine operation after another, and no other fault occurs. */
  readonly isRoutine: boolean;
  /** How long the primary is down before it is replaced. */
  readonly downAfterMs: number;
  /** Whether clients list one address in front of all Sentinels, as a Kubernetes Service is, instead of each Sentinel. */
  readonly hasService: boolean;
  /** Each with the mean time between two of them in ms. */
  readonly faults: ReadonlyMap<TopologyFault, number>;
  /** Faults that come one after another, each when locks have returned. */
  readonly series: readonly TopologyFault[];
  /** Whether running, idle and new processes ask for free keys (L5, L6, T1, T2). */
  readonly hasProbes: boolean;
  /** Of all lockers. */
  readonly options: Pick<HostOptions, "knows" | "addressMoveMs" | "nodeTimeoutMs" | "redlockClients">;
}

/** The name by which clients know a cluster. */
export const CLUSTER_SEEDS: readonly string[] = ["n1:6379", "n2:6379", "n3:6379"];

const KNOWS = {
  sentinel: [SimReplicaSet.BY_SENTINEL],
  address: [SimReplicaSet.BY_ADDRESS],
  cluster: CLUSTER_SEEDS,
};

/** The faults of a plain run that need no knowledge of who the primary is. */
const KEPT_FAULTS: readonly Fault[] = [
  "stop a server",
  "flush",
  "script flush",
  "fill the memory",
  "cut both ways",
  "cut requests",
  "cut replies",
  "isolate a server",
  "disconnect",
  "disconnect a listener",
  "storm",
  "stop a client",
  "stop a client in a call",
  "suspend a client",
  "hesitate",
  "step a client's wall clock",
  "crash a client",
];

/** Under `trust`, two primaries grant the same key, each with its own fences. */
const NEEDS_GUARD = ["S1", "S2", "S3", "S4", "S8", "S12"] as const;

/** The documented default of `addressMoveMs`. */
const ADDRESS_MOVE_MS = 5_000;

/** L5: the longest time to notice a dead connection (1 s), give up a dial (2 s) and wait for the next (1 s). */
const RECONNECT_MS = 4_000;

/** Odd seeds run on independent servers, and even ones take turns. */
function variantsInTurn(seed: string): readonly TopologyVariant[] {
  const turns = TOPOLOGY_VARIANTS.filter((name) => name !== "any");
  const turn = turns[(Number(seed) / 2) % turns.length];
  return turn === undefined ? [] : [turn];
}

export function withTopology(plan: Plan, wanted: readonly TopologyVariant[], prng: Prng): Plan {
  const variants = wanted.flatMap((name) => (name === "any" ? variantsInTurn(plan.seed) : name));
  return variants.length === 0 ? plan : drawTopology(plan, variants, prng);
}

const QUORUM = { mode: "quorum", nodes: 3, clockWindowMs: 100 } as const;
const MODES = { standalone: "single", sentinel: "single", address: "single", cluster: "cluster" } as const;

function drawTopology(plan: Plan, variants: readonly TopologyVariant[], prng: Prng): Plan {
  const isWorst = variants.includes("worst failovers");
  const anyKind = prng.pick([...REPLICATED, "sentinel", isWorst ? "address" : "standalone"] as const);
  const kind = REPLICATED.find((name) => variants.includes(name)) ?? anyKind;
  const isQuorum = kind === "standalone" && prng.chance(0.5);
  const isRoutine = kind === "standalone" || variants.includes("operations");
  const isStrict = isWorst || !prng.chance(isRoutine ? 0.25 : 0.1);
  const placed: Plan = {
    ...plan,
    ...drawWork(plan, kind, prng.fork("work")),
    ...(isQuorum ? QUORUM : { mode: MODES[kind], nodes: 1, clockWindowMs: 0 }),
    shards: 1,
    spares: { standalone: 0, sentinel: 2, address: 2, cluster: 5 }[kind],
    lists: [],
    isStrict,
    isDeclared: true,
    wrongClocksAtOnce: 0,
    fenceTtlMs: undefined,
    quarantineTtlMs: undefined,
    waitReplicas: 0,
    hasOtherOptions: false,
    hasPace: false,
    broken: [],
    // S5 asks a fixed list of servers.
    unchecked: ["S5", ...(isStrict ? [] : NEEDS_GUARD)],
  };
  if (isRoutine) return { ...placed, ...drawRoutine(kind, prng) };
  return { ...placed, ...(isWorst ? drawWorst(kind, prng) : drawFaulty(placed, kind, prng)) };
}

function drawWork(plan: Plan, kind: Topology["kind"], prng: Prng): Partial<Plan> {
  const isCluster = kind === "cluster";
  return {
    // In a cluster, the first two share a hash slot.
    keys: ["red", isCluster ? "{red}green" : "green", "blue"].slice(0, prng.int(1, 3)),
    sectionsAtOnce: Math.min(plan.sectionsAtOnce, 2),
    // A prefix would put the keys into slots that the simulated cluster does not serve.
    traits: plan.traits.filter(
      (each) => each !== "waits for replicas" && !(isCluster && each === "other keyPrefix"),
    ),
    hasLongHolds: prng.chance(0.8),
    hasReaders: prng.chance(0.3) || plan.hasReaders,
    hasAllWork: prng.chance(0.2) || plan.hasAllWork,
    permits: prng.pick([0, 0, 0, 2]) || plan.permits,
    isInStep: false,
  };
}

function drawRoutine(kind: Topology["kind"], prng: Prng): Partial<Plan> {
  // Only the longer ttl carries a lease through a crash, or the move of an address.
  const ttlMs = prng.pick([10_000, 10_000, 30_000]);
  const addressMoveMs = kind === "address" ? prng.pick([undefined, 1_000]) : undefined;
  return {
    ttlMs,
    maxTtlMs: [ttlMs, ttlMs],
    clients: 2,
    lockersPerClient: 1,
    // Without a process in use, a quarantine begins only with the next call.
    sectionsAtOnce: prng.pick([0, 1, 1, 1]),
    traits: [],
    notify: true,
    noticeFaults: NO_NOTICE_FAULTS,
    delays: { ...CALM, delayMsMax: 2 },
    faults: new Map(),
    faultyMs: 8 * ttlMs,
    topology: {
      kind,
      isRoutine: true,
      downAfterMs: prng.pick([1_000, 5_000]),
      hasService: prng.chance(0.5),
      faults: new Map(),
      series: [],
      hasProbes: true,
      options: { ...(kind !== "standalone" && { knows: KNOWS[kind] }), addressMoveMs },
    },
  };
}

function drawFaulty(plan: Plan, kind: Replicated, prng: Prng): Partial<Plan> {
  // A lease outlives a failover only if its ttl is well above the mandate.
  const ttlMs = prng.pick([plan.ttlMs, plan.ttlMs, 2 * MANDATE_MS, 3 * MANDATE_MS, 5 * MANDATE_MS]);
  const addressMoveMs = kind === "address" ? prng.pick([undefined, 0, 1_000, 3_000]) : undefined;
  // A patient client still counts a request that was delayed for most of a ttl.
  const nodeTimeoutMs = prng.pick([undefined, Math.round(0.8 * ttlMs)]);
  const roundMs = ttlMs + MANDATE_MS + (kind === "address" ? (addressMoveMs ?? ADDRESS_MOVE_MS) : 0);
  const drawn = prng.some([...FAILOVER_FAULTS, ...OWN_FAULTS[kind]], prng.pick([0.1, 0.25, 0.5]));
  // Locks return only between the faults.
  const meanMs = (count: number) => prng.pick([1, 2, 4]) * roundMs * Math.sqrt(count);
  const kept = [...plan.faults.keys()].filter((fault) => KEPT_FAULTS.includes(fault) && prng.chance(0.6));
  return {
    ttlMs,
    maxTtlMs: Array<number>(plan.clients).fill(Math.round(ttlMs * prng.pick([1, 1, 1.5]))),
    delays: { ...plan.delays, stormChance: Math.min(plan.delays.stormChance, 0.001) },
    faults: new Map(kept.map((fault) => [fault, meanMs(1) / 2])),
    faultyMs: Math.round(prng.between(4, 8) * roundMs),
    topology: {
      kind,
      isRoutine: false,
      downAfterMs: prng.pick([300, 1_000, 3_000]),
      hasService: false,
      faults: new Map([
        ...drawn.map((fault) => [fault, meanMs(drawn.length)] as const),
        [prng.pick(WORST_FAULTS[kind]), meanMs(1)],
      ]),
      series: [],
      hasProbes: true,
      options: { knows: KNOWS[kind], addressMoveMs, nodeTimeoutMs },
    },
  };
}

function drawWorst(kind: Replicated, prng: Prng): Partial<Plan> {
  // Below the mandate, a lock can expire on the old primary while that still counts. Well above it, a lease outlives the failover.
  const ttlMs = prng.pick([600, 1_000, 2 * MANDATE_MS, 3 * MANDATE_MS]);
  const addressMoveMs = kind === "address" ? prng.pick([undefined, undefined, 1_000, 3_000]) : undefined;
  // Redis then deletes an expired lock, whose end would otherwise make a delayed request stale (N4).
  const redlockClients = prng.fork("redlock clients").chance(0.5);
  const topology: Topology = {
    kind,
    isRoutine: false,
    downAfterMs: 1_000,
    hasService: false,
    faults: new Map(),
    series: Array.from({ length: 3 }, () => prng.pick(WORST_FAULTS[kind])),
    hasProbes: false,
    options: { knows: KNOWS[kind], addressMoveMs, nodeTimeoutMs: Math.round(0.9 * ttlMs), redlockClients },
  };
  return {
    ttlMs,
    maxTtlMs: [ttlMs, ttlMs, ttlMs],
    clients: 3,
    lockersPerClient: 1,
    sectionsAtOnce: 1,
    traits: [],
    keys: prng.pick([["red"], ["red"], ["red", "{red}green"]]),
    hasLongHolds: true,
    delays: CALM,
    faults: new Map(),
    faultyMs: topology.series.length * SERIES_QUARANTINES * quarantineOf(ttlMs, topology),
    topology,
  };
}

/** The time between two faults of a series, in quarantines. */
export const SERIES_QUARANTINES = 2;

/** Roughly, that of a new primary. */
export function quarantineOf(ttlMs: number, topology: Topology): number {
  return ttlMs + MANDATE_MS + moveMsOf(topology);
}

/** P3: how long new connections may still reach the old primary. */
export function moveMsOf({ kind, options }: Topology): number {
  return kind === "address" ? (options.addressMoveMs ?? ADDRESS_MOVE_MS) : 0;
}

/** The times of L5 for this run. A connection counts as dead after four node timeouts. */
export function documentedTimesOf(plan: Plan, topology: Topology): { settleMs: number; returnMs: number } {
  const settleMs = RECONNECT_MS + 4 * (topology.options.nodeTimeoutMs ?? 0);
  const moveMs = Math.ceil(moveMsOf(topology) / (1 - DRIFT_FACTOR)); // P4
  const failoverMs = topology.kind === "standalone" ? 0 : MANDATE_MS + moveMs;
  return { settleMs, returnMs: settleMs + (plan.isStrict ? longestLockMs(plan) + failoverMs : 0) };
}
