/** `npm run bench -- --ways`: every way in takes turns with its peer, on a server of its own. */
import { execFile } from "node:child_process";
import { resolve } from "node:path";
import { promisify } from "node:util";

import { median } from "../output.ts";
import { ROOT } from "../chaos/places.ts";
import { startServers } from "../speed/contestants.ts";
import type { Table } from "../speed/tables.ts";
import { newKey, perSecond } from "../speed/work.ts";
import { startWorkers, type Worker } from "../workers.ts";
import { WAYS } from "./ways.ts";
import type { methods } from "./worker.ts";

const AT_ONCE = [1, 200];
const TURN_MS = 200;
/** The first turns of each load don't count, since V8 compiles the code in them. */
const TURNS = { first: 2, counted: 5 };

/** `scale` is below 1 in a quick run. */
export async function waysTable(build: string, scale: number): Promise<Table> {
  const rows = [["Way", "Beside", ...AT_ONCE.map((count) => `${count} in flight`)]];
  for (const [name, [, peer = "redis-semaphore"]] of Object.entries(WAYS)) {
    await using servers = await startServers(1);
    await using workers = startWorkers<typeof methods>(
      "ways",
      [name, peer, `${peer}, pipelined`],
      servers.urls,
    );
    const ratios = [];
    for (const atOnce of AT_ONCE) ratios.push(await rateRatio(workers, atOnce, scale * TURN_MS));
    rows.push([
      name,
      peer.replace(/, (?:long key|64 keys)$/, ""),
      ...ratios.map((ratio) => ratio.toFixed(2)),
    ]);
    console.error(rows.at(-1)?.join("  "));
  }
  return [
    ...rows,
    ["`holdfast run`", "A script with redis-semaphore", (await runRatio(build, scale)).toFixed(2), "–"],
  ];
}

/** The first worker's rate, divided by that of the faster of the others. */
async function rateRatio(
  workers: readonly Worker<typeof methods>[],
  atOnce: number,
  ms: number,
): Promise<number> {
  const turns: number[][] = [];
  while (turns.length < TURNS.first + TURNS.counted) {
    const rates = [];
    for (const worker of workers) {
      const counted = await worker.call("load", atOnce, ms);
      if (counted.failed > 0) throw new Error(`${counted.failed} calls failed, so their rate means nothing`);
      rates.push(perSecond(counted));
    }
    turns.push(rates);
  }
  const to = (other: number) => median(turns.slice(TURNS.first).map((rates) => rates[0]! / rates[other]!));
  return Math.min(to(1), to(2));
}

const SCRIPT = `
const [url, key] = process.argv.slice(1), client = new (require("ioredis5").Redis)(url);
const mutex = new (require("redis-semaphore").Mutex)(client, key);
mutex.acquire().then(() => require("node:child_process").spawn("true").on("exit", () => mutex.release().then(() => client.quit())));`;

/** Whole processes that run `true` under a lock. */
async function runRatio(build: string, scale: number): Promise<number> {
  await using servers = await startServers(1);
  const [url = ""] = servers.urls;
  const timed = async (args: string[]): Promise<number> => {
    const began = performance.now();
    await promisify(execFile)(process.execPath, args, { cwd: ROOT });
    return performance.now() - began;
  };
  const ratios = [];
  while (ratios.length < 15 * scale) {
    const ours = await timed([
      resolve(build, "dist/cli/main.js"),
      "run",
      "--nodes",
      url,
      "--key",
      newKey(),
      "--",
      "true",
    ]);
    ratios.push((await timed(["-e", SCRIPT, url, newKey()])) / ours);
  }
  return median(ratios);
}
