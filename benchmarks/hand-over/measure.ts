/** Measures hand-overs and contention for one library, on fresh servers. */
import type { LibraryName } from "../../lab/chaos/compare/libraries.ts";
import { monotonicMs } from "../../lab/chaos/machine/monotonic.ts";
import { sleep } from "../../lab/chaos/machine/wait-for.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { requestsTo } from "../counters.ts";
import { sum } from "../output.ts";
import { startWorkers, type Worker } from "../workers.ts";
import type { methods } from "./worker.ts";

export type Contention = Awaited<ReturnType<typeof contention>>;

export interface Crowd {
  readonly processes: number;
  /** Library instances per process. */
  readonly instances: number;
  /** How long each turn holds the lock. */
  readonly sectionMs: number;
}

/** The hold time varies, and always exceeds the waiter's first attempt. */
const HELD_MS_MIN = 25;
const HELD_MS_MAX = 75;
const WARM_MS = 1_500;
const WAITING_MS = 2_000;

/** Two processes pass a lock back and forth. `requests` is per hand-over, `waitingRequests` per second; both cover all nodes. */
export async function handOvers(library: LibraryName, nodes: number, times: number) {
  await using cluster = await startCluster(nodes);
  await prepare(library, cluster.urls);
  await using workers = startWorkers<typeof methods>("hand-over", [library, library], cluster.urls);
  await warmUp(workers);
  let [holding, waiting] = [workers[0]!, workers[1]!];
  await holding.call("take", "passed");
  const latenciesMs: number[] = [];
  const before = await requestsTo(cluster);
  for (let i = 0; i < times; i++) {
    const taken = waiting.call("take", "passed");
    await sleep(HELD_MS_MIN + ((HELD_MS_MAX - HELD_MS_MIN) * i) / times);
    const givenAt = await holding.call("give");
    latenciesMs.push((await taken) - givenAt);
    [holding, waiting] = [waiting, holding];
  }
  const requests = ((await requestsTo(cluster)) - before) / times;

  const taken = waiting.call("take", "passed");
  await sleep(HELD_MS_MAX);
  const beforeWaiting = await requestsTo(cluster);
  await sleep(WAITING_MS);
  const waitingRequests = (1_000 * ((await requestsTo(cluster)) - beforeWaiting)) / WAITING_MS;
  await holding.call("give");
  await taken;
  await waiting.call("give");
  return { latenciesMs, requests, waitingRequests };
}

/** `slowestShare` is the slowest process's turns divided by the mean; `firstMs` is the time to the first lock. */
export async function contention(
  library: LibraryName,
  nodes: number,
  { processes, instances, sectionMs }: Crowd,
  ms: number,
) {
  await using cluster = await startCluster(nodes);
  await prepare(library, cluster.urls);
  const names = Array<string>(processes).fill(library);
  await using workers = startWorkers<typeof methods>("hand-over", names, cluster.urls, instances);
  await warmUp(workers);
  const before = await requestsTo(cluster);
  const began = monotonicMs();
  const byProcess = await Promise.all(
    workers.map((worker) => worker.call("contend", "contended", ms, sectionMs)),
  );
  const requests = (await requestsTo(cluster)) - before;
  const all = byProcess.flat();
  const shares = byProcess.map((some) => sum(some.map(({ turns }) => turns)));
  const turns = sum(shares);
  return {
    contenders: all.length,
    turnsPerSecond: (1_000 * turns) / ms,
    slowestShare: (Math.min(...shares) * processes) / turns,
    longestWaitMs: Math.max(...all.map(({ longestWaitMs }) => longestWaitMs)),
    firstMs: Math.min(...all.map(({ firstAt }) => firstAt ?? Infinity)) - began,
    failures: sum(all.map(({ failures }) => failures)),
    requestsPerTurn: requests / turns,
  };
}

/** In a process of its own: a contender that connected first would find the new servers in quarantine, and warn. */
async function prepare(library: LibraryName, urls: readonly string[]): Promise<void> {
  await using workers = startWorkers<typeof methods>("hand-over", [library], urls);
  await workers[0]?.call("prepare");
}

/** Opens connections, loads scripts and lets the JIT compile. */
async function warmUp(workers: readonly Worker<typeof methods>[]): Promise<void> {
  for (const worker of workers) await worker.call("contend", "warm", 1, 0);
  await Promise.all(workers.map((worker) => worker.call("contend", "warm", WARM_MS, 0)));
}
