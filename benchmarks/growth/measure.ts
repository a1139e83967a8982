/** The growth cases. Each measurement gets a fresh server and fresh processes. */
import type { LibraryName } from "../../lab/chaos/compare/libraries.ts";
import { monotonicMs } from "../../lab/chaos/machine/monotonic.ts";
import { sleep, within } from "../../lab/chaos/machine/wait-for.ts";
import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { cpuPercent, serverCpuUs } from "../counters.ts";
import { sum } from "../output.ts";
import { startWorkers, type Worker } from "../workers.ts";
import type { methods, Served } from "./worker.ts";

type Client = Worker<typeof methods>;

export interface Terms {
  readonly library: LibraryName;
  /** Locks, calls or lockers. */
  readonly number: number;
  /** How long to sample CPU time in the steady state. */
  readonly watchMs: number;
  /** The wait limit of a call. */
  readonly patienceMs: number;
}

type Figures = readonly [number, number, number];

export interface Case {
  readonly title: string;
  readonly figures: readonly [string, string, string];
  readonly measure: (terms: Terms) => Promise<Figures>;
  /** Above this number, no library finishes in time. */
  readonly most?: number;
  /** Measures a tenth of the number: other libraries need a connection for each locker, and a server accepts only 10,000. */
  readonly areLockers?: true;
  /** Whether locks are extended while they are watched. */
  readonly holds?: true;
}

const WAITED = ["CPU %", "s", "failed"] as const;
const CALLED = ["µs each", "s", "failed"] as const;

export const CASES: readonly Case[] = [
  {
    title: "locks that one process holds",
    figures: ["CPU %", "KB each", "lost"],
    measure: holding,
    holds: true,
  },
  { title: "calls, each for a held key", figures: WAITED, measure: waiting },
  {
    title: "calls of a process for one key",
    figures: CALLED,
    measure: (terms) => calling("one", terms),
    most: 10_000,
  },
  {
    title: "lockers in 10 processes, one key",
    figures: WAITED,
    measure: crowding,
    areLockers: true,
    most: 1_000,
  },
  { title: "calls, each for a free key", figures: CALLED, measure: (terms) => calling("free:*", terms) },
];

const PROCESSES = 10;

const TIMED_OUT: Figures = [NaN, NaN, NaN];
const HOLD_MS_MAX = 20_000;
const MOST_MS = 45_000;
/** A lower bound on the rate at which calls make their first attempt. */
const ATTEMPTS_PER_MS = 10;

async function holding({ library, number, watchMs }: Terms): Promise<Figures> {
  return withClients(library, 1, 1, async ([holder]) => {
    const kbEach = await holder.call("hold", "held:*", number, HOLD_MS_MAX);
    if (kbEach === null) return TIMED_OUT;
    const share = await holder.call("watch", watchMs);
    return [share, kbEach, await holder.call("lost")];
  });
}

/** The waiter's CPU usage while all keys are held, then the time from the release to the last acquire. */
export async function waiting({ library, number, watchMs, patienceMs }: Terms): Promise<Figures> {
  return withClients(library, 2, 1, async ([holder, waiter = holder]) => {
    if ((await holder.call("hold", "held:*", number, HOLD_MS_MAX)) === null) return TIMED_OUT;
    // Excludes each call's first attempt from the sample.
    const asksMs = watchMs + number / ATTEMPTS_PER_MS;
    const served = waiter.call("call", "held:*", number, asksMs + watchMs + patienceMs);
    served.catch(() => {});
    await sleep(asksMs);
    const share = await waiter.call("watch", watchMs);
    return afterRelease(share, holder, [served]);
  });
}

/** Client CPU time per call, and the time to the last acquire. */
async function calling(keys: string, { library, number, patienceMs }: Terms): Promise<Figures> {
  return withClients(library, 1, 1, async ([client]) => {
    await client.call("call", "warm:*", 1, patienceMs);
    const began = monotonicMs();
    const before = await client.call("cpuUs");
    const { failed, lastAt } = await client.call("call", keys, number, patienceMs);
    const us = ((await client.call("cpuUs")) - before) / number;
    return [us, (lastAt - began) / 1_000, failed];
  });
}

/** The server's CPU usage while all lockers wait, then the time from the release to the last acquire. */
async function crowding({ library, number, watchMs, patienceMs }: Terms): Promise<Figures> {
  const each = Math.ceil(number / PROCESSES);
  return withClients(library, PROCESSES, each, async (clients, cluster) => {
    const [holder] = clients;
    await Promise.all(clients.map((client) => client.call("call", "warm:*", each, patienceMs)));
    await holder.call("hold", "one", 1, HOLD_MS_MAX);
    const served = clients.map((client) => client.call("call", "one", each, watchMs + patienceMs));
    for (const each of served) each.catch(() => {});
    const share = await cpuPercent(watchMs, () => serverCpuUs(cluster));
    return afterRelease(share, holder, served);
  });
}

async function afterRelease(share: number, holder: Client, serving: Promise<Served>[]): Promise<Figures> {
  const releasedAt = await holder.call("releaseAll");
  const all = await Promise.all(serving);
  const failed = sum(all.map((each) => each.failed));
  const isAnyServed = all.some(({ served }) => served > 0);
  const lastAt = isAnyServed ? Math.max(...all.map((each) => each.lastAt)) : NaN;
  return [share, (lastAt - releasedAt) / 1_000, failed];
}

async function withClients(
  library: LibraryName,
  processes: number,
  instances: number,
  measure: (clients: [Client, ...Client[]], cluster: Cluster) => Promise<Figures>,
): Promise<Figures> {
  await using cluster = await startCluster(1);
  const names = Array<string>(processes).fill(library);
  await using clients = startWorkers<typeof methods>("growth", names, cluster.urls, instances);
  await clients[0]?.call("prepare");
  return (await within(measure([clients[0]!, ...clients.slice(1)], cluster), MOST_MS)) ?? TIMED_OUT;
}
