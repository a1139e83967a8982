/**
 * The main load: `using` on always-new keys, sustained. A rate is all locks of a run divided by its whole time.
 *
 * holdfast runs alone and without a pause, so that it pays for its own upkeep. The fastest of the others run before and after it.
 */
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { sum } from "../output.ts";
import { type Name, oursFor, PEERS, PIPELINED, startServers } from "./contestants.ts";
import {
  type Contestant,
  type Costs,
  costsOf,
  startContestants,
  WARM_UP_AT_ONCE,
  WARM_UP_MS,
} from "./measure.ts";
import { perSecond } from "./work.ts";

/** By number of servers, the locks in flight. */
const LOADS = new Map([
  [1, [1, 10, 50, 200]],
  [3, [1, 10]],
  [5, [200]],
]);
const [HEAT_MS, FINAL_MS, OURS_MS] = [400, 2_000, 7_000];
/** A short heat can swap two libraries of nearly equal speed. */
const FINALISTS = 2;

export interface Run extends Costs {
  readonly name: Name;
}

export interface Throughput {
  readonly nodes: number;
  readonly atOnce: number;
  readonly ours: Run;
  /** A short run of every other library, with and without pipelining. */
  readonly heats: readonly Run[];
  /** The winners of the heats, before and after holdfast's run. */
  readonly finals: readonly Run[];
}

export async function* throughputs(scale: number): AsyncGenerator<Throughput> {
  const names = [...PEERS, ...PIPELINED];
  for (const [nodes, loads] of LOADS) {
    await using cluster = await startServers(nodes);
    await using workers = startContestants(names, cluster);
    for (const worker of workers) await worker.call("load", WARM_UP_AT_ONCE, scale * WARM_UP_MS);
    for (const atOnce of loads) {
      const inTurn = async (some: readonly Name[], ms: number): Promise<Run[]> => {
        const runs: Run[] = [];
        for (const name of some)
          runs.push(await run(name, workers[names.indexOf(name)]!, cluster, atOnce, scale * ms));
        return runs;
      };
      const heats = await inTurn(names, HEAT_MS);
      const finalists = fastestFirst(heats)
        .slice(0, FINALISTS)
        .map(({ name }) => name);
      const before = await inTurn(finalists, FINAL_MS);
      const ours = await sustained(nodes, atOnce, scale);
      yield { nodes, atOnce, ours, heats, finals: [...before, ...(await inTurn(finalists, FINAL_MS))] };
    }
  }
}

async function run(
  name: Name,
  worker: Contestant,
  cluster: Cluster,
  atOnce: number,
  ms: number,
): Promise<Run> {
  return { name, ...(await costsOf(cluster, () => worker.call("load", atOnce, ms))) };
}

/** On servers of its own, so that no load pays for the one before. */
async function sustained(nodes: number, atOnce: number, scale: number): Promise<Run> {
  await using cluster = await startServers(nodes);
  await using workers = startContestants([oursFor(nodes)], cluster);
  const worker = workers[0]!;
  await worker.call("load", WARM_UP_AT_ONCE, scale * WARM_UP_MS);
  await worker.call("load", atOnce, scale * WARM_UP_MS);
  return await run("holdfast", worker, cluster, atOnce, scale * OURS_MS);
}

export const fastestFirst = (runs: readonly Run[]): Run[] =>
  runs.toSorted((a, b) => perSecond(b) - perSecond(a));

/** The fastest finalist, with its two runs added up. `drift` is its faster run's rate divided by its slower one's. */
export function bestPeerOf({ finals }: Throughput): Run & { readonly drift: number } {
  const runsOf = (name: Name) => finals.filter((each) => each.name === name);
  const totals = finals.map(({ name }): Run => {
    const total = (field: keyof Costs) => sum(runsOf(name).map((each) => each[field]));
    const [done, failed, tookMs] = [total("done"), total("failed"), total("tookMs")];
    return { name, done, failed, tookMs, cpuUs: total("cpuUs"), serverCpuUs: total("serverCpuUs") };
  });
  const best = fastestFirst(totals)[0]!;
  const rates = runsOf(best.name).map(perSecond);
  return { ...best, drift: Math.max(...rates) / Math.min(...rates) };
}
