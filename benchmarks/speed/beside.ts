/** `npm run bench -- --beside FOLDER`: this build and another one take turns, and each figure is the median of its rounds. */
import { startCluster } from "../../src/lab/chaos/servers/cluster.ts";
import { counted } from "../../src/text.ts";
import { thisBuild, withBuild } from "../builds.ts";
import { waiting } from "../growth/measure.ts";
import { handOvers } from "../hand-over/measure.ts";
import { grouped, median, tableOf } from "../output.ts";
import { holdfastProgram, processCosts } from "../round-trips/whole-process.ts";
import { startWorkers } from "../workers.ts";
import { oursFor } from "./contestants.ts";
import type { methods } from "./worker.ts";

type Pair<T> = readonly [ours: T, other: T];

export interface Comparison {
  readonly figure: string;
  readonly values: Pair<number>;
  /** Above 1, this build is better. */
  readonly ratio: number;
}

const LOADS = [
  { nodes: 1, concurrencies: [1, 2, 3, 5, 10, 50, 200] },
  { nodes: 3, concurrencies: [1, 3, 10, 200] },
  { nodes: 5, concurrencies: [1, 10, 200] },
];
const EXTENSIONS_AT_ONCE = 50;
/** Short runs, so that both builds meet the same state of the machine. */
const LOAD_MS = 100;
const WARM_UP_MS = 1_000;
const WAITING = { library: oursFor(1), number: 10_000, watchMs: 4_000, patienceMs: 10_000 };

/** `rounds` is that of the slowest measurement; the quicker ones get more. */
export async function compareBuilds(other: string, rounds: number): Promise<Comparison[]> {
  const builds = [thisBuild(), other] as const;
  const all: Comparison[] = [];
  const addCost = (figure: string, values: Pair<number>) =>
    all.push({ figure, values, ratio: values[1] / values[0] });
  const inWorkers = (measure: () => Promise<number>) =>
    inTurns(builds, rounds, (build) => withBuild(build, measure));

  for (const load of LOADS) all.push(...(await throughputs(builds, load, 8 * rounds)));
  addCost(
    "hand-over, ms",
    await inWorkers(async () => median((await handOvers(oursFor(1), 1, 30)).latenciesMs)),
  );
  const programs = { ours: holdfastProgram(builds[0]), other: holdfastProgram(other) };
  const [ours, theirs] = await processCosts(programs, 1, 7 * rounds);
  addCost("process with one lock, ms", [ours!.ms, theirs!.ms]);
  addCost("process with one lock, ms of CPU", [ours!.cpuMs, theirs!.cpuMs]);
  addCost("10,000 waiting calls, % of a core", await inWorkers(async () => (await waiting(WAITING))[0]));
  return all;
}

async function throughputs(
  builds: Pair<string>,
  { nodes, concurrencies }: (typeof LOADS)[number],
  rounds: number,
): Promise<Comparison[]> {
  await using cluster = await startCluster(nodes);
  const start = () => startWorkers<typeof methods>("speed", [oursFor(nodes)], cluster.urls);
  await using ours = await withBuild(builds[0], start);
  await using other = await withBuild(builds[1], start);
  const workers = [ours[0]!, other[0]!] as const;
  for (const worker of workers) {
    await worker.call("prepare");
    for (const atOnce of [50, 3]) await worker.call("load", atOnce, WARM_UP_MS);
    await worker.call("extensions", EXTENSIONS_AT_ONCE, WARM_UP_MS);
  }
  const compare = async (work: "load" | "extensions", atOnce: number): Promise<Comparison> => {
    const values = await inTurns(workers, rounds, async (worker) => {
      const { pairs, tookMs } = await worker.call(work, atOnce, LOAD_MS);
      return (1_000 * pairs) / tookMs;
    });
    const figure = `${counted(nodes, "node")}, ${atOnce} at once, ${work === "load" ? "pairs" : work}/s`;
    return { figure, values, ratio: values[0] / values[1] };
  };
  const all: Comparison[] = [];
  for (const atOnce of concurrencies) all.push(await compare("load", atOnce));
  return [...all, await compare("extensions", EXTENSIONS_AT_ONCE)];
}

async function inTurns<T>(
  both: Pair<T>,
  rounds: number,
  measure: (one: T) => Promise<number>,
): Promise<Pair<number>> {
  const found: Pair<number[]> = [[], []];
  for (let round = 0; round < rounds; round++)
    for (const index of round % 2 === 0 ? ([0, 1] as const) : ([1, 0] as const))
      found[index].push(await measure(both[index]));
  return [median(found[0]), median(found[1])];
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
