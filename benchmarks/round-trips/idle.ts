/**
 * Counts the commands of a process that took one lock and then does nothing. holdfast's check-ups back off, so a few
 * minutes of real time don't show their final rate. Its month therefore comes from a day in the simulation.
 */
import { Redis } from "ioredis";

import type { LibraryName } from "../../lab/chaos/compare/libraries.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { Simulation } from "../../lab/sim/index.ts";
import { isOurs, librariesFor } from "../speed/contestants.ts";
import { startWorkers } from "../workers.ts";
import type { methods } from "./worker.ts";

export interface IdleCommands {
  readonly name: LibraryName;
  /** What a real server received in `watchedMs`. */
  readonly counted: number;
  readonly watchedMs: number;
  readonly perMonth: number;
}

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const MONTH_MS = 30 * DAY_MS;

/** Keeps one idle process per library, each on a server of its own, for as long as `work` takes. */
export async function whileIdle<T>(work: () => Promise<T>): Promise<{ result: T; idle: IdleCommands[] }> {
  const names = librariesFor(1);
  const oursPerMonth = await simulatedMonth();
  await using cluster = await startCluster(names.length);
  const workers = names.map((name, index) =>
    startWorkers<typeof methods>("round-trips", [name], cluster.urls.slice(index, index + 1)),
  );
  const counters: CommandCounter[] = [];
  try {
    for (const [worker] of workers) await worker?.call("firstLock", false);
    for (const url of cluster.urls) counters.push(await countCommands(url));
    const began = performance.now();
    const result = await work();
    const watchedMs = performance.now() - began;
    const idle = names.map((name, index) => {
      const counted = counters[index]?.count ?? NaN;
      const perMonth = isOurs(name) ? oursPerMonth : (counted * MONTH_MS) / watchedMs;
      return { name, counted, watchedMs, perMonth };
    });
    return { result, idle };
  } finally {
    for (const counter of counters) counter.stop();
    await Promise.all(workers.map((each) => each[Symbol.asyncDispose]()));
  }
}

interface CommandCounter {
  count: number;
  stop(): void;
}

/** Counts what clients send. A script is one command, whatever it calls. */
async function countCommands(url: string): Promise<CommandCounter> {
  const monitor = await new Redis(url, { lazyConnect: true }).monitor();
  const counter = { count: 0, stop: () => monitor.disconnect() };
  monitor.on("monitor", (_time: string, _args: string[], source: string) => {
    if (source !== "lua") counter.count++;
  });
  return counter;
}

/** The real locker with its defaults, in virtual time against a simulated server: 30 times the day after its first idle hour. */
async function simulatedMonth(): Promise<number> {
  const simulation = new Simulation({ seed: "idle", nodes: 1 });
  let commands = 0;
  for (const server of simulation.servers) {
    const execute = server.execute.bind(server);
    server.execute = (command, args) => {
      commands++;
      return execute(command, args);
    };
  }
  const { locker } = simulation.start("idle", { mode: "single" });
  await simulation.run(locker.using("first", () => {}));
  await simulation.pass(HOUR_MS);
  const before = commands;
  await simulation.pass(DAY_MS);
  const perDay = commands - before;
  await simulation.run(locker.close());
  return (perDay * MONTH_MS) / DAY_MS;
}
