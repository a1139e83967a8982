/** What grows with a number, each measured on a server and in processes of its own. */
import { monotonicMs } from "../../src/lab/chaos/machine/monotonic.ts";
import { type ClientProcess, spawnClient } from "../../src/lab/chaos/machine/processes.ts";
import { sleep, within } from "../../src/lab/chaos/machine/wait-for.ts";
import { type Cluster, startCluster } from "../../src/lab/chaos/servers/cluster.ts";
import type { LibraryName } from "../../src/lab/chaos/compare/libraries.ts";
import { serverCpuUs } from "../speed/measure.ts";
import type { Served } from "./worker.ts";

interface Terms {
  readonly library: LibraryName;
  /** Locks, calls or lockers. */
  readonly number: number;
  /** How long CPU time is counted while nothing changes. */
  readonly watchMs: number;
  /** How long calls wait at most. */
  readonly patienceMs: number;
}

/** What one number came to: three figures, which the case names. */
type Figures = readonly [number, number, number];

export interface Case {
  readonly title: string;
  readonly figures: readonly [string, string, string];
  readonly measure: (terms: Terms) => Promise<Figures>;
  /** With more, no library comes to an end in the time that there is. */
  readonly most?: number;
  /** Lockers of other processes have connections of their own, and a server takes 10,000: a tenth as many are measured. */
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

/** What a library does not come to in the time that there is. */
const TOO_MUCH: Figures = [NaN, NaN, NaN];
const HOLD_MS_MAX = 20_000;
const MOST_MS = 45_000;
/** A lower bound on the rate at which calls make their first attempt. */
const QUESTIONS_PER_MS = 10;

async function holding({ library, number, watchMs }: Terms): Promise<Figures> {
  return withClients(library, 1, 1, async ({ one: holder }) => {
    const kbEach = (await holder.call("hold", "held:*", number, HOLD_MS_MAX)) as number | null;
    if (kbEach === null) return TOO_MUCH;
    const share = (await holder.call("watch", watchMs)) as number;
    return [share, kbEach, (await holder.call("lost")) as number];
  });
}

/** CPU of the process that waits, while nothing is released; then the time from the releases until all have had their lock. */
async function waiting({ library, number, watchMs, patienceMs }: Terms): Promise<Figures> {
  return withClients(library, 2, 1, async ({ one: holder, other: waiter }) => {
    if ((await holder.call("hold", "held:*", number, HOLD_MS_MAX)) === null) return TOO_MUCH;
    // The first question of each call is no part of the waiting.
    const asksMs = watchMs + number / QUESTIONS_PER_MS;
    const served = waiter.call("call", "held:*", number, asksMs + watchMs + patienceMs) as Promise<Served>;
    served.catch(() => {});
    await sleep(asksMs);
    const share = (await waiter.call("watch", watchMs)) as number;
    return afterRelease(share, holder, [served]);
  });
}

/** CPU time of the process for each call, and the time until all have had their lock. */
async function calling(keys: string, { library, number, patienceMs }: Terms): Promise<Figures> {
  return withClients(library, 1, 1, async ({ one: client }) => {
    await client.call("call", "warm:*", 1, patienceMs);
    const began = monotonicMs();
    const cpuMs = (await client.call("cpuMs")) as number;
    const { failed, lastAt } = (await client.call("call", keys, number, patienceMs)) as Served;
    const us = (1_000 * (((await client.call("cpuMs")) as number) - cpuMs)) / number;
    return [us, (lastAt - began) / 1_000, failed];
  });
}

/** CPU of the server while all wait; then the time from the release until all have had their turn. */
async function crowding({ library, number, watchMs, patienceMs }: Terms): Promise<Figures> {
  const each = Math.ceil(number / PROCESSES);
  return withClients(library, PROCESSES, each, async ({ one: holder, all: clients }, cluster) => {
    await Promise.all(clients.map((client) => client.call("call", "warm:*", each, patienceMs)));
    await holder.call("hold", "one", 1, HOLD_MS_MAX);
    const served = clients.map(
      (client) => client.call("call", "one", each, watchMs + patienceMs) as Promise<Served>,
    );
    for (const each of served) each.catch(() => {});
    const [before, began] = [await serverCpuUs(cluster), monotonicMs()];
    await sleep(watchMs);
    const share = ((await serverCpuUs(cluster)) - before) / 10 / (monotonicMs() - began);
    return afterRelease(share, holder, served);
  });
}

async function afterRelease(
  share: number,
  holder: ClientProcess,
  serving: readonly Promise<Served>[],
): Promise<Figures> {
  const releasedAt = (await holder.call("giveBack")) as number;
  const all = await Promise.all(serving);
  const failed = all.reduce((sum, each) => sum + each.failed, 0);
  const isAnyServed = all.some(({ served }) => served > 0);
  const lastAt = isAnyServed ? Math.max(...all.map((each) => each.lastAt)) : NaN;
  return [share, (lastAt - releasedAt) / 1_000, failed];
}

interface Clients {
  readonly one: ClientProcess;
  /** The same if there is only one. */
  readonly other: ClientProcess;
  readonly all: readonly ClientProcess[];
}

/** A process that is too busy to answer in time is ended. */
async function withClients(
  library: LibraryName,
  processes: number,
  instances: number,
  measure: (clients: Clients, cluster: Cluster) => Promise<Figures>,
): Promise<Figures> {
  await using cluster = await startCluster(1);
  const script = new URL("./worker.js", import.meta.url).pathname;
  const start = (): ClientProcess =>
    spawnClient(script, [library, JSON.stringify(cluster.urls), String(instances)]);
  const one = start();
  const other = processes > 1 ? start() : one;
  const all = [...new Set([one, other]), ...Array.from({ length: Math.max(0, processes - 2) }, start)];
  try {
    await one.call("prepare");
    return (await within(measure({ one, other, all }, cluster), MOST_MS)) ?? TOO_MUCH;
  } finally {
    await Promise.all(all.map((client) => client.kill()));
  }
}
