/** How a pair of acquire and release is timed, alone and under load, in rounds that all contestants take in turn. */
import { fileURLToPath } from "node:url";

import { type ClientProcess, spawnClient } from "../../src/lab/chaos/machine/processes.ts";
import type { Cluster } from "../../src/lab/chaos/servers/cluster.ts";
import { quantile } from "../columns.ts";
import type { Name } from "./contestants.ts";
import type { Worked } from "./work.ts";

type Figures = Readonly<Record<string, number>>;

export interface Load {
  readonly pairsPerSecond: number;
  /** In the best moment. */
  readonly bestPerSecond: number;
  /** µs of a pair, of the client's process and of all servers together. */
  readonly clientCpuUs: number;
  readonly serverCpuUs: number;
}

/** In a process of its own, which waits while others are measured. */
export interface Contestant {
  readonly name: Name;
  readonly process: ClientProcess;
}

/** What is compared is compiled code: the first second of each costs twice as much. */
const WARM_UP_MS = 1_500;
const WARM_UP_AT_ONCE = 50;

/** Starts them, measures, and ends them. */
export async function withContestants<T>(
  names: readonly Name[],
  urls: readonly string[],
  measure: (contestants: readonly Contestant[]) => Promise<T>,
  warmUpMs = WARM_UP_MS,
): Promise<T> {
  const script = fileURLToPath(new URL("./worker.js", import.meta.url));
  const contestants = names.map((name) => ({
    name,
    process: spawnClient(script, [name, JSON.stringify(urls)]),
  }));
  try {
    for (const { process } of contestants) {
      await process.call("prepare");
      await process.call("load", WARM_UP_AT_ONCE, warmUpMs);
    }
    return await measure(contestants);
  } finally {
    await Promise.all(contestants.map(({ process }) => process.kill()));
  }
}

/** One pair after the other, all contestants in turn; the first round is for warming up. */
export async function latencies(
  contestants: readonly Contestant[],
  rounds: number,
  pairs: number,
): Promise<Map<Name, Figures>> {
  const times = new Map(contestants.map(({ name }) => [name, [] as number[]]));
  for (let round = 0; round <= rounds; round++)
    for (const { name, process } of contestants) {
      const found = (await process.call("times", `latency:${round}`, pairs)) as number[];
      if (round > 0) times.get(name)?.push(...found);
    }
  return new Map([...times].map(([name, all]) => [name, latencyOf(all)]));
}

/** The first pairs of new processes: code that is not compiled yet, and the first connection. */
export async function firstLatencies(
  names: readonly Name[],
  urls: readonly string[],
  rounds: number,
  pairs: number,
): Promise<Map<Name, Figures>> {
  const times = new Map(names.map((name) => [name, [] as number[]]));
  const measure = async (contestants: readonly Contestant[]): Promise<void> => {
    for (const { name, process } of contestants)
      times.get(name)?.push(...((await process.call("times", "first", pairs)) as number[]));
  };
  for (let round = 0; round < rounds; round++) await withContestants(names, urls, measure, 0);
  return new Map([...times].map(([name, all]) => [name, latencyOf(all)]));
}

export function latencyOf(times: readonly number[]): Figures {
  return { "p50 µs": 1_000 * quantile(times, 0.5), "p99 µs": 1_000 * quantile(times, 0.99) };
}

/** Throughput with `atOnce` locks on separate keys: the medians of all rounds but the first. */
export async function loads(
  contestants: readonly Contestant[],
  cluster: Cluster,
  atOnce: number,
  rounds: number,
  ms: number,
): Promise<Map<Name, Figures>> {
  const found = new Map(contestants.map(({ name }) => [name, [] as Load[]]));
  for (let round = 0; round <= rounds; round++)
    for (const { name, process } of contestants) {
      const load = await loadWith(cluster, () => loaded(process, atOnce, round === 0 ? ms / 2 : ms));
      if (round > 0) found.get(name)?.push(load);
    }
  return new Map([...found].map(([name, all]) => [name, figuresOf(medianOf(all))]));
}

export function loaded(process: ClientProcess, atOnce: number, ms: number): Promise<Worked> {
  return process.call("load", atOnce, ms) as Promise<Worked>;
}

/** What the work comes to, with what it costs the servers. */
export async function loadWith(cluster: Cluster, work: () => Promise<Worked>): Promise<Load> {
  const before = await serverCpuUs(cluster);
  const { pairs, tookMs, cpuUs, bestPerSecond } = await work();
  return {
    pairsPerSecond: (1_000 * pairs) / tookMs,
    bestPerSecond,
    clientCpuUs: cpuUs / pairs,
    serverCpuUs: ((await serverCpuUs(cluster)) - before) / pairs,
  };
}

export function figuresOf({ pairsPerSecond, clientCpuUs, serverCpuUs }: Load): Figures {
  return { "pairs/s": pairsPerSecond, "client CPU µs": clientCpuUs, "server CPU µs": serverCpuUs };
}

function medianOf(all: readonly Load[]): Load {
  const middle = (pick: (load: Load) => number): number => quantile(all.map(pick), 0.5);
  return {
    pairsPerSecond: middle((load) => load.pairsPerSecond),
    bestPerSecond: middle((load) => load.bestPerSecond),
    clientCpuUs: middle((load) => load.clientCpuUs),
    serverCpuUs: middle((load) => load.serverCpuUs),
  };
}

/** CPU time of all servers so far, by their own count. */
export async function serverCpuUs({ nodes }: Cluster): Promise<number> {
  const infos = await Promise.all(nodes.map((node) => node.cli("INFO", "cpu")));
  return infos.reduce<number>((sum, info) => {
    const [user, system] = ["user", "sys"].map((kind) =>
      Number(new RegExp(`used_cpu_${kind}:([\\d.]+)`).exec(String(info))?.[1]),
    );
    return sum + 1e6 * ((user ?? Number.NaN) + (system ?? Number.NaN));
  }, 0);
}
