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

/** More records than a server has room for (spec/keys.md). */
const OVER_BUDGET_KEYS = 30_000;
/** Even then a record stays for 11 s. Only a load that has lasted longer pays for forgetting one with each new key. */
export const LEAD_IN_MS = 13_000;

/** `scale` is below 1 in a quick run. */
export async function fillServers(holdfast: Contestant, scale: number): Promise<void> {
  for (let keys = 0; keys < scale * OVER_BUDGET_KEYS;) {
    const { done } = await holdfast.call("load", WARM_UP_AT_ONCE, scale * WARM_UP_MS);
    if (done === 0) throw new Error("holdfast got no lock on its new servers");
    keys += done;
  }
}

export interface Costs extends Counted {
  /** Of all servers together. */
  readonly serverCpuUs: number;
}

export async function costsOf(cluster: Cluster, work: () => Promise<Counted>): Promise<Costs> {
  const before = await serverCpuUs(cluster);
  return { ...(await work()), serverCpuUs: (await serverCpuUs(cluster)) - before };
}
