/** `npm run bench -- --beside FOLDER`: this build and another one take turns. */
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { counted } from "../../src/support/text.ts";
import { withBuild } from "../builds.ts";
import { waiting } from "../growth/measure.ts";
import { handOvers } from "../hand-over/measure.ts";
import { grouped, median, tableOf } from "../output.ts";
import { holdfastProgram, processRuns } from "../round-trips/whole-process.ts";
import { startWorkers } from "../workers.ts";
import { oursFor } from "./contestants.ts";
import type { methods } from "./worker.ts";

type Pair<T> = readonly [ours: T, other: T];

export interface Comparison {
  readonly figure: string;
  /** The median of each build. */
  readonly values: Pair<number>;
  /** The median of the turns' ratios, in which a change of the machine's speed cancels out. Above 1, this build is better. */
  readonly ratio: number;
}

/** By figure, the values of each turn. */
type Turns = Map<string, Pair<number>[]>;

const NODES = [1, 3, 5];
const AT_ONCE_ON_ONE_NODE = [1, 2, 3, 5, 10, 50, 200];
const AT_ONCE_ON_A_QUORUM = [1, 3, 10, 200];
const EXTENSIONS_AT_ONCE = 50;
/** Short runs, so that both builds meet the same state of the machine. */
const LOAD_MS = 50;
const LOAD_TURNS = 16;
const WARM_UP_MS = 1_000;
/** One lock at a time takes paths of its own. If they first ran in the measurement, V8 would spend much of it compiling them again. */
const WARM_UPS_AT_ONCE = [1, 50, 3, 1];
const NEW_KEYS = [
  { nodes: 1, atOnce: 1 },
  { nodes: 1, atOnce: 50 },
  { nodes: 3, atOnce: 50 },
];
/** More records than a server has room for (docs/keys.md). */
const OVER_BUDGET_KEYS = 30_000;
/** Even then a record stays for 11 s. So the load must run for longer, until each new key displaces an old one. */
const DISPLACING_AFTER_MS = 13_000;
/** Each turn must span several sweeps, or the median would miss their cost. */
const NEW_KEYS_MS = 250;
const WAITING = { library: oursFor(1), number: 10_000, watchMs: 4_000, patienceMs: 10_000 };

export async function compareBuilds(builds: Pair<string>, rounds: number): Promise<Comparison[]> {
  return [
    ...(await compareThroughput(builds, rounds, NODES)),
    ...(await compareRates(rounds, NEW_KEYS, (load) => newKeys(builds, load))),
    ...compared(await costs(builds, rounds), ([ours, other]) => other / ours),
  ];
}

export function compareThroughput(
  builds: Pair<string>,
  rounds: number,
  sizes: readonly number[],
): Promise<Comparison[]> {
  return compareRates(rounds, sizes, (nodes) => throughputs(builds, nodes));
}

/** Each round starts new workers, since two processes of one build differ by a few percent. */
async function compareRates<Load>(
  rounds: number,
  loads: readonly Load[],
  measure: (load: Load) => Promise<Turns>,
): Promise<Comparison[]> {
  const rates: Turns = new Map();
  for (let round = 0; round < rounds; round++)
    for (const load of loads)
      for (const [figure, turns] of await measure(load))
        rates.set(figure, [...(rates.get(figure) ?? []), ...turns]);
  return compared(rates, ([ours, other]) => ours / other);
}

function compared(all: Turns, ratioOf: (turn: Pair<number>) => number): Comparison[] {
  return [...all].map(([figure, turns]) => ({
    figure,
    values: [median(turns.map(([ours]) => ours)), median(turns.map(([, other]) => other))],
    ratio: median(turns.map(ratioOf)),
  }));
}

async function costs(builds: Pair<string>, rounds: number): Promise<Turns> {
  const all: Turns = new Map();
  const inWorkers = (measure: () => Promise<number>) =>
    inTurns(builds, rounds, (build) => withBuild(build, measure));
  all.set(
    "hand-over, ms",
    await inWorkers(async () => median((await handOvers(oursFor(1), 1, 30)).latenciesMs)),
  );
  const programs = { ours: holdfastProgram(builds[0]), other: holdfastProgram(builds[1]) };
  for (const nodes of [1, 5]) {
    const [ours, other] = await processRuns(programs, nodes, 10 * rounds);
    const turnsOf = (field: "ms" | "cpuMs") =>
      ours!.costs.map((cost, run) => [cost[field], other!.costs[run]![field]] as const);
    const figure = `${counted(nodes, "node")}, process with one lock, ms`;
    all.set(figure, turnsOf("ms")).set(`${figure} of CPU`, turnsOf("cpuMs"));
  }
  return all.set(
    "10,000 waiting calls, % of a core",
    await inWorkers(async () => (await waiting(WAITING))[0]),
  );
}

