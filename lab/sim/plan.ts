/** Draws a run's fleet, workload and faults from its seed. Swarm testing: each run enables only some faults, because they mask each other. */
import type { LockerOptions } from "../../src/index.ts";
import type { Property } from "../history/checkers.ts";
import type { HistoryEvent } from "../history/history.ts";
import type { ProgressProperty } from "../history/progress.ts";
import type { NoticeFaults } from "./channels.ts";
import type { Weather } from "./network.ts";
import type { Prng } from "./prng.ts";
import { leadMs, quorumOf, validityMs } from "./promised.ts";
import type { HostOptions, SimLockerOptions, Simulation } from "./simulation.ts";
import type { Topology } from "./topologies/kinds.ts";

const FAULTS = [
  "kill",
  "kill, back with everything",
  "kill, back with nothing",
  "kill, back with an old snapshot",
  "stop a server",
  "fail over",
  "fail over with loss",
  "flush",
  "script flush",
  "fill the memory",
  "refuse all writes",
  "cut both ways",
  "cut requests",
  "cut replies",
  "isolate a server",
  "isolate a majority",
  "disconnect",
  "disconnect a listener",
  "storm",
  "step a clock",
  "clock there and back",
  "clock rate",
  "stop a client",
  "stop a client in a call",
  "suspend a client",
  "hesitate",
  "step a client's wall clock",
  "crash a client",
] as const;

/** They matter only in combination, and take their sizes from the plan's `unitMs`. */
export const TIMING_FAULTS = [
  "step a clock between commands",
  "restart with a wrong clock",
  "give a client a bad link",
] as const;

/** Only variants enable these. */
const EXTRA_FAULTS = [
  "a stranger comes",
  "flush all",
  "roll back",
  "lose the replicas",
  "renew a replication id",
  "swap databases",
  "evict",
  "lead to a twin",
  "lead elsewhere",
  "step all clocks",
] as const;

/** How a locker may differ from the others in its process. */
export const TRAITS = [
  "other ttl",
  "other notify",
  "other keyPrefix",
  "waits for replicas",
  "joins late",
  "closes early",
  "observer throws",
  "observer hangs",
  "observer blocks",
  "signal listener blocks",
] as const;

export type Trait = (typeof TRAITS)[number];

export type ExtraFault = (typeof EXTRA_FAULTS)[number];

export type Fault = (typeof FAULTS | typeof TIMING_FAULTS)[number] | ExtraFault;

export function isExtra(fault: Fault): fault is ExtraFault {
  return EXTRA_FAULTS.some((extra) => extra === fault);
}

/** The assumption of S1 and of the properties of time, in the words of spec/algorithm.md. */
export const RIGHT_CLOCKS = "clocks of a majority are right";
/** The assumption of S2, S3 and S4. */
export const FENCES = "fences of nodes do not go back";
export const ONE_HORIZON = "all clients have one horizon";

export const DATA_LOSSES: readonly Fault[] = [
  "kill, back with nothing",
  "kill, back with an old snapshot",
  "restart with a wrong clock",
  "fail over with loss",
  "flush",
  "flush all",
  "roll back",
  "swap databases",
];

/** A client slewed to the limit has no drift allowance left for these. */
const CLOCK_FAULTS = [
  "step a clock",
  "clock there and back",
  "clock rate",
  "step a clock between commands",
  "restart with a wrong clock",
] as const;

export type ClockFault = (typeof CLOCK_FAULTS)[number];

export function isClockFault(fault: Fault): fault is ClockFault {
  return CLOCK_FAULTS.some((each) => each === fault);
}

export function withoutClockFaults(faults: Plan["faults"]): Plan["faults"] {
  return new Map([...faults].filter(([fault]) => !isClockFault(fault)));
}

