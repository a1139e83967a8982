/** Times acquire-release pairs, serially and under load, in interleaved rounds. */
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { serverCpuUs } from "../counters.ts";
import { quantile } from "../output.ts";
import { startWorkers, type Worker } from "../workers.ts";
import type { Name } from "./contestants.ts";
import type { load } from "./work.ts";
import type { methods } from "./worker.ts";

export type Figures = Readonly<Record<string, number>>;
export type Report = (name: Name, at: string | number, figures: Figures) => void;
export type Contestants = ReadonlyMap<Name, Worker<typeof methods>>;

/** The first second costs twice as much, until the JIT has compiled the code. */
const WARM_UP_MS = 1_500;
const WARM_UP_AT_ONCE = 50;
const FIRST_PAIRS = 2_000;

export async function withContestants<T>(
  names: readonly Name[],
  urls: readonly string[],
  measure: (contestants: Contestants) => Promise<T>,
  warmUpMs = WARM_UP_MS,
): Promise<T> {
  await using workers = startWorkers<typeof methods>("speed", names, urls);
  for (const worker of workers) {
    await worker.call("prepare");
    await worker.call("load", WARM_UP_AT_ONCE, warmUpMs);
  }
  return await measure(new Map(names.map((name, index) => [name, workers[index]!])));
}

/** Each contestant's results, without round 0, which warms up. */
export async function interleaved<T>(
  contestants: Contestants,
  rounds: number,
  measure: (worker: Worker<typeof methods>, round: number) => Promise<T>,
): Promise<Map<Name, T[]>> {
  const results = new Map<Name, T[]>();
  for (let round = 0; round <= rounds; round++)
    for (const [name, worker] of contestants) {
      const result = await measure(worker, round);
      if (round > 0) results.set(name, [...(results.get(name) ?? []), result]);
    }
  return results;
}

/** Cold start: every round uses new processes, without a warm-up. */
export async function firstLatencies(names: Name[], urls: string[], rounds: number, report: Report) {
  const times = new Map(names.map((name) => [name, [] as number[]]));
  const measure = async (contestants: Contestants): Promise<void> => {
    for (const [name, worker] of contestants)
      times.get(name)?.push(...(await worker.call("times", "first", FIRST_PAIRS)));
  };
  for (let round = 0; round < rounds; round++) await withContestants(names, urls, measure, 0);
  for (const [name, all] of times) report(name, 1, latencyOf(all));
}

export function latencyOf(times: readonly number[]): Figures {
  return { "p50 µs": 1_000 * quantile(times, 0.5), "p99 µs": 1_000 * quantile(times, 0.99) };
}

/** CPU times are per pair; the servers' are summed. */
export async function loadWith(cluster: Cluster, work: () => ReturnType<typeof load>) {
  const before = await serverCpuUs(cluster);
  const { pairs, tookMs, cpuUs, bestPerSecond } = await work();
  const figures = {
    "pairs/s": (1_000 * pairs) / tookMs,
    "client CPU µs": cpuUs / pairs,
    "server CPU µs": ((await serverCpuUs(cluster)) - before) / pairs,
  };
  return { figures, bestPerSecond };
}

/** Reduces each figure over the rounds. */
export function combined(rounds: Figures[], reduce: (values: number[], figure: string) => number): Figures {
  const valuesOf = (figure: string): number[] => rounds.map((figures) => figures[figure] ?? NaN);
  return Object.fromEntries(Object.keys(rounds[0] ?? {}).map((name) => [name, reduce(valuesOf(name), name)]));
}
