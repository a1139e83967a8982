/** What a cron job pays for one lock: a new process, from its start to its exit. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";

import { createLocker } from "../../src/index.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { entryOf, thisBuild } from "../builds.ts";
import { ROOT } from "../chaos/places.ts";
import { median } from "../output.ts";

export interface ProcessCost {
  readonly name: string;
  readonly nodes: number;
  readonly ms: number;
  readonly cpuMs: number;
}

/** Each takes one lock on `urls`, releases it and disconnects, as its documentation shows. */
type Programs = Readonly<Record<string, string>>;

const BEFORE = `
const urls = process.argv.slice(1);
process.on("exit", () => console.log(process.cpuUsage().user + process.cpuUsage().system));`;

export function holdfastProgram(build: string): string {
  return `
import { createLocker } from ${JSON.stringify(entryOf(build))};
const locker = createLocker({ mode: urls.length === 1 ? "single" : "quorum", nodes: urls });
await locker.using("job", () => {});
await locker.close();`;
}

/** A majority suffices, so one client may still be connecting. Its QUIT would overtake its queued commands, and fail the program. */
const withClients = (program: string): string => `
import { Redis } from "ioredis5";
const clients = urls.map((url) => new Redis(url));
${program}
await Promise.all(clients.map((client) => (client.status === "ready" ? client.quit() : client.disconnect())));`;

export function libraryPrograms(): Programs {
  return {
    holdfast: holdfastProgram(thisBuild()),
    "redlock 5": withClients(`
import Redlock from "redlock";
await new Redlock(clients).using(["job"], 10_000, async () => {});`),
    "redis-semaphore": withClients(`
import { Mutex, RedlockMutex } from "redis-semaphore";
const mutex = clients.length === 1 ? new Mutex(clients[0], "job") : new RedlockMutex(clients, "job");
await mutex.acquire();
await mutex.release();`),
  };
}

/** The medians of `processRuns`. */
export async function processCosts(programs: Programs, nodes: number, runs: number): Promise<ProcessCost[]> {
  return (await processRuns(programs, nodes, runs)).map(({ name, costs }) => ({
    name,
    nodes,
    ms: median(costs.map(({ ms }) => ms)),
    cpuMs: median(costs.map(({ cpuMs }) => cpuMs)),
  }));
}

/** The programs run in turn. A first run, which loads the scripts into the servers, is not counted. */
export async function processRuns(
  programs: Programs,
  nodes: number,
  runs: number,
): Promise<{ name: string; costs: Cost[] }[]> {
  await using cluster = await startCluster(nodes);
  {
    await using operator = createLocker({ mode: nodes === 1 ? "single" : "quorum", nodes: cluster.urls });
    await operator.init();
  }
  const all = Object.entries(programs).map(([name, source]) => ({ name, source, costs: Array<Cost>() }));
  for (let run = 0; run <= runs; run++)
    for (const { name, source, costs } of all) costs.push(await costOf(name, source, cluster.urls));
  return all.map(({ name, costs }) => ({ name, costs: costs.slice(1) }));
}

type Cost = Pick<ProcessCost, "ms" | "cpuMs">;

async function costOf(name: string, source: string, urls: readonly string[]): Promise<Cost> {
  const args = ["--input-type=module", "--eval", BEFORE + source, ...urls];
  const began = performance.now();
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: ROOT }).catch(
    (error: { stderr: string }) => {
      throw new Error(`the program of ${name} failed: ${error.stderr.replaceAll(/\s+/g, " ").trim()}`);
    },
  );
  return { ms: performance.now() - began, cpuMs: Number(stdout) / 1_000 };
}
