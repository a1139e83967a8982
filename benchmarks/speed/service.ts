/** What a service feels, whose code stays cold at 50 locks a second, and what a cron job pays for its one lock. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";

import { builtScript } from "../../lab/chaos/machine/processes.ts";
import { proxied } from "../../lab/chaos/network/proxy.ts";
import { setRoundTrip } from "../../lab/chaos/network/round-trip.ts";
import { entryOf } from "../builds.ts";
import { median } from "../output.ts";
import { SHOWN, startServers } from "./contestants.ts";
import type { Peer } from "./using.ts";

export interface Place {
  /** By server. 0 is loopback without a proxy. */
  readonly tripsMs: readonly number[];
  /** For holdfast, as docs/operations.md#zones-and-regions advises. */
  readonly options?: object;
}

export const DATA_CENTERS: readonly Place[] = [
  { tripsMs: [0] },
  { tripsMs: [0, 0, 0] },
  { tripsMs: [1, 1, 1] },
];

export const REGIONS: readonly Place[] = [
  { tripsMs: [1, 2, 2] },
  { tripsMs: [1, 2, 70] },
  { tripsMs: [1, 70, 140] },
  { tripsMs: [1, 220, 240], options: { clockWindowMs: 250, nodeTimeoutMs: 500 } },
];

/** Another library, or the entry of a build of holdfast. */
export type Program = { readonly peer: Peer } | { readonly entry: string };

export interface Timed {
  /** From the start of the process. */
  readonly firstLockMs: number;
  readonly times: readonly number[];
  readonly cpuMs: number;
}

export type ProcessRun = Timed & { readonly wholeMs: number };

/** Medians. All but `usingMs` are of processes that exit after their first lock. */
type Medians = Readonly<Record<"usingMs" | "firstLockMs" | "wholeMs" | "cpuMs", number>>;

export interface ServiceCosts {
  readonly place: Place;
  /** In the order of `SHOWN`. */
  readonly libraries: readonly Medians[];
}

const LOAD_MS = 3_000;

/** Each round has one process with the load, and `jobs` that take one lock. */
export async function serviceCosts(
  place: Place,
  build: string,
  rounds: number,
  jobs: number,
): Promise<ServiceCosts> {
  const programs = SHOWN.map((name) => (name === "holdfast" ? { entry: entryOf(build) } : { peer: name }));
  const loadsMs = Array.from({ length: rounds }, () => [LOAD_MS, ...Array<number>(jobs).fill(0)]).flat();
  const libraries = (await processRuns(programs, place, loadsMs)).map((runs): Medians => {
    const short = runs.filter(({ times }) => times.length === 0);
    const of = (field: Exclude<keyof Medians, "usingMs">) => median(short.map((run) => run[field]));
    const usingMs = median(runs.flatMap(({ times }) => times));
    return { usingMs, firstLockMs: of("firstLockMs"), wholeMs: of("wholeMs"), cpuMs: of("cpuMs") };
  });
  return { place, libraries };
}

/** By program, one process for each of `loadsMs`. The programs run in turn. */
export async function processRuns(
  programs: readonly Program[],
  { tripsMs, options }: Place,
  loadsMs: readonly number[],
): Promise<ProcessRun[][]> {
  await using cluster = await startServers(tripsMs.length, options);
  const proxies = await proxied(cluster);
  try {
    for (const [index, proxy] of proxies.entries()) await setRoundTrip(proxy, tripsMs[index] ?? 0);
    const urls = cluster.urls.map((url, index) => (tripsMs[index] ? proxies[index]?.url : url));
    const all = programs.map((program) => ({ program, runs: Array<ProcessRun>() }));
    // The first process loads the scripts into the servers, and is not counted.
    for (const loadMs of [0, ...loadsMs])
      for (const { program, runs } of all) runs.push(await run({ program, urls, options, loadMs }));
    return all.map(({ runs }) => runs.slice(1));
  } finally {
    await Promise.all(proxies.map((proxy) => proxy.close()));
  }
}

async function run(terms: object): Promise<ProcessRun> {
  const args = [builtScript("./service-process.ts", import.meta.url), JSON.stringify(terms)];
  const began = performance.now();
  const { stdout } = await promisify(execFile)(process.execPath, args);
  return { wholeMs: performance.now() - began, ...(JSON.parse(stdout) as Timed) };
}
