/** Times the first lock and `using` through proxies that put the servers at a distance. */
import { createLocker } from "../../src/index.ts";
import type { LibraryName } from "../../src/lab/chaos/compare/libraries.ts";
import { proxied } from "../../src/lab/chaos/network/proxy.ts";
import { setRoundTrip } from "../../src/lab/chaos/network/round-trip.ts";
import { type Cluster, startCluster } from "../../src/lab/chaos/servers/cluster.ts";
import { isOurs, librariesFor } from "../speed/contestants.ts";
import { leftOut } from "../speed/overview.ts";
import { startWorkers } from "../workers.ts";
import type { methods } from "./worker.ts";

export type Step = "first lock" | "first lock, no handshake" | "using" | "using, release unawaited";

export interface Timing {
  readonly step: Step;
  readonly nodes: number;
  readonly roundTripMs: number;
  readonly name: LibraryName;
  readonly ms: number;
}

export const NODES = [1, 3] as const;
/** At 50 ms, CPU time hardly matters, so the time counts round trips. 1 ms is a typical data center. */
export const DISTANCES = [
  { roundTripMs: 50, calls: 3 },
  { roundTripMs: 1, calls: 100 },
] as const;

type Distance = (typeof DISTANCES)[number];

/** One timing for each round, in which all libraries take turns. */
export async function timings(rounds: number): Promise<Timing[]> {
  const all: Timing[] = [];
  for (const nodes of NODES) {
    await using cluster = await startCluster(nodes);
    await warmUp(cluster).catch(leftOut);
    for (const distance of DISTANCES) all.push(...(await timingsAt(distance, cluster, rounds)));
  }
  return all;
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
