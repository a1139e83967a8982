/** The variants of `--with`, which modify a plan. Each has its own random stream, so adding one changes no other run. */
import { NO_NOTICE_FAULTS } from "./channels.ts";
import { CALM } from "./network.ts";
import {
  DATA_LOSSES,
  drawUnit,
  type Fault,
  FENCES,
  isOther,
  ONE_HORIZON,
  type Plan,
  RIGHT_CLOCKS,
  timesOf,
  TIMING_FAULTS,
  withoutClockFaults,
} from "./plan.ts";
import type { Prng } from "./prng.ts";
import { quorumOf } from "./promised.ts";
import { isTopologyVariant, type TopologyVariant, withTopology } from "./topologies/topology.ts";

type Change = (plan: Plan, prng: Prng) => Partial<Plan>;

export const VARIANTS = [
  "in step",
  "strangers",
  "all kinds of work",
  "semaphores",
  "readers",
  "shards",
  "no window",
  "one node",
  "memory mode",
  "backups",
  "worst clocks",
  "evictions",
  "twins",
  "there and back",
  "slewed clients",
  "stepping clocks",
  "short quarantines",
  "pace",
  "one key",
  "other options",
  "changing lists",
  "swapped databases",
  "long locks",
] as const;

type PlainVariant = (typeof VARIANTS)[number];

export type Variant = PlainVariant | TopologyVariant;

