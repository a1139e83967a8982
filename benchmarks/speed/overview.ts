/**
 * The default run of `npm run bench`, within a time budget. Noise only makes figures worse, so each is the best of its rounds;
 * throughput is that of the fastest window.
 */
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { librariesFor, PIPELINED } from "./contestants.ts";
import {
  combined,
  type Contestants,
  firstLatencies,
  loadWith,
  type Report,
  withContestants,
} from "./measure.ts";
import { bestOf } from "./ratios.ts";
import { type Row, turns } from "./suites.ts";

/** `share` is the part's fraction of the time budget. */
export const PARTS = [
  { suite: "throughput", nodes: 1, share: 0.47, concurrencies: [1, 2, 3, 5, 10, 50, 200] },
  { suite: "throughput", nodes: 3, share: 0.11, concurrencies: [1, 10] },
  { suite: "throughput", nodes: 5, share: 0.17, concurrencies: [1, 10, 200] },
  { suite: "first", nodes: 1, share: 0.07 },
  { suite: "processes", nodes: 1, share: 0.18 },
] as const;

const LOAD_MS = 250;
const WARM_UP_MS = 500;
const CROWD_MS = 2_500;

/** `rounds` is the fewest that any part completed. */
export async function overview(ms: number): Promise<{ rows: Row[]; rounds: number }> {
  const best = new Map<string, Row>();
  let until = performance.now();
  let rounds = Infinity;
  for (const part of PARTS) {
    const { suite, nodes, share } = part;
    const keepBest: Report = (name, at, found) => {
      const key = [suite, nodes, name, at].join();
      const figures = combined([found, best.get(key)?.figures ?? found], bestOf);
      best.set(key, { suite, nodes, name, at: String(at), figures });
    };
    until += share * ms;
    rounds = Math.min(rounds, await measure(part, until, keepBest).catch(leftOut));
  }
  return { rows: [...best.values()], rounds };
}

async function measure(part: (typeof PARTS)[number], until: number, report: Report): Promise<number> {
  const names = librariesFor(part.nodes);
  if (part.suite === "processes")
    return inRounds(names, until, (name) => turns(name, part.nodes, report, CROWD_MS, WARM_UP_MS));
  await using cluster = await startCluster(part.nodes);
  if (part.suite === "first")
    return await inRounds(names, until, (name) => firstLatencies([name], cluster.urls, 1, report));
  const throughput = (contestants: Contestants): Promise<number> => {
    const all = part.concurrencies.flatMap((at) => [...contestants].map((each) => [at, ...each] as const));
    return inRounds(all, until, async ([atOnce, name, worker]) => {
      const { figures, bestPerSecond } = await loadWith(cluster, () => worker.call("load", atOnce, LOAD_MS));
      report(name, atOnce, { ...figures, "pairs/s": bestPerSecond });
    });
  };
  return await withContestants([...names, ...PIPELINED], cluster.urls, throughput, WARM_UP_MS);
}

/** On a busy machine a server or a library may time out. The rest is still measured. */
export function leftOut(error: unknown): 0 {
  console.error(`left out: ${String(error).split("\n")[0]}`);
  return 0;
}

/** A part is abandoned this long after its deadline. */
const LATE_MS = 20_000;

/** Runs one round, then more while time remains, rotating which entry goes first. */
async function inRounds<T>(
  all: readonly T[],
  until: number,
  measure: (one: T) => Promise<void>,
): Promise<number> {
  let rounds = 0;
  let roundMs = 0;
  while (rounds === 0 || performance.now() + roundMs < until) {
    const began = performance.now();
    const from = rounds % all.length;
    for (const one of [...all.slice(from), ...all.slice(0, from)]) {
      if (performance.now() > until + LATE_MS) return rounds;
      await measure(one).catch(leftOut);
    }
    roundMs = performance.now() - began;
    rounds++;
  }
  return rounds;
}
