/** Turns a plan for independent servers into one for Sentinels, a moving address or a cluster, or for a run with an operator. */
import type { SteadyFact } from "../../history/history.ts";
import { NO_NOTICE_FAULTS } from "../channels.ts";
import { CALM } from "../network.ts";
import {
  drawIdleTime,
  drawUnit,
  type Fault,
  isClockFault,
  longestQuarantineMs,
  type Plan,
  timesOf,
} from "../plan.ts";
import type { Prng } from "../prng.ts";
import { DRIFT_FACTOR, MANDATE_MS } from "../promised.ts";
import { PORT, SimReplicaSet } from "../replica-set.ts";
import {
  REPLICATED,
  SERVER_FAULTS,
  FAILOVER_FAULTS,
  OWN_FAULTS,
  type TopologyFault,
  type Topology,
} from "./kinds.ts";

export const TOPOLOGY_VARIANTS = [
  "sentinel",
  "address",
  "cluster",
  /** Three nodes. One of them may have replicas: always, beside "sentinel", "address" or "worst failovers". */
  "quorum",
  /** An operator's routine work replaces the random faults, under default options. */
  "operations",
  /** A few failovers that each leave the old primary running replace the random faults. These runs are short, and have no probes. */
  "worst failovers",
  /** Like "worst failovers", but a name moves once, between two servers without replicas. */
  "moved name",
  /** The seeds take turns on the variants above, and on independent servers. */
  "any",
] as const;

export type TopologyVariant = (typeof TOPOLOGY_VARIANTS)[number];

export function isTopologyVariant(name: string): name is TopologyVariant {
  return TOPOLOGY_VARIANTS.some((each) => each === name);
}

/** The failovers in which only the mandate keeps two primaries from granting one key. Without replicas, the worst is a restart. */
const WORST_FAULTS: Readonly<Record<Topology["kind"], readonly TopologyFault[]>> = {
  standalone: ["restart the primary"],
  sentinel: [
    "fail over and leave clients behind",
    "fail over and leave clients behind",
    "let one Sentinel fail over alone",
    "let the Sentinels fail over there and back",
  ],
  address: ["fail over and leave clients behind", ...OWN_FAULTS.address],
  cluster: ["fail over and leave clients behind", "cut off the winner of an election"],
};

/** The servers that the clients of a cluster list: its first primaries, their replicas, or all. */
const CLUSTER_SEEDS = [
  ["n1", "n2", "n3"],
  ["n4", "n5", "n6"],
  ["n1", "n2", "n3", "n4", "n5", "n6"],
];

/** The nodes of a quorum beside the one that has replicas. */
const BYSTANDERS = ["n4", "n5"];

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
  "give a client a bad link",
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

const QUORUM = { mode: "quorum", nodes: 3, clockWindowMs: 100, wrongClocksAtOnce: 1 } as const;
const MODES = { standalone: "single", sentinel: "single", address: "single", cluster: "cluster" } as const;

/** `variants` must not have "any". */
export function withTopology(plan: Plan, variants: readonly TopologyVariant[], prng: Prng): Plan {
  if (variants.length === 0) return plan;
  const { kind, isQuorum } = drawLayout(variants, prng.fork("layout"));
  const { draw, trustChance } = styleOf(variants);
  const isStrict = !prng.chance(trustChance);
  const placed: Plan = {
    ...plan,
    ...drawWork(plan, kind, prng.fork("work")),
    ...(isQuorum ? QUORUM : { mode: MODES[kind], nodes: 1, clockWindowMs: 0, wrongClocksAtOnce: 0 }),
    shards: 1,
    spares: { standalone: 0, sentinel: 2, address: 2, cluster: 5 }[kind],
    lists: [],
    isStrict,
    isDeclared: true,
    nodeTimeoutMs: undefined,
    waitReplicas: 0,
    hasOtherOptions: false,
    hasPace: false,
    broken: [],
    // S5 asks a fixed list of servers.
    unchecked: ["S5", ...(isStrict ? [] : NEEDS_GUARD)],
  };
  const site = drawSite(kind, isQuorum, prng.fork("site"));
  return { ...placed, ...draw(placed, site, prng) };
}

function styleOf(variants: readonly TopologyVariant[]): { draw: typeof drawFaulty; trustChance: number } {
  if (variants.includes("moved name")) return { draw: drawMovedName, trustChance: 0 };
  const isWorst = variants.includes("worst failovers");
  if (variants.includes("operations")) return { draw: drawRoutine, trustChance: isWorst ? 0 : 0.25 };
  return isWorst ? { draw: drawWorst, trustChance: 0 } : { draw: drawFaulty, trustChance: 0.1 };
}

