/** Starts the contestants' processes, and counts what a load costs. */
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { serverCpuUs } from "../counters.ts";
import { startWorkers, type Worker } from "../workers.ts";
import type { Name } from "./contestants.ts";
import type { Counted } from "./work.ts";
import type { methods } from "./worker.ts";

export type Contestant = Worker<typeof methods>;

export const startContestants = (names: readonly Name[], { urls }: Cluster) =>
  startWorkers<typeof methods>("speed", names, urls);

/** The first second costs twice as much, until V8 has compiled the code. */
export const WARM_UP_MS = 1_000;
export const WARM_UP_AT_ONCE = 50;

export interface Costs extends Counted {
  /** Of all servers together. */
  readonly serverCpuUs: number;
}

export async function costsOf(cluster: Cluster, work: () => Promise<Counted>): Promise<Costs> {
  const before = await serverCpuUs(cluster);
  return { ...(await work()), serverCpuUs: (await serverCpuUs(cluster)) - before };
}
