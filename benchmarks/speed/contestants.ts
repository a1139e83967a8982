/** The libraries that are timed, and their servers. */
import { LIBRARIES, type LibraryName } from "../../lab/chaos/compare/libraries.ts";
import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { holdfastInWorker } from "../builds.ts";
import { holdfastOf, loadPeer, type Open, type Peer } from "./using.ts";

/** "Pipelined" gives a library's clients ioredis's `enableAutoPipelining`. */
export type Name = LibraryName | `${Peer}, pipelined`;

export const PEERS = LIBRARIES.filter((name): name is Peer => !isOurs(name));
export const PIPELINED: readonly Name[] = PEERS.map((name) => `${name}, pipelined` as const);
/** The columns of the tables that time single locks. */
export const SHOWN = ["holdfast", "redlock 5", "redis-semaphore"] as const;

export const oursFor = (nodes: number): LibraryName => (nodes === 1 ? "holdfast single" : "holdfast");
export const librariesFor = (nodes: number): LibraryName[] => [oursFor(nodes), ...PEERS];

export function isOurs(name: Name): boolean {
  return name.startsWith("holdfast");
}

export async function loadContestant(name: Name): Promise<Open> {
  if (isOurs(name)) return holdfastOf(await holdfastInWorker());
  const open = await loadPeer(name.replace(", pipelined", "") as Peer);
  return (urls, options) => open(urls, { enableAutoPipelining: PIPELINED.includes(name), ...options });
}

/** New servers after `holdfast init`, so that no measurement waits for a quarantine. */
export async function startServers(count: number, options?: object): Promise<Cluster> {
  const cluster = await startCluster(count);
  try {
    await using operator = holdfastOf(await holdfastInWorker())(cluster.urls, options).locker;
    await operator.init();
    return cluster;
  } catch (error) {
    await cluster[Symbol.asyncDispose]();
    throw error;
  }
}