const CHANGES: Readonly<Record<PlainVariant, Change>> = {
  /** One request extends several leases. With this ttl, leases that begin within 50 ms are due together. */
  "in step": ({ nodes }) => ({
    isInStep: true,
    sectionsAtOnce: 8,
    clients: 2,
    keys: ["red", "green", "blue", "amber", "birch", "cedar", "dune", "elder", "fern"],
    nodes: Math.min(nodes, 3),
    ...timesOf(10_000),
    isDeclared: true,
    faultyMs: 40_000,
  }),

  /** Other processes use the same servers with other guards, modes, windows and ttls, or only read. */
  strangers: (plan, prng) => ({
    // They can only do harm after a data loss.
    faults: withFaults(plan, prng, "a stranger comes", "flush all", "kill, back with nothing"),
  }),

  /** Adds `using`, `detach` and `adopt`, and `waitReplicas`. */
  "all kinds of work": (plan, prng) => ({
    hasAllWork: true,
    waitReplicas: prng.pick([0, 1]),
    faults: withFaults(plan, prng, "lose the replicas"),
  }),

  semaphores: (_, prng) => ({ permits: prng.pick([1, 2, 3, 5]) }),

  readers: () => ({ hasReaders: true }),

  shards: ({ nodes }) => ({ shards: 2, nodes: Math.min(nodes, 3) }),

  /** Wrong clocks cannot be detected without a window, so none are injected. */
  "no window": () => ({ clockWindowMs: 0, wrongClocksAtOnce: 0 }),

  "one node": (_, prng) => ({
    mode: "single",
    nodes: 1,
    wrongClocksAtOnce: 0,
    clockWindowMs: prng.pick([0, 50]),
  }),

  /** Memory mode has no votes to record, and its locks end with the process. */
  "memory mode": ({ faults, traits }) => ({
    traits: without(traits, "waits for replicas"),
    mode: "memory",
    clients: 1,
    sectionsAtOnce: 4,
    wrongClocksAtOnce: 0,
    broken: [],
    faults: new Map([...faults].filter(([fault]) => fault !== "crash a client")),
    unchecked: ["S5", "S6", "S7", "S8", "S9", "S10", "L2", "L4"],
  }),

  /** A backup changes the replication id, which looks like a data loss but is none. */
  backups: (plan, prng) => ({ faults: withFaults(plan, prng, "renew a replication id") }),

  "swapped databases": (plan, prng) => ({ faults: withFaults(plan, prng, "swap databases") }),

  evictions: (plan, prng) => ({
    faults: withFaults(plan, prng, "evict"),
    broken: [...plan.broken, "no lock is evicted"],
  }),

  /** Two addresses temporarily lead to one server. */
  twins: (plan, prng) =>
    plan.nodes > 1 ? { faults: withFaults(plan, prng, "lead to a twin") } : { faults: plan.faults },

  /** M2: an address leads to a second server until its quarantine has ended, then back to the first. */
  "there and back": ({ ttlMs, traits }, prng) => ({
    // M2 protects only lockers that saw the name lead elsewhere.
    traits: without(traits, "joins late"),
    mode: "single",
    nodes: 1,
    spares: 1,
    wrongClocksAtOnce: 0,
    broken: [],
    ...timesOf(ttlMs),
    isStrict: true,
    faults: new Map([["lead elsewhere", prng.pick([4_000, 8_000])]]),
    faultyMs: 40_000,
    // S5 would probe a server that no client can reach.
    unchecked: ["S5"],
  }),

  /** Client clocks run up to 8.4% fast or slow, as when chrony slews them. */
  "slewed clients": ({ faults }) => ({ clockSpread: 0.084, faults: withoutClockFaults(faults) }),

  /** T4: all node clocks step together, ahead and back. Fences still rise. */
  "stepping clocks": (plan, prng) => ({
    faults: new Map([...withoutDataLoss(plan), ["step all clocks", prng.pick([1_000, 3_000])]]),
    wrongClocksAtOnce: 0,
    broken: [...plan.broken, "clocks of nodes do not step together"],
  }),

  /** C1, C5, C6: locks outlast the quarantine many times over, and so do some pauses. Servers lose their data and get it back. */
  "long locks": (plan, prng) => ({
    hasLongLocks: true,
    hasAllWork: true,
    ...timesOf(plan.ttlMs, plan.ttlMs, 12 * plan.ttlMs),
    isStrict: true,
    broken: plan.broken.filter((each) => each === RIGHT_CLOCKS || each === FENCES),
    faultyMs: 25 * plan.ttlMs,
    // Rare faults, so that quarantines end and leases meet them.
    faults: new Map([
      ...[...plan.faults].map(([fault]) => [fault, prng.pick([15, 40]) * plan.ttlMs] as const),
      ...(["stop a client", "kill, back with nothing", "roll back"] as const).map(
        (fault) => [fault, prng.pick([4, 8]) * plan.ttlMs] as const,
      ),
    ]),
  }),

  /** C1: some locks outlast the quarantine. */
  "short quarantines": (plan, prng) => ({
    ...timesOf(plan.ttlMs, plan.ttlMs, 4 * plan.ttlMs),
    isStrict: true,
    broken: plan.broken.filter((each) => each === RIGHT_CLOCKS || each === FENCES),
    faults: withFaults(plan, prng, "kill, back with nothing"),
  }),

  /** L2, L4: with a calm network and only recorded node faults, a free key must be granted promptly. */
  pace: ({ traits }, prng) => ({
    traits: without(traits, "other notify", "joins late", "observer blocks", "signal listener blocks"),
    hasPace: true,
    nodes: prng.pick([3, 5]),
    ...timesOf(prng.int(2_000, 3_000), 3_000),
    clockWindowMs: 50,
    isStrict: true,
    isDeclared: true,
    notify: true,
    noticeFaults: NO_NOTICE_FAULTS,
    delays: { ...CALM, delayMsMax: 1 },
    wrongClocksAtOnce: 0,
    broken: [],
    faultyMs: 9_000,
    faults: new Map(prng.some(PACED, 0.5).map((fault) => [fault, prng.pick([500, 1_500, 4_000])] as const)),
  }),

  /** Excludes multi-key calls, which may keep other clients waiting for a free key. */
  "one key": () => ({ keys: ["red"] }),

  /** Processes differ in ttl, quarantine, `notify` and number of permits. */
  "other options": (plan, prng) => ({
    hasOtherOptions: true,
    permits: prng.pick([0, 2, 3, 5]),
    maxTtlMs: 3 * plan.ttlMs,
    quarantineTtlMs: plan.quarantineTtlMs.map((_, index) => (isOther(index) ? 3 : 1) * plan.ttlMs),
    broken: without(plan.broken, ONE_HORIZON),
  }),

  /** An operator replaces servers, one at a time, with the longest ttl between two steps. */
  "changing lists": (plan, prng) => ({
    mode: "quorum",
    nodes: 3,
    spares: 2,
    lists: drawLists(prng),
    ...timesOf(plan.ttlMs, 2 * plan.ttlMs),
    isStrict: true,
    isDeclared: true,
    faultyMs: 20_000,
    broken: plan.broken.filter((each) => each === RIGHT_CLOCKS || each === FENCES),
    // S5 needs one fixed list of nodes.
    unchecked: ["S5"],
  }),

  /** One clock of three is nearly always wrong, and every process has a bad link. Nothing else fails, so leases meet these faults often. */
  "worst clocks": (_, prng) => {
    const ttlMs = prng.int(600, 1_200);
    return {
      nodes: 3,
      clients: 3,
      lockersPerClient: 1,
      sectionsAtOnce: 1,
      traits: [],
      keys: ["red"],
      ...timesOf(ttlMs),
      nodeTimeoutMs: prng.pick([undefined, Math.round(0.9 * ttlMs)]),
      clockWindowMs: 20,
      isStrict: true,
      isDeclared: true,
      hasLongHolds: true,
      delays: CALM,
      wrongClocksAtOnce: 1,
      broken: [],
      unitMs: drawUnit(ttlMs, prng),
      faultyMs: 20_000,
      faults: new Map([
        ...prng.some(TIMING_FAULTS, 0.7).map((fault) => [fault, prng.pick([1, 2]) * ttlMs] as const),
        ["give a client a bad link", prng.pick([1, 2]) * ttlMs],
        ["crash a client", prng.pick([1, 4]) * ttlMs],
      ]),
    };
  },
};