export interface Plan {
  readonly seed: string;
  readonly nodes: number;
  /** The number of processes. */
  readonly clients: number;
  readonly lockersPerClient: number;
  /** Each locker draws its own from these. */
  readonly traits: readonly Trait[];
  /** Concurrent sections of each process's first locker. They contend in its local queue. */
  readonly sectionsAtOnce: number;
  readonly notify: boolean;
  readonly noticeFaults: NoticeFaults;
  readonly keys: readonly string[];
  readonly ttlMs: number;
  readonly maxTtlMs: number;
  /** The horizon of each client. All are equal unless the plan breaks that assumption, or has other options. */
  readonly quarantineTtlMs: readonly number[];
  readonly clockWindowMs: number;
  readonly isStrict: boolean;
  /** Whether the first client declares the fleet new; otherwise all clients wait for the first quarantine. */
  readonly isDeclared: boolean;
  readonly delays: Weather;
  readonly faults: ReadonlyMap<Fault, number>;
  /** The most server clocks that may be outside the window at once. */
  readonly wrongClocksAtOnce: number;
  /** Slow links and wrong clocks are off by small multiples of this time, so that one error can hide another. */
  readonly unitMs: number;
  /** How old the processes are when work and faults begin. Their clocks have drifted for that long. */
  readonly idleMs: number;
  readonly faultyMs: number;
  /** The assumptions that this run breaks on purpose. */
  readonly broken: readonly string[];
  readonly mode: LockerOptions["mode"];
  /** Set for runs with replicas, or with an operator. */
  readonly topology: Topology | undefined;
  /** The number of fleets, of `nodes` servers each. */
  readonly shards: number;
  /** Servers that no client knows at first. */
  readonly spares: number;
  /** The node lists that are rolled out one after another. Empty if the list never changes. */
  readonly lists: readonly (readonly string[])[];
  /** Whether processes differ in ttl, quarantine, `notify` and number of permits. */
  readonly hasOtherOptions: boolean;
  /** Undefined for the library's default. A patient client still counts a request that was delayed for most of a ttl. */
  readonly nodeTimeoutMs: number | undefined;
  readonly waitReplicas: number;
  /** The largest error of a client's clock rate, as a fraction. */
  readonly clockSpread: number;
  /** Whether clients also call `using`, `detach` and `adopt`. */
  readonly hasAllWork: boolean;
  /** How many permits the clients' semaphore has; 0 for runs without a semaphore. */
  readonly permits: number;
  /** Whether clients also take shared locks and call `downgrade`. */
  readonly hasReaders: boolean;
  /** Whether the sections of a client begin together, so that its leases are extended together. */
  readonly isInStep: boolean;
  /** Whether most leases extend themselves, and are held for several ttls. */
  readonly hasLongHolds: boolean;
  /** Whether most calls ask for a ttl far above `quarantineTtlMs` (C1). */
  readonly hasLongLocks: boolean;
  /** Whether L2 and L4 are checked. */
  readonly hasPace: boolean;
  /** The properties that the history of this run cannot show. */
  readonly unchecked: readonly (Property | ProgressProperty)[];
}

const CLIENTS_MAX = 5;

/** The chances that a run breaks an assumption on purpose; S2–S4 must still hold. */
const BROKEN_CLOCKS_CHANCE = 0.08;
const NOTIFY_CHANCE = 0.85;
const TRUST_CHANCE = 0.06;
const DIFFERENT_HORIZONS_CHANCE = 0.08;

export function drawPlan(seed: string, prng: Prng): Plan {
  const nodes = prng.pick([3, 3, 3, 5, 5, 5, 4, 1, 2]);
  const clients = prng.int(2, CLIENTS_MAX);
  const faulty = nodes - quorumOf(nodes);
  const hasBrokenClocks = prng.chance(BROKEN_CLOCKS_CHANCE);
  const wrongClocksAtOnce = hasBrokenClocks ? nodes : prng.int(0, faulty);
  const isStrict = !prng.chance(TRUST_CHANCE);
  const { ttlMs, clockWindowMs } = drawTimes(prng);
  const faults = new Map([
    ...drawFaults(FAULTS, [0, 0.15, 0.3, 0.3, 0.6], prng),
    ...drawFaults(TIMING_FAULTS, [0, 0, 0.3, 0.7], prng.fork("timing faults")),
  ]);
  const quarantineTtlMs = drawHorizons(clients, ttlMs, prng);
  const lockersPerClient = prng.fork("lockers").pick([1, 2, 2, 3]);
  return {
    seed,
    nodes,
    clients,
    sectionsAtOnce: prng.pick([1, 1, 2, 4]),
    notify: prng.chance(NOTIFY_CHANCE),
    noticeFaults: drawNoticeFaults(prng, ttlMs),
    keys: ["red", "green", "blue"].slice(0, prng.int(1, 3)),
    ttlMs,
    maxTtlMs: Math.max(...quarantineTtlMs),
    quarantineTtlMs,
    clockWindowMs,
    isStrict,
    isDeclared: prng.chance(0.7),
    delays: drawDelays(prng, ttlMs, clockWindowMs),
    faults,
    wrongClocksAtOnce,
    unitMs: drawUnit(ttlMs, prng.fork("unit")),
    idleMs: drawIdleTime(0.15, prng.fork("idle time")),
    faultyMs: prng.int(2_000, 9_000),
    broken: [
      ...(hasBrokenClocks ? [RIGHT_CLOCKS] : []),
      // A new table's mark exceeds the lost fences only if the clock has not gone back.
      ...(hasBrokenClocks && DATA_LOSSES.some((fault) => faults.has(fault)) ? [FENCES] : []),
      ...(isStrict ? [] : ["restart guard is strict"]),
      // C9: a quarantine covers only the horizons that its client has read.
      ...(new Set(quarantineTtlMs).size > 1 ? [ONE_HORIZON] : []),
    ],
    lockersPerClient,
    traits: prng.fork("traits").some(TRAITS, lockersPerClient > 1 ? 0.6 : 0),
    ...PLAIN,
  };
}

