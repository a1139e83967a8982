/**
 * Counts the commands of a process that took one lock and then does nothing. holdfast's check-ups back off, so a few
 * minutes of real time don't show their final rate. Its month therefore comes from a day in the simulation.
 */
import { Redis } from "ioredis";

import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { Simulation } from "../../lab/sim/index.ts";
import { SHOWN } from "../speed/contestants.ts";
import { startWorkers } from "../workers.ts";
import type { methods } from "./worker.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const MONTH_MS = 30 * DAY_MS;

/** Watches an idle process of each other library for as long as `work` takes. `perMonth` is in the order of `SHOWN`. */
export async function whileIdle<T>(work: () => Promise<T>): Promise<{ result: T; perMonth: number[] }> {
  const [, ...peers] = SHOWN;
  const ours = await simulatedMonth();
  await using cluster = await startCluster(peers.length);
  const workers = peers.map((name, index) =>
    startWorkers<typeof methods>("round-trips", [name], cluster.urls.slice(index, index + 1)),
  );
  const counters: CommandCounter[] = [];
  try {
    for (const [worker] of workers) await worker?.call("firstLock");
    for (const url of cluster.urls) counters.push(await countCommands(url));
    const began = performance.now();
    const result = await work();
    const months = (performance.now() - began) / MONTH_MS;
    return { result, perMonth: [ours, ...counters.map(({ count }) => count / months)] };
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

/** The real locker in virtual time against a simulated server: 30 times the day after its first idle hour. */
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
  const { locker } = simulation.start("idle", { mode: "single", restartGuard: "strict" });
  await simulation.run(locker.init());
  await simulation.run(locker.using("first", () => {}));
  await simulation.pass(HOUR_MS);
  const before = commands;
  await simulation.pass(DAY_MS);
  const perDay = commands - before;
  await simulation.run(locker.close());
  return (perDay * MONTH_MS) / DAY_MS;
}