function drawLists(prng: Prng): readonly (readonly string[])[] {
  const spares = ["n4", "n5"];
  const lists = [["n1", "n2", "n3"]];
  for (let change = prng.int(2, 4); change > 0; change--) {
    const last = lists.at(-1) ?? [];
    const added = last.length <= 3 ? spares.shift() : undefined;
    const gone = prng.pick(last);
    lists.push(added === undefined ? without(last, gone) : [...last, added]);
    if (added === undefined) spares.push(gone);
  }
  return lists;
}

const PACED = [
  "kill",
  "stop a server",
  "isolate a server",
  "isolate a majority",
  "renew a replication id",
  "script flush",
] as const;

export function isVariant(name: string): name is Variant {
  return isTopologyVariant(name) || VARIANTS.some((each) => each === name);
}

/** What "any" stands for, by the last digit of the seed. The other seeds run as they were drawn. */
const TURNS: Readonly<Partial<Record<number, Variant>>> = {
  0: "sentinel",
  2: "address",
  4: "cluster",
  5: "quorum",
  6: "operations",
  8: "worst failovers",
  9: "worst clocks",
};

/** A topology is applied last, since it drops the faults and options that do not fit it. */
export function withVariants(plan: Plan, wanted: readonly Variant[], prng: Prng): Plan {
  const turn = wanted.includes("any") ? TURNS[Number(plan.seed) % 10] : undefined;
  const variants = [...(turn === undefined ? [] : [turn]), ...without(wanted, "any")];
  const plain = variants.filter((name) => !isTopologyVariant(name));
  const changed = plain.reduce<Plan>((before, name) => {
    const after = { ...before, ...CHANGES[name](before, prng.fork(name)) };
    return { ...after, wrongClocksAtOnce: allowedWrongClocks(after), broken: brokenIn(after) };
  }, plan);
  return withTopology(changed, variants.filter(isTopologyVariant), prng.fork("topology"));
}

/** Wrong clocks combined with data loss also break the assumption about fences. */
function brokenIn({ broken, faults }: Plan): readonly string[] {
  const losesFences = broken.includes(RIGHT_CLOCKS) && DATA_LOSSES.some((fault) => faults.has(fault));
  return losesFences ? [...broken, FENCES] : broken;
}

/** The number of wrong clocks: at most a minority, unless the plan breaks that assumption on purpose. */
function allowedWrongClocks({ nodes, wrongClocksAtOnce, broken }: Plan): number {
  return Math.min(wrongClocksAtOnce, broken.includes(RIGHT_CLOCKS) ? nodes : nodes - quorumOf(nodes));
}

function without<T>(all: readonly T[], ...excluded: NoInfer<T>[]): T[] {
  return all.filter((each) => !excluded.includes(each));
}

function withFaults({ faults }: Plan, prng: Prng, ...more: readonly Fault[]): Plan["faults"] {
  return new Map([
    ...faults,
    ...more.map((fault) => [fault, prng.pick([500, 1_000, 2_000, 4_000])] as const),
  ]);
}

function withoutDataLoss({ faults }: Plan): [Fault, number][] {
  return [...faults].filter(([fault]) => !DATA_LOSSES.includes(fault));
}
