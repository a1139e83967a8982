/** `npm run bench -- --suite`: loads beside the main one. Each suite starts its own servers. */
import { Simulation } from "../../lab/sim/index.ts";
import { holdfastInWorker } from "../builds.ts";
import { contention } from "../hand-over/measure.ts";
import { quantile, rounded, sum, tableOf } from "../output.ts";
import { librariesFor, type Name, startServers } from "./contestants.ts";
import { startContestants, WARM_UP_AT_ONCE, WARM_UP_MS } from "./measure.ts";
import { holdfastOf, type Using } from "./using.ts";
import { lockTimes, perSecond } from "./work.ts";

type Figures = Readonly<Record<string, number>>;

interface Run {
  readonly nodes: number;
  /** How many consecutive locks a median is of. */
  readonly locks: number;
  /** Long, because some libraries wait hundreds of ms between attempts. */
  readonly contendedMs: number;
  readonly shardCounts: readonly number[];
  /** `at` is the setting, such as the number of calls. */
  readonly report: (name: Name, at: string | number, figures: Figures) => void;
}

const FULL = { locks: 3_000, contendedMs: 4_000, shardCounts: [1, 2, 4, 8, 16] };
const QUICK = { locks: 300, contendedMs: 2_000, shardCounts: [1, 4] };

/** A suite with its own `nodes` ignores `--nodes`. */
export const SUITES: Record<string, { title: string; nodes?: number; run: (run: Run) => Promise<void> }> = {
  first: { title: "the first 2,000 consecutive locks of a new process", run: first },
  contended: { title: "many calls in one process contend for one key", run: contended },
  processes: { title: "five processes contend for one key, with sections of 5 ms", run: processes },
  faults: { title: "latency with dead or hung nodes", nodes: 5, run: faults },
  "multi-key": { title: "several keys, all or nothing", nodes: 5, run: multiKey },
  shards: {
    title: "keys spread over 1 to 16 quorums of three, simulated: servers are busy for 20 µs a request",
    nodes: 3,
    run: shards,
  },
};

/** Prints the suite's table. */
export async function runSuite(suite: string, sizes: readonly number[], isQuick: boolean): Promise<object[]> {
  const { title, nodes: fixed, run } = SUITES[suite]!;
  const rows: { name: Name; nodes: number; at: string | number; figures: Figures }[] = [];
  for (const nodes of fixed === undefined ? sizes : [fixed])
    await run({
      ...(isQuick ? QUICK : FULL),
      nodes,
      report: (name, at, figures) => rows.push({ name, nodes, at, figures }),
    });
  const shown = rows.map(({ figures, ...row }) => ({
    ...row,
    ...Object.fromEntries(Object.entries(figures).map(([figure, value]) => [figure, rounded(value)])),
  }));
  console.log(`\n${suite}: ${title}\n${tableOf(shown)}`);
  return rows.map((row) => ({ suite, ...row }));
}

function latencyOf(times: readonly number[]): Figures {
  return { "p50 µs": 1_000 * quantile(times, 0.5), "p99 µs": 1_000 * quantile(times, 0.99) };
}

async function first({ nodes, report }: Run): Promise<void> {
  await using cluster = await startServers(nodes);
  for (const name of librariesFor(nodes)) {
    await using workers = startContestants([name], cluster);
    report(name, 1, latencyOf(await workers[0]!.call("times", 2_000)));
  }
}

async function contended({ nodes, contendedMs, report }: Run): Promise<void> {
  await using cluster = await startServers(nodes);
  for (const name of librariesFor(nodes)) {
    await using workers = startContestants([name], cluster);
    await workers[0]!.call("load", WARM_UP_AT_ONCE, WARM_UP_MS);
    for (const calls of [50, 100, 200]) {
      const { waits, ...counted } = await workers[0]!.call("contend", calls, contendedMs);
      report(name, calls, {
        "turns/s": perSecond(counted),
        "mean ms": sum(waits) / waits.length,
        "p99 ms": quantile(waits, 0.99),
        "given up %": (100 * counted.failed) / (counted.done + counted.failed),
      });
    }
  }
}

async function processes({ nodes, contendedMs, report }: Run): Promise<void> {
  const crowd = { processes: 5, instances: 1, sectionMs: 5 };
  for (const name of librariesFor(nodes)) {
    const { turnsPerSecond, slowestShare } = await contention(name, nodes, crowd, contendedMs);
    report(name, crowd.processes, { "turns/s": turnsPerSecond, "slowest process %": 100 * slowestShare });
  }
}

/** Only holdfast: the other libraries wait for dead or hung nodes, which the chaos comparison measures. */
async function faults({ nodes, locks, report }: Run): Promise<void> {
  for (const [what, count] of [
    ["healthy", 0],
    ["1 dead", 1],
    ["1 hung", 1],
    ["2 hung", 2],
  ] as const) {
    await using cluster = await startServers(nodes);
    await using workers = startContestants(["holdfast"], cluster);
    await workers[0]!.call("times", locks);
    const broken = cluster.nodes.slice(0, count);
    for (const node of broken)
      if (what.endsWith("dead")) await node.kill();
      else node.pause();
    report("holdfast", what, latencyOf(await workers[0]!.call("times", locks)));
    if (what.endsWith("hung")) for (const node of broken) node.resume();
  }
}

async function multiKey({ locks, nodes, report }: Run): Promise<void> {
  await using cluster = await startServers(nodes);
  await using locker = holdfastOf(await holdfastInWorker())(cluster.urls).locker;
  for (const keys of [1, 4, 16]) {
    const using: Using = (key, work) =>
      locker.using(
        Array.from({ length: keys }, (_, index) => `${key}:${index}`),
        work,
      );
    await lockTimes(using, locks);
    report("holdfast", `${keys} keys`, latencyOf(await lockTimes(using, locks)));
  }
}

/** Runs in virtual time, so the result does not depend on this machine. */
async function shards({ shardCounts, report }: Run): Promise<void> {
  for (const count of shardCounts) report("holdfast", count, { "pairs/s": await pairsOnShards(count) });
}

const REQUEST_MS = 0.02;
const CLIENTS_PER_SHARD = 200;
const SHARDS_MS = 200;

async function pairsOnShards(count: number): Promise<number> {
  const simulation = new Simulation({ seed: `shards ${count}`, nodes: 3 * count });
  for (const server of simulation.servers) {
    server.requestMs = REQUEST_MS;
    server.weightOf = (words) => words.filter((word) => word.startsWith("work:")).length;
  }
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
