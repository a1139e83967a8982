/**
 * Hardships: optional changes of a swarm run's plan. Each hardship draws from a random stream of its own, so that a run without hardships
 * stays the same when a hardship is added.
 */
import { quorumOf } from "../../protocol/tally.ts";
import { type Fault, FENCES, MEMORY_LOSSES, type Plan, RIGHT_CLOCKS, withoutClockFaults } from "./plan.ts";
import { CLEAR } from "./channels.ts";
import { CALM } from "./network.ts";
import type { Prng } from "./prng.ts";

type Change = (plan: Plan, prng: Prng) => Partial<Plan>;

export const HARDSHIPS = [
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
  "swapped databases",
  "evictions",
  "twins",
  "there and back",
  "slewed clients",
  "short fences",
  "short quarantines",
  "pace",
  "one key",
  "other options",
  "changing lists",
] as const;

export type Hardship = (typeof HARDSHIPS)[number];

const CHANGES: Readonly<Record<Hardship, Change>> = {
  /** Clients hold several leases that are extended by one request. With this ttl, those are due together that begin within 50 ms. */
  "in step": ({ nodes }) => ({
    isInStep: true,
    sectionsAtOnce: 8,
    clients: 2,
    keys: ["red", "green", "blue", "amber", "birch", "cedar", "dune", "elder", "fern"],
    nodes: Math.min(nodes, 3),
    ttlMs: 10_000,
    maxTtlMs: Array.from({ length: 5 }, () => 10_000),
    isDeclared: true,
    faultyMs: 40_000,
  }),

  /** Other processes use the same servers with other guards, modes, windows and ttls, or only read. */
  strangers: (plan, prng) => ({
    // Where memory is lost, and only there, they could do harm.
    faults: withFaults(plan, prng, "a stranger comes", "flush all", "kill, back with nothing"),
  }),

  /** Locks in bodies, locks that go from process to process, and grants that wait for replicas. */
  "all kinds of work": (plan, prng) => ({
    hasAllWork: true,
    waitReplicas: prng.pick([0, 1]),
    faults: withFaults(plan, prng, "lose the replicas"),
  }),

  /** Clients also use a semaphore, beside their locks. */
  semaphores: (_, prng) => ({ permits: prng.pick([1, 2, 3, 5]) }),

  /** Most clients only read, and share their keys. */
  readers: () => ({ hasReaders: true }),

  /** The keys are spread over two fleets. */
  shards: ({ nodes }) => ({ shards: 2, nodes: Math.min(nodes, 3) }),

  /** Without a window nobody notices a wrong clock. */
  "no window": () => ({ clockWindowMs: 0, wrongClocksAtOnce: 0 }),

  "one node": (_, prng) => ({
    mode: "single",
    nodes: 1,
    wrongClocksAtOnce: 0,
    clockWindowMs: prng.pick([0, 50]),
  }),

  /** One process and its own memory. The history has none of its votes, and the locks end with the process. */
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

  /** A backup gives a server another replication id, which looks like a lost memory and loses nothing. */
  backups: (plan, prng) => ({ faults: withFaults(plan, prng, "renew a replication id") }),

  "swapped databases": (plan, prng) => ({ faults: withFaults(plan, prng, "swap databases") }),

  evictions: (plan, prng) => ({
    faults: withFaults(plan, prng, "evict"),
    broken: [...plan.broken, "no lock is evicted"],
  }),

  /** The address of one node leads to another one for a while. */
  twins: (plan, prng) =>
    plan.nodes > 1 ? { faults: withFaults(plan, prng, "lead to a twin") } : { faults: plan.faults },

  /** For all clients, a name leads to one server, to another one for long enough to be trusted, and back. */
  "there and back": ({ ttlMs, traits }, prng) => ({
    // G6 protects only lockers that saw the name lead elsewhere.
    traits: without(traits, "joins late"),
    mode: "single",
    nodes: 1,
    spares: 1,
    wrongClocksAtOnce: 0,
    broken: [],
    maxTtlMs: Array.from({ length: 5 }, () => ttlMs),
    isStrict: true,
    faults: new Map([["lead elsewhere", prng.pick([4_000, 8_000])]]),
    faultyMs: 40_000,
    // No client asks the other server while the name leads to this one.
    unchecked: ["S5"],
  }),

  /** Clocks of clients run fast or slow by as much as a time service slews them. */
  "slewed clients": ({ faults }) => ({ clockSpread: 0.084, faults: withoutClockFaults(faults) }),

  /** All clocks of nodes step together, by less than the time for which fences are kept. */
  "short fences": (plan, prng) => ({
    fenceTtlMs: 2 * Math.max(...plan.maxTtlMs),
    faults: new Map([...withoutMemoryLoss(plan), ["step all clocks", prng.pick([1_000, 3_000])]]),
    wrongClocksAtOnce: 0,
    broken: [...plan.broken, "clocks of nodes do not step together"],
  }),

  /** Most locks are short, and the quarantines rely on the notes of the other nodes for the long ones. */
  "short quarantines": (plan, prng) => ({
    quarantineTtlMs: plan.ttlMs,
    maxTtlMs: Array.from({ length: 5 }, () => 4 * plan.ttlMs),
    isStrict: true,
    broken: plan.broken.filter((each) => each === RIGHT_CLOCKS || each === FENCES),
    faults: withFaults(plan, prng, "kill, back with nothing"),
  }),

  /** Few faults of known nodes, and a calm network: clients must get free keys soon. */
  pace: ({ traits }, prng) => ({
    traits: without(traits, "other notify", "joins late", "observer blocks", "signal listener blocks"),
    hasPace: true,
    nodes: prng.pick([3, 5]),
    ttlMs: prng.int(2_000, 3_000),
    maxTtlMs: Array.from({ length: 5 }, () => 3_000),
    clockWindowMs: 50,
    isStrict: true,
    isDeclared: true,
    notify: true,
    noticeWeather: CLEAR,
    weather: { ...CALM, delayMsMax: 1 },
    wrongClocksAtOnce: 0,
    broken: [],
    faultyMs: 9_000,
    faults: new Map(prng.some(PACED, 0.5).map((fault) => [fault, prng.pick([500, 1_500, 4_000])] as const)),
  }),

  /** A waiter for several keys may keep other clients waiting; with one key nobody does. */
  "one key": () => ({ keys: ["red"] }),

  /** Clients of several programs: their ttls, quarantines, notices and numbers of permits differ. */
  "other options": (plan, prng) => ({
    hasOtherOptions: true,
    permits: prng.pick([0, 2, 3, 5]),
    quarantineTtlMs: plan.ttlMs,
    maxTtlMs: Array.from({ length: 5 }, () => 3 * plan.ttlMs),
    broken: without(plan.broken, "all clients have one maxTtlMs"),
  }),

  /** An operator replaces servers, one at a time, with the longest ttl between two steps. */
  "changing lists": (plan, prng) => ({
    mode: "quorum",
    nodes: 3,
    spares: 2,
    lists: drawLists(prng),
    maxTtlMs: Array.from({ length: 5 }, () => 2 * plan.ttlMs),
    isStrict: true,
    isDeclared: true,
    faultyMs: 20_000,
    broken: plan.broken.filter((each) => each === RIGHT_CLOCKS || each === FENCES),
    // The nodes of a lock are those of its client.
    unchecked: ["S5"],
  }),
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

export function isHardship(name: string): name is Hardship {
  return HARDSHIPS.some((each) => each === name);
}

/** Applies the hardships to a plan, in their order. */
export function hardened(plan: Plan, hardships: readonly Hardship[], prng: Prng): Plan {
  return hardships.reduce<Plan>((before, name) => {
    const after = { ...before, ...CHANGES[name](before, prng.fork(name)) };
    return { ...after, wrongClocksAtOnce: fewWrong(after), broken: brokenIn(after) };
  }, plan);
}

/** The broken assumptions, with the fences where the changed plan loses fences. */
function brokenIn({ broken, faults }: Plan): readonly string[] {
  const losesFences = broken.includes(RIGHT_CLOCKS) && MEMORY_LOSSES.some((fault) => faults.has(fault));
  return losesFences ? [...broken, FENCES] : broken;
}

/** The number of wrong clocks: at most a minority, unless the plan breaks that assumption on purpose. */
function fewWrong({ nodes, wrongClocksAtOnce, broken }: Plan): number {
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

function withoutMemoryLoss({ faults }: Plan): [Fault, number][] {
  return [...faults].filter(([fault]) => !MEMORY_LOSSES.includes(fault));
}
