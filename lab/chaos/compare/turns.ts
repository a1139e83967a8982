/** Scripts in which three processes take turns with one lock, before a fault and during it. */
import { lengthOf, type Span } from "../../history/spans.ts";
import { quantile } from "../report/columns.ts";
import type { Measurements } from "../results/result.ts";
import type { Script, Site } from "./site.ts";

const [HEALTHY_MS, FAULTY_MS, WORK_MS] = [2_500, 4_500, 5];
const WORKERS = [1, 2, 3];

/** From the first call to the lock, including refused calls; or to the end of the run. */
type Wait = Span & { readonly hasLock: boolean };
/** `begin` resolves to the time at which the fault began. */
type Disturbance = Omit<Script, "play"> & { readonly begin: (site: Site) => Promise<number> | number };

const DISTURBANCES: readonly Disturbance[] = [
  {
    name: "node-dead",
    title: "One node is killed.",
    needs: ["quorum"],
    disconnects: true,
    begin: (site) => site.inflict({ do: "kill", nodes: [site.anyNode()] }),
  },
  {
    name: "node-hung",
    title: "One node hangs.",
    needs: ["quorum"],
    begin: (site) => site.inflict({ do: "pause", nodes: [site.anyNode()] }),
  },
  {
    name: "node-slow",
    title: "A round trip to one node takes 100 ms.",
    needs: ["quorum"],
    uses: ["break connections"],
    begin: (site) => site.inflict({ do: "delay", nodes: [site.anyNode()], ms: 50 }),
  },
  {
    name: "node-empty",
    title: "A node restarts empty.",
    losesData: true,
    begin: (site) => site.inflict({ do: "restart empty", nodes: [site.anyNode()] }),
  },
  {
    name: "holder-killed",
    title: "A fourth process gets the lock, and is killed.",
    clients: 4,
    begin: (site) => site.contend(4).then(() => site.inflict({ do: "kill a client", clients: [4] })),
  },
  {
    name: "replies-dropped",
    title: "One process gets no replies from a majority.",
    uses: ["break connections"],
    begin: (site) => site.inflict({ do: "drop replies", nodes: site.majority, clients: [1] }),
  },
  {
    name: "process-paused",
    title: "One process is stopped for 3 s.",
    async begin(site) {
      const at = await site.inflict({ do: "stop", clients: [1] });
      await site.sleep(3_000);
      await site.inflict({ do: "continue", clients: [1] });
      return at;
    },
  },
  {
    name: "connections-reset",
    title: "All connections are reset every 500 ms.",
    uses: ["break connections"],
    disconnects: true,
    async begin(site) {
      const at = site.now();
      for (; site.now() < at + FAULTY_MS; await site.sleep(500))
        await site.inflict({ do: "reset connections", nodes: site.nodes });
      return at;
    },
  },
  {
    name: "out-of-memory",
    title: "All nodes are out of memory for 1 s.",
    async begin(site) {
      const at = await site.inflict({ do: "fill memory", nodes: site.nodes });
      await site.sleep(1_000);
      await site.inflict({ do: "free memory", nodes: site.nodes });
      return at;
    },
  },
  {
    name: "clock-back",
    title: "The wall clocks of all processes go back an hour.",
    uses: ["set clocks of clients"],
    begin: (site) => site.inflict({ do: "step a client's clock", clients: WORKERS, ms: -3_600_000 }),
  },
];

export const TURNS: readonly Script[] = DISTURBANCES.map(({ name, title, begin, ...rest }) => ({
  name: `turns-${name}`,
  title: `Three processes take turns of ${WORK_MS} ms with one lock. ${title}`,
  figures: { "turns/s": "of all processes, from the fault on", "wait ms": "until a turn, median" },
  clients: WORKERS.length,
  isTimed: true,
  ...rest,
  play: (site) => play(site, begin),
}));

async function play(site: Site, begin: Disturbance["begin"]): Promise<Measurements> {
  const waits: { from: number; to: number; hasLock: boolean }[] = [];
  let failedCalls = 0;
  // Rejects when the world closes, or the adapter ends.
  const takeTurns = async (client: number): Promise<never> => {
    for (;;) {
      const wait = { from: site.now(), to: Infinity, hasLock: false };
      waits.push(wait);
      while (!wait.hasLock) {
        const answer = await site.acquire(client, { waitMs: 2_000, patienceMs: 2 * FAULTY_MS });
        if (answer?.ok === true) [wait.to, wait.hasLock] = [answer.at, true];
        else failedCalls++;
        await site.sleep(WORK_MS);
      }
      await site.release(client);
    }
  };
  const [startedAt, turns] = [site.now(), Promise.race(WORKERS.map(takeTurns))];
  await Promise.race([turns, site.sleep(HEALTHY_MS + site.prng.int(0, 500))]);
  const faultAt = await begin(site);
  await Promise.race([turns, site.sleep(faultAt + FAULTY_MS - site.now())]);
  const end = site.now();
  const all = waits.map((wait) => ({ ...wait, to: Math.min(wait.to, end) }));
  const [before, since] = [pace(all, startedAt, faultAt), pace(all, faultAt, end)];
  return {
    "turns/s before": before.turns,
    "turns/s": since.turns,
    "wait ms before": before.median,
    "wait ms": since.median,
    "p99 ms before": before.p99,
    "p99 ms": since.p99,
    "failed calls": failedCalls,
    "longest ms": since.longest,
  };
}

/** A wait belongs to the period in which it ended. */
export function pace(
  waits: readonly Wait[],
  from: number,
  to: number,
): Record<"turns" | "median" | "p99" | "longest", number> {
  const own = waits.filter((wait) => wait.to >= from && wait.to <= to);
  const times = own.map((wait) => lengthOf(wait));
  const turns = (1_000 * own.filter(({ hasLock }) => hasLock).length) / (to - from);
  return { turns, median: quantile(times, 0.5), p99: quantile(times, 0.99), longest: quantile(times, 1) };
}
