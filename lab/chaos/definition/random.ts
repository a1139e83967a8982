/**
 * Generates scenarios from a seed, timed so that locks expire while held. None breaks an assumption: at most f clocks are wrong,
 * and a wrong clock is never simply reset.
 */
import { quorumOf } from "../../sim/promised.ts";
import { Prng } from "../../sim/prng.ts";
import { factsOf, isAboutNetwork, isAboutRedisCluster, repairOf } from "./faults.ts";
import type {
  ClientFault,
  ClockFault,
  Fault,
  LockerPlan,
  NetworkFault,
  NodeFault,
  Scenario,
  Step,
  Work,
} from "./scenario.ts";
import { numbered, REDIS_CLUSTER_SIZE } from "./cast.ts";

/** From the first fault to the healing, roughly. */
const FAULTY_MS = 20_000;

/** Time for slow faults, such as the start of a server. */
const MARGIN_MS = 1_000;

interface Site {
  readonly mode: NonNullable<LockerPlan["mode"]>;
  readonly nodes: number;
  readonly clients: number;
  readonly aof: boolean;
  readonly ttlMs: number;
  /** The nodes whose clocks may be wrong. */
  readonly wrongClocks: readonly number[];
}

const LAYOUTS: readonly Pick<Site, "mode" | "nodes">[] = [
  { mode: "quorum", nodes: 3 },
  { mode: "quorum", nodes: 3 },
  { mode: "quorum", nodes: 5 },
  { mode: "quorum", nodes: 5 },
  { mode: "single", nodes: 1 },
  { mode: "cluster", nodes: REDIS_CLUSTER_SIZE },
];

/** `round`: from 1; the same seed and round give the same scenario. */
export function drawScenario(seed: string, round: number): Scenario {
  const prng = new Prng(`${seed}/round ${round}`);
  const site = drawSite(prng);
  const { mode, nodes, clients, aof, ttlMs } = site;
  const steps = drawSteps(site, prng);
  const use = drawUse(clients, prng);
  const faults = [...new Set(steps.map(({ fault }) => fault.do))].join(", ");
  return {
    name: `round-${round}`,
    title: `${wordsOf(use)} in mode ${mode} on ${nodes} nodes, ttl ${ttlMs} ms: ${faults}.`,
    cluster: { nodes, aof },
    locker: { mode, ttlMs, quarantineTtlMs: prng.pick([ttlMs, 2 * ttlMs]) },
    work: {
      ...use,
      clients,
      sectionMs: [0, prng.pick([0.1, 0.5, 2]) * ttlMs],
      waitMs: prng.pick([0.3, 1, 2]) * ttlMs,
      extend: prng.chance(0.7),
    },
    steps,
    expect: {},
  };
}

function drawSite(prng: Prng): Site {
  const layout = prng.pick(LAYOUTS);
  const { mode, nodes } = layout;
  // A Redis Cluster asks one node about a key, as the mode `single` does.
  const spare = mode === "quorum" ? nodes - quorumOf(nodes) : 0;
  return {
    ...layout,
    clients: prng.int(3, 5),
    aof: prng.chance(0.5),
    ttlMs: prng.int(1_000, 3_000),
    wrongClocks: shuffled(nodes, prng).slice(0, prng.int(0, spare)),
  };
}

type Use = Pick<Work, "kind" | "permits" | "readers">;

function drawUse(clients: number, prng: Prng): Use {
  return prng.pick<Use>([
    { kind: "mutex" },
    { kind: "counter" },
    { kind: "register" },
    { kind: "register" },
    { kind: "mutex", permits: prng.int(2, clients - 1) },
    { kind: "mutex", readers: prng.int(1, clients - 1) },
  ]);
}

function wordsOf({ kind, permits, readers }: Use): string {
  if (permits !== undefined) return `${permits} permits`;
  return readers === undefined ? kind : `${readers} readers`;
}

function drawSteps(site: Site, prng: Prng): Step[] {
  const steps: Step[] = [];
  // A target has one fault at a time: a server that is down or hung takes no commands.
  const busyUntil = new Map<string, number>();
  // Swarm testing: a round has only some kinds of faults, since all kinds at once hide each other.
  const whole = site.mode === "cluster" ? CLUSTER_MENU : MENU;
  const menu = whole.filter(() => prng.chance(0.4));
  if (menu.length === 0) menu.push(...whole);
  for (let [at, before] = [0, 0]; at < FAULTY_MS;) {
    at += prng.int(300, 3_000);
    const fault = prng.pick(menu)(site, prng);
    const forMs = prng.int(500, 8_000);
    if (fault === undefined || targetsOf(fault).some((each) => at < (busyUntil.get(each) ?? 0))) continue;
    for (const target of targetsOf(fault)) busyUntil.set(target, at + durationOf(fault, forMs) + MARGIN_MS);
    steps.push({ afterMs: at - before, fault, ...(repairOf(fault) !== undefined && { forMs }) });
    before = at;
  }
  return steps;
}

