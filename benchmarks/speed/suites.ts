/** The suites of `npm run bench`. Each starts its own servers. */
import { createLocker } from "../../src/index.ts";
import type { LibraryName } from "../../lab/chaos/compare/libraries.ts";
import { proxied } from "../../lab/chaos/network/proxy.ts";
import { setRoundTrip } from "../../lab/chaos/network/round-trip.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { Simulation } from "../../lab/sim/index.ts";
import { cpuPercent } from "../counters.ts";
import { contention } from "../hand-over/measure.ts";
import { quantile, sum } from "../output.ts";
import { FLOORS, librariesFor, type Name, namesFor, oursFor, PIPELINED } from "./contestants.ts";
import {
  combined,
  type Contestants,
  type Figures,
  firstLatencies,
  interleaved,
  latencyOf,
  loadWith,
  type Report,
  withContestants,
} from "./measure.ts";
import { pairTimes } from "./work.ts";

export interface Row {
  readonly suite: string;
  readonly nodes: number;
  readonly name: Name;
  /** The setting, e.g. `200` locks in flight. */
  readonly at: string;
  readonly figures: Figures;
}

export interface Scale {
  readonly concurrencies: readonly number[];
  readonly rounds: number;
  readonly pairs: number;
  readonly loadMs: number;
  readonly leases: number;
  readonly shardCounts: readonly number[];
}

type Run = Scale & { readonly nodes: number; readonly report: Report };

/** A suite with its own `nodes` ignores `--nodes`. */
export const SUITES: Record<string, { title: string; nodes?: number; run: (run: Run) => Promise<void> }> = {
  latency: { title: "sequential acquire-release pairs, uncontended", run: latency },
  first: { title: "the first 2,000 sequential pairs of a new process", run: first },
  delayed: { title: "latency with a round trip of 1 ms to every node", run: delayed },
  throughput: { title: "many locks at once, each with a key of its own", run: throughput },
  contended: { title: "many calls in one process contend for one key", run: contended },
  processes: { title: "five processes contend for one key, with sections of 5 ms", run: processes },
  faults: { title: "latency with dead or hung nodes", nodes: 5, run: faults },
  "multi-key": { title: "several keys, all or nothing", nodes: 5, run: multiKey },
  held: { title: "leases that are held and extend themselves", nodes: 5, run: held },
  shards: {
    title: "keys spread over 1 to 16 quorums of three, simulated: servers are busy for 20 µs a request",
    nodes: 3,
    run: shards,
  },
};

async function latencies(contestants: Contestants, { rounds, pairs, report }: Run, at = "1"): Promise<void> {
  const found = await interleaved(contestants, rounds, (worker, round) =>
    worker.call("times", `latency:${round}`, pairs),
  );
  for (const [name, times] of found) report(name, at, latencyOf(times.flat()));
}

async function latency(run: Run): Promise<void> {
  await using cluster = await startCluster(run.nodes);
  await withContestants(namesFor(run.nodes), cluster.urls, (contestants) => latencies(contestants, run));
}

async function first({ nodes, rounds, report }: Run): Promise<void> {
  await using cluster = await startCluster(nodes);
  await firstLatencies(namesFor(nodes), cluster.urls, Math.ceil(rounds / 3), report);
}

async function delayed(run: Run): Promise<void> {
  await using cluster = await startCluster(run.nodes);
  const proxies = await proxied(cluster);
  try {
    for (const proxy of proxies) await setRoundTrip(proxy, 1);
    const urls = proxies.map(({ url }) => url);
    await withContestants([oursFor(run.nodes), ...FLOORS], urls, (all) => latencies(all, run));
  } finally {
    await Promise.all(proxies.map((proxy) => proxy.close()));
  }
}

async function throughput({ nodes, concurrencies, rounds, loadMs, report }: Run): Promise<void> {
  const middle = (values: number[]): number => quantile(values, 0.5);
  await using cluster = await startCluster(nodes);
  await withContestants([...namesFor(nodes), ...PIPELINED], cluster.urls, async (contestants) => {
    for (const atOnce of concurrencies) {
      const found = await interleaved(contestants, Math.ceil(rounds / 3), async (worker, round) => {
        const ms = round === 0 ? loadMs / 2 : loadMs;
        return (await loadWith(cluster, () => worker.call("load", atOnce, ms))).figures;
      });
      for (const [name, all] of found) report(name, atOnce, combined(all, middle));
    }
  });
}

/** Contended runs are longer, because some libraries wait hundreds of ms between attempts. */
const CONTENDED_LOADS = 5;

async function contended({ nodes, loadMs, report }: Run): Promise<void> {
  const ms = CONTENDED_LOADS * loadMs;
  await using cluster = await startCluster(nodes);
  await withContestants(librariesFor(nodes), cluster.urls, async (contestants) => {
    for (const contenders of [50, 100, 200])
      for (const [name, worker] of contestants) {
        const { pairs, failed, tookMs, waits } = await worker.call("contend", contenders, ms);
        report(name, contenders, {
          "pairs/s": (1_000 * pairs) / tookMs,
          "mean ms": sum(waits) / waits.length,
          "p99 ms": quantile(waits, 0.99),
          "given up %": (100 * failed) / (pairs + failed),
        });
      }
  });
}

