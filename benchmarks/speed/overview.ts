/**
 * What `npm run bench` measures without `--suite`: every library on the same servers, in rounds that all take in turn, for a given time.
 * Of each figure the best round counts, and of pairs a second its best moment: whatever else the machine does makes them worse and never better.
 */
import { startCluster } from "../../src/lab/chaos/servers/cluster.ts";
import { contention } from "../hand-over/measure.ts";
import { librariesFor, type Name, PIPELINED } from "./contestants.ts";
import { type Contestant, figuresOf, firstLatencies, loaded, loadWith, withContestants } from "./measure.ts";
import { CROWD, FIRST_PAIRS, type Row, turnFigures } from "./suites.ts";

type Tell = (row: Row) => void;
type Figures = Row["figures"];

/** What is measured one after the other, and its part of the time. */
const PARTS: readonly (readonly [part: number, run: (until: number, tell: Tell) => Promise<number>])[] = [
  [0.39, (until, tell) => throughput(1, [1, 3, 10, 50, 200], until, tell)],
  [0.13, (until, tell) => throughput(3, [1, 10], until, tell)],
  [0.2, (until, tell) => throughput(5, [1, 10, 200], until, tell)],
  [0.08, first],
  [0.2, processes],
];

const LOAD_MS = 250;
const WARM_UP_MS = 500;
const CROWD_MS = 2_500;

/** Answers with the least rounds that a figure is the best of; 0 if some could not be measured in time. */
export async function overview(ms: number, tell: Tell): Promise<number> {
  let until = performance.now();
  let fewest = Infinity;
  for (const [part, run] of PARTS) {
    until += part * ms;
    fewest = Math.min(fewest, await run(until, tell).catch(leftOut));
  }
  return fewest;
}

async function throughput(
  nodes: number,
  concurrencies: readonly number[],
  until: number,
  tell: Tell,
): Promise<number> {
  await using cluster = await startCluster(nodes);
  const best = new Best();
  const measure = async (contestants: readonly Contestant[]): Promise<number> => {
    const all = concurrencies.flatMap((atOnce) =>
      contestants.map((contestant) => ({ atOnce, ...contestant })),
    );
    return inRounds(all, until, async ({ atOnce, name, process }) => {
      const load = await loadWith(cluster, () => loaded(process, atOnce, LOAD_MS));
      best.add(name, String(atOnce), { ...figuresOf(load), "pairs/s": load.bestPerSecond });
    });
  };
  const rounds = await withContestants(
    [...librariesFor(nodes), ...PIPELINED],
    cluster.urls,
    measure,
    WARM_UP_MS,
  );
  best.tell("throughput", nodes, tell);
  return rounds;
}

async function first(until: number, tell: Tell): Promise<number> {
  await using cluster = await startCluster(1);
  const best = new Best();
  const rounds = await inRounds(librariesFor(1), until, async (name) => {
    for (const [, figures] of await firstLatencies([name], cluster.urls, 1, FIRST_PAIRS))
      best.add(name, "1", figures);
  });
  best.tell("first", 1, tell);
  return rounds;
}

async function processes(until: number, tell: Tell): Promise<number> {
  const best = new Best();
  const rounds = await inRounds(librariesFor(1), until, async (name) => {
    best.add(
      name,
      String(CROWD.processes),
      turnFigures(await contention(name, 1, CROWD, CROWD_MS, WARM_UP_MS)),
    );
  });
  best.tell("processes", 1, tell);
  return rounds;
}

/** On a busy machine a server or a library may time out. The rest is still measured. */
export function leftOut(error: unknown): 0 {
  console.error(`left out: ${String(error).split("\n")[0]}`);
  return 0;
}

/** A part is abandoned this long after its time. */
const LATE_MS = 20_000;

/** Another one goes first in each round. One round if possible, and then as many as there is time for. */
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

/** Figures of which more is better; of all others, less is. */
const MORE_IS_BETTER: ReadonlySet<string> = new Set(["pairs/s", "turns/s", "slowest process"]);

export function isMoreBetter(figure: string): boolean {
  return MORE_IS_BETTER.has(figure);
}

/** The best of each figure, by contestant and place. */
class Best {
  readonly #found = new Map<
    string,
    { readonly name: Name; readonly at: string; readonly figures: Figures }
  >();

  add(name: Name, at: string, figures: Figures): void {
    const before = this.#found.get(`${name} ${at}`)?.figures ?? {};
    const better = Object.entries(figures).map(([figure, value]) => {
      const choose = isMoreBetter(figure) ? Math.max : Math.min;
      return [figure, choose(value, before[figure] ?? value)] as const;
    });
    this.#found.set(`${name} ${at}`, { name, at, figures: Object.fromEntries(better) });
  }

  tell(suite: string, nodes: number, tell: Tell): void {
    for (const each of this.#found.values()) tell({ suite, nodes, ...each });
  }
}