function durationOf(fault: Fault, forMs: number): number {
  if (repairOf(fault) !== undefined) return forMs;
  return "ms" in fault && factsOf(fault).passes ? (fault.ms ?? 0) : 0;
}

function targetsOf(fault: Fault): string[] {
  if (isAboutNetwork(fault)) return [];
  // All servers agree on a new master.
  if (isAboutRedisCluster(fault)) return numbered("n", REDIS_CLUSTER_SIZE);
  if ("nodes" in fault) return fault.nodes.map((node) => `n${node}`);
  return fault.clients.map((client) => `c${client}`);
}

type Draw = (site: Site, prng: Prng) => Fault | undefined;

/** Faults that are also valid in a Redis Cluster. */
const COMMON: readonly Draw[] = [
  nodeFault("kill"),
  nodeFault("restart"),
  nodeFault("pause"),
  nodeFault("flush"),
  nodeFault("flush scripts"),
  timedNodeFault("pause writes"),
  timedNodeFault("sleep"),
  timedNodeFault("run a busy script"),
  nodeFault("forbid scripts"),
  nodeFault("hang up on listeners"),
  nodeFault("forbid notices"),
  (site, prng) => drawClient("stop", site, prng),
  (site, prng) => ({ ...drawClient("block", site, prng), ms: prng.int(100, 2 * site.ttlMs) }),
  (site, prng) => drawClient("kill a client", site, prng),
  (site, prng) => ({ ...drawClient("step a client's clock", site, prng), ms: drawStep(100, prng) }),
];

const MENU: readonly Draw[] = [
  ...COMMON,
  nodeFault("restart empty"),
  (site, prng) => (site.aof ? nodeFault("lose power")(site, prng) : undefined),
  nodeFault("demote"),
  nodeFault("fill memory"),
  nodeFault("evict"),
  networkFault("cut"),
  networkFault("drop requests"),
  networkFault("drop replies"),
  networkFault("hold requests"),
  networkFault("hold replies"),
  networkFault("chop"),
  networkFault("reset connections"),
  networkFault("reset before the reply"),
  networkFault("refuse connections"),
  networkFault("swallow connections"),
  (site, prng) => ({
    ...drawNetwork("delay", site, prng),
    ms: prng.int(1, 50),
    jitterMs: prng.int(0, site.ttlMs),
  }),
  (site, prng) => clockFault(site, prng, { do: "step the clock", ms: drawStep(200, prng) }),
  (site, prng) => clockFault(site, prng, { do: "run the clock at", rate: prng.between(0.5, 2) }),
];

/** Clients discover cluster nodes themselves, bypassing any proxy. */
const CLUSTER_MENU: readonly Draw[] = [
  ...COMMON,
  // Master 1 and its replica 4 change places.
  (_, prng) => ({ do: "take the master's place", nodes: [prng.pick([1, 4])] }),
  (_, prng) => ({ do: "take the slot", nodes: [prng.pick([1, 2, 3])] }),
];

/** Mostly one node, sometimes enough to break the quorum. */
function drawNodes({ nodes }: Site, prng: Prng): number[] {
  const count = prng.pick([1, 1, 1, 2, prng.int(1, nodes)]);
  return shuffled(nodes, prng).slice(0, count);
}

function nodeFault(action: NodeFault["do"]): Draw {
  return (site, prng) => ({ do: action, nodes: drawNodes(site, prng) });
}

function timedNodeFault(action: NodeFault["do"]): Draw {
  return (site, prng) => ({ do: action, nodes: drawNodes(site, prng), ms: prng.int(100, 2 * site.ttlMs) });
}

function networkFault(action: NetworkFault["do"]): Draw {
  return (site, prng) => drawNetwork(action, site, prng);
}

function drawNetwork(action: NetworkFault["do"], site: Site, prng: Prng): NetworkFault {
  const nodes = drawNodes(site, prng);
  return prng.chance(0.5)
    ? { do: action, nodes }
    : { do: action, nodes, clients: shuffled(site.clients, prng).slice(0, prng.int(1, 2)) };
}

function clockFault({ wrongClocks }: Site, prng: Prng, fault: Omit<ClockFault, "nodes">): Fault | undefined {
  return wrongClocks.length === 0 ? undefined : { ...fault, nodes: [prng.pick(wrongClocks)] };
}

function drawStep(leastMs: number, prng: Prng): number {
  return prng.pick([-1, 1]) * prng.int(leastMs, 3_600_000);
}

function drawClient(action: ClientFault["do"], { clients }: Site, prng: Prng): ClientFault {
  return { do: action, clients: [prng.int(1, clients)] };
}

/** The numbers from 1 to `count`, in random order. */
function shuffled(count: number, prng: Prng): number[] {
  const drawn = Array.from({ length: count }, (_, index) => ({ value: index + 1, place: prng.next() }));
  return drawn.sort((a, b) => a.place - b.place).map(({ value }) => value);
}