async function processes({ nodes, loadMs, report }: Run): Promise<void> {
  for (const name of librariesFor(nodes)) await turns(name, nodes, report, CONTENDED_LOADS * loadMs);
}

export async function turns(name: LibraryName, nodes: number, report: Report, ms: number, warmMs?: number) {
  const crowd = { processes: 5, instances: 1, sectionMs: 5 };
  const { turnsPerSecond, slowestShare } = await contention(name, nodes, crowd, ms, warmMs);
  report(name, crowd.processes, { "turns/s": turnsPerSecond, "slowest process": slowestShare });
}

/** The other libraries wait for dead or hung nodes; the chaos comparison measures that. */
const FAULT_PROOF: readonly Name[] = ["holdfast", "floor"];

async function faults(run: Run): Promise<void> {
  for (const [what, broken] of [
    ["healthy", 0],
    ["1 dead", 1],
    ["1 hung", 1],
    ["2 hung", 2],
  ] as const) {
    await using cluster = await startCluster(run.nodes);
    await withContestants(FAULT_PROOF, cluster.urls, async (contestants) => {
      for (const worker of contestants.values()) await worker.call("times", "warm", run.pairs);
      for (const node of cluster.nodes.slice(0, broken))
        if (what.endsWith("dead")) await node.kill();
        else node.pause();
      await latencies(contestants, run, what);
      for (const node of cluster.nodes.slice(0, broken)) if (what.endsWith("hung")) node.resume();
    });
  }
}

async function multiKey({ rounds, pairs, nodes, report }: Run): Promise<void> {
  await using cluster = await startCluster(nodes);
  await using locker = createLocker({ mode: "quorum", nodes: cluster.urls });
  await locker.init();
  await locker.ready();
  for (const keys of [1, 4, 16]) {
    const pair = async (key: string): Promise<void> => {
      const lease = await locker.acquire(Array.from({ length: keys }, (_, index) => `${key}:${index}`));
      await lease.release();
    };
    await pairTimes({ pair }, `warm:${keys}`, pairs);
    const found = latencyOf(await pairTimes({ pair }, `keys:${keys}`, rounds * pairs));
    report("holdfast", `${keys} keys`, found);
  }
}

const HELD_MS = 10_000;

async function held({ leases, nodes, report }: Run): Promise<void> {
  await using cluster = await startCluster(nodes);
  await using locker = createLocker({ mode: "quorum", nodes: cluster.urls, ttlMs: 10_000 });
  await locker.init();
  await locker.ready();
  // Excludes one-time allocations.
  await (await locker.acquire("first")).release();
  globalThis.gc?.();
  const before = process.memoryUsage().heapUsed;
  const all = [];
  for (let from = 0; from < leases; from += BATCH) {
    const some = Array.from({ length: Math.min(BATCH, leases - from) }, (_, index) =>
      locker.acquire(`held:${from + index}`, { autoExtend: true }),
    );
    all.push(...(await Promise.all(some)));
  }
  globalThis.gc?.();
  const heapBytes = (process.memoryUsage().heapUsed - before) / leases;
  const cpu = await cpuPercent(HELD_MS);
  const lost = all.filter((lease) => !lease.isHeld()).length;
  const figures = { "client CPU %": cpu, "heap bytes per lease": heapBytes, lost };
  report("holdfast", `${leases} leases`, figures);
}

const BATCH = 200;

/** Runs in virtual time, so the result does not depend on this machine. */
async function shards({ shardCounts, report }: Run): Promise<void> {
  for (const count of shardCounts) report("holdfast", count, { "pairs/s": await pairsOnShards(count) });
}

const REQUEST_MS = 0.02;
const CLIENTS_PER_SHARD = 200;
const SHARDS_MS = 200;

async function pairsOnShards(count: number): Promise<number> {
  const simulation = new Simulation({ seed: `shards ${count}`, nodes: 3 * count });
  for (const server of simulation.servers) server.requestMs = REQUEST_MS;
  const names = simulation.servers.map(({ name }) => name);
  const homes = Array.from({ length: count }, (_, index) => names.slice(3 * index, 3 * index + 3));
  const fleet = Object.fromEntries(homes.map((servers, index) => [`shard-${index}`, servers]));
  const { locker } = simulation.start("client", { shards: fleet });
  await simulation.run(locker.init());
  await simulation.run(locker.ready());
  const end = simulation.clock.now() + SHARDS_MS;
  let pairs = 0;
  const worker = async (_: unknown, index: number): Promise<void> => {
    for (let turn = 0; simulation.clock.now() < end; turn++) {
      const lease = await locker.acquire(`work:${index}:${turn}`);
      await lease.release();
      pairs++;
    }
  };
  await simulation.run(Promise.all(Array.from({ length: CLIENTS_PER_SHARD * count }, worker)));
  await simulation.run(locker.close());
  return pairs / (SHARDS_MS / 1_000);
}