/** A run without variants. */
const PLAIN = {
  mode: "quorum",
  topology: undefined,
  shards: 1,
  spares: 0,
  lists: [],
  hasOtherOptions: false,
  nodeTimeoutMs: undefined,
  waitReplicas: 0,
  clockSpread: 0.003,
  hasAllWork: false,
  permits: 0,
  hasReaders: false,
  isInStep: false,
  hasLongHolds: false,
  hasLongLocks: false,
  hasPace: false,
  unchecked: [],
} as const;

export function endOfFaults({ idleMs, faultyMs }: Plan): number {
  return idleMs + faultyMs;
}

/** T2: the shortest quarantine that any client of the run imposes. */
export function shortestQuarantineMs({ isStrict, quarantineTtlMs }: Plan): number {
  return isStrict ? Math.min(...quarantineTtlMs) : 0;
}

export function longestQuarantineMs({ isStrict, quarantineTtlMs }: Plan): number {
  return isStrict ? Math.max(...quarantineTtlMs) : 0;
}

/** The times of a plan whose clients all have one horizon. */
export function timesOf(
  ttlMs: number,
  horizonMs: number = ttlMs,
  maxTtlMs: number = horizonMs,
): Pick<Plan, "ttlMs" | "maxTtlMs" | "quarantineTtlMs"> {
  return { ttlMs, maxTtlMs, quarantineTtlMs: Array<number>(CLIENTS_MAX).fill(horizonMs) };
}

/** The names of the shards, each with the names of its servers. */
function shardsOf({ nodes, shards }: Plan): [string, string[]][] {
  return Array.from({ length: shards }, (_, shard) => [
    `s${shard + 1}`,
    Array.from({ length: nodes }, (_each, index) => `n${shard * nodes + index + 1}`),
  ]);
}

/** The servers that the clients of a run know, as options of their lockers. */
export function placesOf(plan: Plan): Pick<SimLockerOptions, "knows" | "shards"> {
  const shards = shardsOf(plan);
  return plan.shards > 1 ? { shards: Object.fromEntries(shards) } : { knows: shards[0]?.[1] };
}

export function optionsOf(plan: Plan): HostOptions {
  const { ttlMs, notify, mode, maxTtlMs, clockWindowMs, isStrict, waitReplicas } = plan;
  const common = { mode, ttlMs, maxTtlMs, notify };
  if (mode === "memory") return common;
  const restartGuard = isStrict ? "strict" : "trust";
  const [quarantineTtlMs] = plan.quarantineTtlMs;
  const guard = { clockWindowMs, restartGuard, quarantineTtlMs, waitReplicas } as const;
  return {
    ...common,
    ...guard,
    nodeTimeoutMs: plan.nodeTimeoutMs,
    ...placesOf(plan),
    ...plan.topology?.options,
  };
}

/** `changes`: how many node lists have been rolled out. */
export function optionsOfClient(plan: Plan, index: number, changes: number): HostOptions {
  const knows = plan.lists[changes];
  const hasOthers = plan.hasOtherOptions && isOther(index);
  return {
    ...optionsOf(plan),
    ...(plan.mode !== "memory" && { quarantineTtlMs: plan.quarantineTtlMs[index] }),
    ...(knows && { knows }),
    ...(hasOthers && { ttlMs: plan.maxTtlMs, notify: !plan.notify }),
  };
}