function drawLayout(
  variants: readonly TopologyVariant[],
  prng: Prng,
): { kind: Topology["kind"]; isQuorum: boolean } {
  if (variants.includes("moved name")) return { kind: "address", isQuorum: false };
  const named = REPLICATED.find((name) => variants.includes(name));
  const isWorst = variants.includes("worst failovers");
  const isRoutine = variants.includes("operations");
  const isQuorum = variants.includes("quorum")
    ? named !== "cluster"
    : named === undefined && prng.chance(0.2);
  if (named !== undefined) return { kind: named, isQuorum };
  if (!isQuorum)
    return { kind: prng.pick([...REPLICATED, isWorst ? "address" : "standalone", "sentinel"]), isQuorum };
  const hasReplicas = isWorst || (!isRoutine && prng.chance(0.4));
  return { kind: hasReplicas ? prng.pick(["sentinel", "sentinel", "address"]) : "standalone", isQuorum };
}

/** A topology in which nothing happens yet. */
function drawSite(kind: Topology["kind"], isQuorum: boolean, prng: Prng): Topology {
  const knows = {
    standalone: undefined,
    sentinel: [SimReplicaSet.BY_SENTINEL],
    address: [SimReplicaSet.BY_ADDRESS],
    cluster: prng.pick(CLUSTER_SEEDS).map((name) => `${name}:${PORT}`),
  }[kind];
  return {
    kind,
    isRoutine: false,
    downAfterMs: 1_000,
    hasService: false,
    hasOneReplicaAddress: prng.chance(0.4),
    movesReplicasLate: prng.chance(0.5),
    serverDrift: 0,
    faults: new Map(),
    series: [],
    hasProbes: true,
    options: knows === undefined ? {} : { knows: isQuorum ? [...knows, ...BYSTANDERS] : knows },
  };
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

function drawRoutine(_plan: Plan, site: Topology, prng: Prng): Partial<Plan> {
  const { kind } = site;
  // Only the longer ttl carries a lease through a crash, or the move of an address.
  const ttlMs = prng.pick([10_000, 10_000, 30_000]);
  const addressMoveMs = kind === "address" ? prng.pick([undefined, 1_000]) : undefined;
  return {
    ...timesOf(ttlMs),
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
      ...site,
      isRoutine: true,
      downAfterMs: prng.pick([1_000, 5_000]),
      hasService: prng.chance(0.5),
      options: { ...site.options, addressMoveMs },
    },
  };
}

function drawFaulty(plan: Plan, site: Topology, prng: Prng): Partial<Plan> {
  const { kind } = site;
  // A lease outlives a failover only if its ttl is well above the mandate.
  const ttlMs = fitTtl(
    plan,
    prng.pick([plan.ttlMs, plan.ttlMs, 2 * MANDATE_MS, 3 * MANDATE_MS, 5 * MANDATE_MS]),
  );
  const addressMoveMs = kind === "address" ? prng.pick([undefined, 0, 1_000, 3_000]) : undefined;
  const topology = { ...site, options: { ...site.options, addressMoveMs } };
  const roundMs = quarantineOf(ttlMs, topology);
  const possible =
    kind === "standalone" ? SERVER_FAULTS : [...FAILOVER_FAULTS, ...SERVER_FAULTS, ...OWN_FAULTS[kind]];
  const drawn = prng.some<TopologyFault>(possible, prng.pick([0.1, 0.25, 0.5]));
  // Locks return only between the faults.
  const meanMs = (count: number) => prng.pick([1, 2, 4]) * roundMs * Math.sqrt(count);
  const fits = (fault: Fault) =>
    KEPT_FAULTS.includes(fault) || (plan.mode === "quorum" && isClockFault(fault));
  const kept = prng.some([...plan.faults.keys()].filter(fits), 0.6);
  return {
    ...timesOf(ttlMs, Math.round(ttlMs * prng.pick([1, 1, 1.5]))),
    nodeTimeoutMs: prng.pick([undefined, Math.round(0.8 * ttlMs)]),
    delays: { ...plan.delays, stormChance: Math.min(plan.delays.stormChance, 0.001) },
    faults: new Map(kept.map((fault) => [fault, meanMs(1) / 2])),
    faultyMs: Math.round(prng.between(4, 8) * roundMs),
    topology: {
      ...topology,
      downAfterMs: prng.pick([300, 1_000, 3_000]),
      faults: new Map([
        ...drawn.map((fault) => [fault, meanMs(drawn.length)] as const),
        [prng.pick(WORST_FAULTS[kind]), meanMs(1)],
      ]),
    },
  };
}

/** The margin of 3 W must leave enough validity for the workload. */
function fitTtl({ clockWindowMs }: Plan, ttlMs: number): number {
  return Math.max(ttlMs, 8 * clockWindowMs);
}

/** The proofs allow every clock to drift by this much. */
const DRIFT_MAX = 0.01;
/** Over this time, that drift exceeds the slack of a mandate. */
const LONG_MOVE_MS = 240_000;

