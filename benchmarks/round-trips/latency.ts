/** Counts the round trips of the first lock, and times it and `using`, through proxies that put the servers at a distance. */
import { createLocker } from "../../src/index.ts";
import type { LibraryName } from "../../lab/chaos/compare/libraries.ts";
import { proxied } from "../../lab/chaos/network/proxy.ts";
import { setRoundTrip } from "../../lab/chaos/network/round-trip.ts";
import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { isOurs, librariesFor } from "../speed/contestants.ts";
import { leftOut } from "../speed/overview.ts";
import { startWorkers } from "../workers.ts";
import { startCountingProxy } from "./counting-proxy.ts";
import type { methods } from "./worker.ts";

export type Step = "first lock" | "first lock, no handshake" | "using" | "using, release unawaited";

export interface Timing {
  readonly step: Step;
  readonly nodes: number;
  readonly roundTripMs: number;
  readonly name: LibraryName;
  readonly ms: number;
}

export interface Count extends Pick<Timing, "step" | "nodes" | "name"> {
  readonly roundTrips: number;
}

export interface Latencies {
  readonly counts: readonly Count[];
  readonly timings: readonly Timing[];
}

export const NODES = [1, 3] as const;
/** 50 ms is another region, and 1 ms a typical data center. */
export const DISTANCES = [
  { roundTripMs: 50, calls: 3 },
  { roundTripMs: 1, calls: 100 },
] as const;

type Distance = (typeof DISTANCES)[number];

/** Has one timing for each round, in which all libraries take turns. */
export async function latencies(rounds: number): Promise<Latencies> {
  const counts: Count[] = [];
  const timings: Timing[] = [];
  for (const nodes of NODES) {
    await using cluster = await startCluster(nodes);
    await warmUp(cluster).catch(leftOut);
    for (const name of librariesFor(nodes))
      for (const step of firstLockSteps(name))
        await countRoundTrips(name, step, cluster).then((count) => counts.push(count), leftOut);
    for (const distance of DISTANCES) timings.push(...(await timingsAt(distance, cluster, rounds)));
  }
  return { counts, timings };
}

function firstLockSteps(name: LibraryName): Step[] {
  return isOurs(name) ? ["first lock"] : ["first lock", "first lock, no handshake"];
}

async function countRoundTrips(name: LibraryName, step: Step, { nodes }: Cluster): Promise<Count> {
  const proxies = await Promise.all(nodes.map((node) => startCountingProxy(node)));
  try {
    const urls = proxies.map(({ url }) => url);
    await using workers = startWorkers<typeof methods>("round-trips", [name], urls);
    await workers[0]!.call("holdFirstLock", step === "first lock, no handshake");
    const roundTrips = Math.max(...proxies.map((proxy) => proxy.roundTrips()));
    return { step, nodes: nodes.length, name, roundTrips };
  } finally {
    for (const proxy of proxies) proxy.close();
  }
}

/** As in production, the servers have been initialized and have every library's scripts. */
async function warmUp({ urls }: Cluster): Promise<void> {
  await using operator = createLocker({ mode: urls.length === 1 ? "single" : "quorum", nodes: urls });
  await operator.init();
  await using workers = startWorkers<typeof methods>("round-trips", librariesFor(urls.length), urls);
  for (const worker of workers) await worker.call("firstLock", false);
}

async function timingsAt(
  { roundTripMs, calls }: Distance,
  cluster: Cluster,
  rounds: number,
): Promise<Timing[]> {
  const nodes = cluster.urls.length;
  const proxies = await proxied(cluster);
  const urls = proxies.map(({ url }) => url);
  const all: Timing[] = [];
  try {
    for (const proxy of proxies) await setRoundTrip(proxy, roundTripMs);
    for (let round = 0; round < rounds; round++)
      for (const name of librariesFor(nodes)) {
        const report = (step: Step, ms: number) => all.push({ step, nodes, roundTripMs, name, ms });
        await measure(name, urls, calls, report).catch(leftOut);
      }
  } finally {
    await Promise.all(proxies.map((proxy) => proxy.close()));
  }
  return all;
}

/** Each first lock needs a new process. */
async function measure(
  name: LibraryName,
  urls: readonly string[],
  calls: number,
  report: (step: Step, ms: number) => void,
): Promise<void> {
  {
    await using workers = startWorkers<typeof methods>("round-trips", [name], urls);
    const worker = workers[0]!;
    report("first lock", await worker.call("firstLock", false));
    report("using", await worker.call("using", true, calls));
    report("using, release unawaited", await worker.call("using", false, calls));
  }
  if (isOurs(name)) return;
  await using workers = startWorkers<typeof methods>("round-trips", [name], urls);
  report("first lock, no handshake", await workers[0]!.call("firstLock", true));
}
