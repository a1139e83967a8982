/** `npm run bench -- --beside FOLDER`: this build and another one take turns. */
import { counted } from "../../src/support/text.ts";
import { entryOf, withBuild } from "../builds.ts";
import { waiting } from "../growth/measure.ts";
import { handOvers } from "../hand-over/measure.ts";
import { grouped, median, tableOf } from "../output.ts";
import { oursFor, startServers } from "./contestants.ts";
import { type Contestant, startContestants, WARM_UP_AT_ONCE, WARM_UP_MS } from "./measure.ts";
import { processRuns } from "./service.ts";
import { perSecond } from "./work.ts";

/** 0.8.0 keeps a record of each key, and has room for fewer than these. */
const OVER_BUDGET_KEYS = 30_000;
/** Even then a record stays for 11 s. Only a load that has lasted longer pays for forgetting one with each new key. */
const LEAD_IN_MS = 13_000;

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

const AT_ONCE = [1, 10, 200];
const EXTENSIONS_AT_ONCE = 50;
/** Short, so that both builds meet the same state of the machine. But a turn must span several sweeps, or the median would miss their cost. */
const TURN_MS = 250;
const TURNS = 8;
const WAITING = { library: oursFor(1), number: 10_000, watchMs: 4_000, patienceMs: 10_000 };

/** Each round starts new workers, since two processes of one build differ by a few percent. */
export async function compareThroughput(
  builds: Pair<string>,
  rounds: number,
  sizes: readonly number[],
  scale: number,
): Promise<Comparison[]> {
  const rates: Turns = new Map();
  const add = (figure: string, turns: Pair<number>[]) =>
    rates.set(figure, [...(rates.get(figure) ?? []), ...turns]);
  for (let round = 0; round < rounds; round++)
    for (const nodes of sizes)
      for (const [figure, turns] of await throughputs(builds, nodes, scale)) add(figure, turns);
  return compared(rates, ([ours, other]) => ours / other);
}

function compared(all: Turns, ratioOf: (turn: Pair<number>) => number): Comparison[] {
  return [...all].map(([figure, turns]) => ({
    figure,
    values: [median(turns.map(([ours]) => ours)), median(turns.map(([, other]) => other))],
    ratio: median(turns.map(ratioOf)),
  }));
}

export async function compareCosts(builds: Pair<string>, rounds: number): Promise<Comparison[]> {
  const all: Turns = new Map();
  const inWorkers = (measure: () => Promise<number>) =>
    inTurns(builds, rounds, (build) => withBuild(build, measure));
  all.set(
    "hand-over, ms",
    await inWorkers(async () => median((await handOvers(oursFor(1), 1, 30)).latenciesMs)),
  );
  const programs = builds.map((build) => ({ entry: entryOf(build) }));
  for (const nodes of [1, 5]) {
    const place = { tripsMs: Array<number>(nodes).fill(0) };
    const [ours, other] = await processRuns(programs, place, Array<number>(10 * rounds).fill(0));
    const turnsOf = (field: "wholeMs" | "cpuMs") =>
      ours!.map((cost, run) => [cost[field], other![run]![field]] as const);
    const figure = `${counted(nodes, "node")}, process with one lock, ms`;
    all.set(figure, turnsOf("wholeMs")).set(`${figure} of CPU`, turnsOf("cpuMs"));
  }
  all.set("10,000 waiting calls, % of a core", await inWorkers(async () => (await waiting(WAITING))[0]));
  return compared(all, ([ours, other]) => other / ours);
}

/** Each build has servers of its own, so that neither sweeps for the other. */
async function throughputs(builds: Pair<string>, nodes: number, scale: number): Promise<Turns> {
  await using ourServers = await startServers(nodes);
  await using otherServers = await withBuild(builds[1], () => startServers(nodes));
  await using ours = await withBuild(builds[0], () => startContestants([oursFor(nodes)], ourServers));
  await using other = await withBuild(builds[1], () => startContestants([oursFor(nodes)], otherServers));
  const workers = [ours[0]!, other[0]!] as const;
  const rates = (work: "load" | "extensions", atOnce: number, turns: number) =>
    inTurns(workers, turns, async (worker) => perSecond(await worker.call(work, atOnce, scale * TURN_MS)));
  const all: Turns = new Map();
  const measure = async (work: "load" | "extensions", atOnce: number, leadInTurns: number): Promise<void> => {
    await rates(work, atOnce, leadInTurns);
    const figure = `${counted(nodes, "node")}, ${atOnce} at once, ${work === "load" ? "locks" : work}/s`;
    all.set(figure, await rates(work, atOnce, TURNS));
  };
  await measure("extensions", EXTENSIONS_AT_ONCE, TURNS / 2);
  for (const worker of workers) await fillServers(worker, scale);
  for (const atOnce of AT_ONCE) await measure("load", atOnce, LEAD_IN_MS / (2 * TURN_MS));
  return all;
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

/** `scale` is below 1 in a quick run. */
async function fillServers(holdfast: Contestant, scale: number): Promise<void> {
  for (let keys = 0; keys < scale * OVER_BUDGET_KEYS;) {
    const { done } = await holdfast.call("load", WARM_UP_AT_ONCE, scale * WARM_UP_MS);
    if (done === 0) throw new Error("holdfast got no lock on its new servers");
    keys += done;
  }
}