function drawWorst(plan: Plan, site: Topology, prng: Prng): Partial<Plan> {
  const { kind } = site;
  const isQuorum = plan.mode === "quorum";
  // Below the mandate, a lock can expire on the old primary while that still counts. Well above it, a lease outlives the failover.
  const ttlMs = fitTtl(plan, prng.pick([600, 1_000, 2 * MANDATE_MS, 3 * MANDATE_MS]));
  const isLong = kind === "address" && !isQuorum && prng.chance(0.1);
  const addressMoveMs = isLong ? LONG_MOVE_MS : prng.pick([undefined, undefined, 1_000, 3_000]);
  const drift = !isQuorum && (isLong || prng.chance(0.3)) ? DRIFT_MAX : 0;
  const topology: Topology = {
    ...site,
    serverDrift: drift,
    series: isLong
      ? ["move the address slowly"]
      : Array.from({ length: 3 }, () => prng.pick(WORST_FAULTS[kind])),
    hasProbes: false,
    options: {
      ...site.options,
      ...(kind === "address" && { addressMoveMs }),
      // T5: a plain key that an extension puts back then counts as a new entry.
      redlockClients: !isQuorum && prng.chance(0.5),
    },
  };
  const quarantineMs = quarantineOf(ttlMs, topology);
  const hasCrashes = prng.chance(isLong ? 1 : 0.2);
  return {
    ...timesOf(ttlMs),
    nodeTimeoutMs: Math.round(0.9 * ttlMs),
    clients: 3,
    lockersPerClient: 1,
    sectionsAtOnce: 1,
    traits: [],
    keys: prng.pick([["red"], ["red"], ["red", "{red}green"]]),
    hasLongHolds: true,
    delays: CALM,
    faults: sideFaults(isQuorum, hasCrashes, quarantineMs),
    clockSpread: Math.max(plan.clockSpread, drift),
    unitMs: drawUnit(ttlMs, prng),
    idleMs: drawIdleTime(0.6, prng),
    faultyMs: (isLong ? 1.4 : topology.series.length * SERIES_QUARANTINES) * quarantineMs,
    topology,
  };
}

/** M5: without `addressMoveMs`, only the horizon separates the two servers. That assumes client clocks that are slow by at most 1%. */
function drawMovedName(plan: Plan, site: Topology, prng: Prng): Partial<Plan> {
  const worst = drawWorst(plan, site, prng);
  const ttlMs = prng.pick([1_000, 3 * MANDATE_MS, 5 * MANDATE_MS]);
  const topology: Topology = { ...site, isUnrelated: true, series: ["move the name"], hasProbes: false };
  return {
    ...worst,
    ...timesOf(ttlMs),
    nodeTimeoutMs: prng.pick([undefined, Math.round(0.9 * ttlMs)]),
    spares: 1,
    faults: new Map(),
    clockSpread: DRIFT_MAX,
    faultyMs: SERIES_QUARANTINES * quarantineOf(ttlMs, topology),
    topology,
  };
}

/** Only a quorum may have a wrong clock. A process that has just started knows a quarantine only from its server. */
function sideFaults(isQuorum: boolean, hasCrashes: boolean, quarantineMs: number): Plan["faults"] {
  const faults = new Map<Fault, number>();
  if (isQuorum) faults.set("step a clock between commands", 200);
  if (hasCrashes) faults.set("crash a client", quarantineMs / 4);
  return faults;
}

/** The time between two faults of a series, in quarantines. */
export const SERIES_QUARANTINES = 2;

/** Roughly, that of a new primary. */
export function quarantineOf(horizonMs: number, topology: Topology): number {
  return horizonMs + MANDATE_MS + moveMsOf(topology);
}

/** M5: how long new connections may still reach the old primary. */
export function moveMsOf({ kind, options }: Topology): number {
  return kind === "address" ? (options.addressMoveMs ?? ADDRESS_MOVE_MS) : 0;
}

/** The times of L5 for this run. A connection counts as dead after four node timeouts. */
export function documentedTimesOf(plan: Plan, topology: Topology): Omit<SteadyFact, "at" | "type" | "isFit"> {
  const settleMs = RECONNECT_MS + 4 * (plan.nodeTimeoutMs ?? 0);
  const moveMs = Math.ceil(moveMsOf(topology) / (1 - DRIFT_FACTOR)); // M2
  const failoverMs = topology.kind === "standalone" ? 0 : MANDATE_MS + moveMs;
  const returnMs = settleMs + (plan.isStrict ? longestQuarantineMs(plan) + failoverMs : 0);
  const hidesFailovers = topology.kind === "address" && topology.options.addressMoveMs === undefined;
  return { settleMs, returnMs, hidesFailovers };
}