async function throughputs(builds: Pair<string>, nodes: number): Promise<Turns> {
  await using cluster = await startCluster(nodes);
  const start = () => startWorkers<typeof methods>("speed", [oursFor(nodes)], cluster.urls);
  await using ours = await withBuild(builds[0], start);
  await using other = await withBuild(builds[1], start);
  const workers = [ours[0]!, other[0]!] as const;
  for (const worker of workers) {
    await worker.call("prepare");
    for (const atOnce of WARM_UPS_AT_ONCE) await worker.call("load", atOnce, WARM_UP_MS);
    await worker.call("extensions", EXTENSIONS_AT_ONCE, WARM_UP_MS);
  }
  const all: Turns = new Map();
  const measure = async (work: "load" | "extensions", atOnce: number): Promise<void> => {
    const turns = await inTurns(workers, LOAD_TURNS, async (worker) => {
      const { pairs, tookMs } = await worker.call(work, atOnce, LOAD_MS);
      return (1_000 * pairs) / tookMs;
    });
    all.set(`${counted(nodes, "node")}, ${atOnce} at once, ${work === "load" ? "pairs" : work}/s`, turns);
  };
  for (const atOnce of nodes === 1 ? AT_ONCE_ON_ONE_NODE : AT_ONCE_ON_A_QUORUM) await measure("load", atOnce);
  await measure("extensions", EXTENSIONS_AT_ONCE);
  return all;
}

/** Each build has servers of its own, so that neither sweeps for the other. */
async function newKeys(builds: Pair<string>, { nodes, atOnce }: (typeof NEW_KEYS)[number]): Promise<Turns> {
  await using ourCluster = await startCluster(nodes);
  await using otherCluster = await startCluster(nodes);
  const start = (urls: readonly string[]) => startWorkers<typeof methods>("speed", [oursFor(nodes)], urls);
  await using ours = await withBuild(builds[0], () => start(ourCluster.urls));
  await using other = await withBuild(builds[1], () => start(otherCluster.urls));
  const workers = [ours[0]!, other[0]!] as const;
  for (const worker of workers) {
    await worker.call("prepare");
    for (const each of WARM_UPS_AT_ONCE) await worker.call("load", each, NEW_KEYS_MS);
  }
  const rate = async (worker: (typeof workers)[number]): Promise<number> => {
    const { pairs, tookMs } = await worker.call("newKeys", atOnce, NEW_KEYS_MS);
    return (1_000 * pairs) / tookMs;
  };
  const early = await inTurns(workers, LOAD_TURNS, rate);
  for (const worker of workers)
    for (let keys = 0; keys < OVER_BUDGET_KEYS;)
      keys += (await worker.call("newKeys", 50, NEW_KEYS_MS)).pairs;
  await inTurns(workers, DISPLACING_AFTER_MS / (2 * NEW_KEYS_MS), rate);
  const figure = `${counted(nodes, "node")}, ${atOnce} at once, new keys/s`;
  return new Map([
    [figure, early],
    [`${figure} over the budget`, await inTurns(workers, LOAD_TURNS, rate)],
  ]);
}

async function inTurns<T>(
  both: Pair<T>,
  count: number,
  measure: (one: T) => Promise<number>,
): Promise<Pair<number>[]> {
  const turns: Pair<number>[] = [];
  while (turns.length < count) {
    const turn: [number, number] = [0, 0];
    for (const index of turns.length % 2 === 0 ? ([0, 1] as const) : ([1, 0] as const))
      turn[index] = await measure(both[index]);
    turns.push(turn);
  }
  return turns;
}

export function comparisonTable(all: readonly Comparison[]): string {
  const shown = (value: number): string => (value < 100 ? value.toFixed(2) : grouped(value));
  const rows = all.map(({ figure, values, ratio }) => ({
    "": figure,
    "this build": shown(values[0]),
    "the other": shown(values[1]),
    ratio: ratio.toFixed(2),
  }));
  return `${tableOf(rows)}\n\nWith a ratio above 1, this build is better.`;
}