export function permitsOf({ permits, hasOtherOptions }: Plan, index: number): number {
  return hasOtherOptions && isOther(index) ? Math.ceil(permits / 2) : permits;
}

export function isOther(index: number): boolean {
  return index % 2 === 1;
}

/** The bounds of L2 and L4: an acquire never waits for a node timeout, and uses a recovered node within `returnMs`. */
export function paceOf(plan: Plan, { clock, servers }: Simulation): HistoryEvent {
  const { ttlMs, clockWindowMs, nodes, maxTtlMs } = plan;
  return {
    at: clock.now(),
    type: "pace",
    nodes: servers.map(({ name }) => name),
    quorum: quorumOf(nodes),
    promptMs: 0.8 * Math.max(20, ttlMs / 20),
    returnMs: RECONNECT_MS_MAX + CHECKUP_MS + RETRY_MS_MAX + 3 * clockWindowMs,
    lockMs: maxTtlMs + RETRY_MS_MAX,
  };
}

/** The library's longest delays before it reconnects, checks a recovered node, and retries. */
const RECONNECT_MS_MAX = 1_000;
const CHECKUP_MS = 250;
const RETRY_MS_MAX = 750;

/** The bound of L1. Covers reconnects, quarantines, locks of dead clients and the other clients' turns. */
export function recoveryMs({ maxTtlMs, quarantineTtlMs, clockWindowMs, clients }: Plan): number {
  return 6_000 + 2 * Math.max(...quarantineTtlMs) + maxTtlMs + leadMs(clockWindowMs) + clients * 1_000;
}

function drawTimes(prng: Prng): { ttlMs: number; clockWindowMs: number } {
  for (;;) {
    const ttlMs = prng.int(500, 3_000);
    const clockWindowMs = prng.pick([100, 100, 50, 20]);
    const validity = validityMs(ttlMs, clockWindowMs);
    if (validity >= 0.55 * ttlMs) return { ttlMs, clockWindowMs };
  }
}

function drawHorizons(clients: number, ttlMs: number, prng: Prng): number[] {
  const one = Math.round(ttlMs * prng.pick([1, 1, 1.5, 2]));
  const differ = prng.chance(DIFFERENT_HORIZONS_CHANCE);
  return Array.from({ length: clients }, () => (differ ? Math.round(ttlMs * prng.pick([1, 1.5, 2])) : one));
}

function drawDelays(prng: Prng, ttlMs: number, clockWindowMs: number): Weather {
  const delayMsMin = prng.pick([0.05, 0.2, 1, 5]);
  // Nodes rightly refuse messages that travel longer than the window: those delays belong to storms.
  const delayMsMax = Math.min(delayMsMin * prng.pick([1.5, 5, 20]), clockWindowMs / 2);
  const stormChance = prng.pick([0, 0, 0.001, 0.01, 0.05]);
  return { delayMsMin, delayMsMax, stormChance, stormMs: prng.pick([0.1, 0.5, 2]) * ttlMs };
}

function drawNoticeFaults(prng: Prng, ttlMs: number): NoticeFaults {
  return {
    lossChance: prng.pick([0, 0, 0.05, 0.5, 1]),
    doublingChance: prng.pick([0, 0, 0.3]),
    delayMsMax: prng.pick([0, 0, 10, ttlMs]),
  };
}

/** A link that is slower than two of these is no link: a client gives up a dial after 1 s. */
const UNIT_MS_MAX = 480;

export function drawUnit(ttlMs: number, prng: Prng): number {
  return prng.between(0.8, 1) * Math.min(0.44 * ttlMs, UNIT_MS_MAX);
}

const HOUR_MS = 3_600_000;

export function drawIdleTime(chance: number, prng: Prng): number {
  return prng.chance(chance) ? Math.round(prng.pick([1, 24, 240]) * HOUR_MS * prng.between(0.5, 3)) : 0;
}

/** Some of the faults, each with the mean time between two of them in ms. */
function drawFaults(faults: readonly Fault[], densities: readonly number[], prng: Prng): Map<Fault, number> {
  return new Map(
    prng.some(faults, prng.pick(densities)).map((fault) => [fault, prng.pick([500, 2_000, 5_000, 10_000])]),
  );
}
