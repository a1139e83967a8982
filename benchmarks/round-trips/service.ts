/** What a service feels: a new process takes its first lock, and then one every 20 ms. At that rate, its code stays cold. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";

import { createLocker } from "../../src/index.ts";
import { proxied } from "../../lab/chaos/network/proxy.ts";
import { setRoundTrip } from "../../lab/chaos/network/round-trip.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { entryOf, thisBuild } from "../builds.ts";
import { ROOT } from "../chaos/places.ts";
import { median } from "../output.ts";

export interface Place {
  /** By server. Undefined for loopback without a proxy. */
  readonly tripsMs: readonly (number | undefined)[];
  /** For holdfast, as docs/regions.md advises. */
  readonly options?: object;
}

export interface ServiceCost {
  readonly name: string;
  readonly place: Place;
  /** From the start of the process. */
  readonly firstLockMs: number;
  readonly usingMs: number;
}

export const DATA_CENTERS: readonly Place[] = [3, 5].flatMap((nodes) =>
  [undefined, 1].map((ms) => ({ tripsMs: Array<number | undefined>(nodes).fill(ms) })),
);

export const REGIONS: readonly Place[] = [
  { tripsMs: [1, 2, 2] },
  { tripsMs: [1, 2, 70] },
  { tripsMs: [1, 70, 140] },
  { tripsMs: [1, 220, 240], options: { clockWindowMs: 250, nodeTimeoutMs: 500 } },
];

const PERIOD_MS = 20;
const LOAD_MS = 4_000;

const CLIENTS = `import { Redis } from "ioredis5"; const clients = urls.map((url) => new Redis(url));`;

/** Each defines `using(key, work)`, with a lock that the library extends. */
function programsFor({ options }: Place): Record<string, string> {
  return {
    holdfast: `import { createLocker } from ${JSON.stringify(entryOf(thisBuild()))};
const locker = createLocker({ mode: "quorum", nodes: urls, ...${JSON.stringify(options ?? {})} });
const using = (key, work) => locker.using(key, work);`,
    "redlock 5": `${CLIENTS} import Redlock from "redlock";
const redlock = new Redlock(clients);
const using = (key, work) => redlock.using([key], 10_000, work);`,
    "redis-semaphore": `${CLIENTS} import { RedlockMutex } from "redis-semaphore";
async function using(key, work) {
  const mutex = new RedlockMutex(clients, key);
  await mutex.acquire();
  await work();
  await mutex.release();
}`,
  };
}

const LOAD = `
let firstLockMs;
await using("first:" + process.pid, async () => (firstLockMs = performance.now()));
const times = [];
for (const end = performance.now() + loadMs; performance.now() < end; ) {
  const began = performance.now();
  await using(process.pid + ":" + times.length, async () => {});
  times.push(performance.now() - began);
  await new Promise((resolve) => setTimeout(resolve, began + ${PERIOD_MS} - performance.now()));
}
process.stdout.write(JSON.stringify({ firstLockMs, times }), () => process.exit());`;

/** Medians of processes that run in turn. Most end after their first lock, whose time varies more. */
export async function serviceCosts(
  place: Place,
  rounds: number,
  startsPerRound: number,
): Promise<ServiceCost[]> {
  await using cluster = await startCluster(place.tripsMs.length);
  await using operator = createLocker({ mode: "quorum", nodes: cluster.urls, ...place.options });
  await operator.init();
  await operator.close();
  const proxies = await proxied(cluster);
  try {
    for (const [index, proxy] of proxies.entries()) await setRoundTrip(proxy, place.tripsMs[index] ?? 0);
    const urls = place.tripsMs.map(
      (ms, index) => (ms === undefined ? cluster.urls[index] : proxies[index]?.url) ?? "",
    );
    const all = Object.entries(programsFor(place)).map(([name, source]) => ({
      name,
      source,
      runs: Array<Run>(),
    }));
    // This loads the scripts into the servers.
    for (const { source } of all) await run(source, urls, 0);
    for (let start = 0; start < rounds * startsPerRound; start++)
      for (const { source, runs } of all)
        runs.push(await run(source, urls, start % startsPerRound === 0 ? LOAD_MS : 0));
    return all.map(({ name, runs }) => ({
      name,
      place,
      firstLockMs: median(runs.map(({ firstLockMs }) => firstLockMs)),
      usingMs: median(runs.flatMap(({ times }) => times)),
    }));
  } finally {
    await Promise.all(proxies.map((proxy) => proxy.close()));
  }
}

interface Run {
  readonly firstLockMs: number;
  readonly times: readonly number[];
}

async function run(source: string, urls: readonly string[], loadMs: number): Promise<Run> {
  const program = `const urls = process.argv.slice(1), loadMs = ${loadMs};\n${source}${LOAD}`;
  const args = ["--input-type=module", "--eval", program, ...urls];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: ROOT });
  return JSON.parse(stdout) as Run;
}
