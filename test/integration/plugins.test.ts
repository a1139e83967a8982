/**
 * Runs the job and calculation examples of the manual on three machines. One has a clock 5 s behind, and one is killed
 * during its work.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "vitest";

import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { clockShimEnv, clockShimUnavailable, NodeClock } from "../../lab/chaos/servers/node-clock.ts";
import { startFleet } from "../harness/fleet.ts";
import { runProgram } from "../harness/program.ts";

let cluster: Cluster;
let folder: string;
let late: NodeClock;
const withoutClocks = clockShimUnavailable();

beforeAll(async () => {
  cluster = await startFleet(1);
  folder = mkdtempSync(join(tmpdir(), "late-"));
  late = new NodeClock(join(folder, "clock"));
  late.step(-5_000);
});
afterAll(async () => {
  late.close();
  rmSync(folder, { recursive: true });
  await cluster.stop();
});

/** Combines an example with the code that drives it. The first machine only observes. */
function programOf(example: string, machines: string): string {
  const file = new URL(`../../examples/${example}`, import.meta.url);
  const [shown = ""] = readFileSync(file, "utf8").split("// From here on");
  return `${shown}
import cluster from "node:cluster";
import { once } from "node:events";
import { fileURLToPath } from "node:url";

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
if (cluster.isPrimary) cluster.setupPrimary({ exec: fileURLToPath(import.meta.url) });
const fork = () => ["1", "2", "3"].map((number) =>
  cluster.fork({ MACHINE: number, ...(number === "3" ? JSON.parse(process.env["LATE"] ?? "") : {}) }));
const machine = process.env["MACHINE"];
${machines}`;
}

async function outputOf(program: string): Promise<unknown> {
  const env = {
    HOLDFAST_MODE: "single",
    HOLDFAST_NODES: cluster.urls.join(","),
    LATE: JSON.stringify(clockShimEnv(late.controlFile)),
  };
  return JSON.parse(await runProgram(program, env));
}

/** Each machine reports the start of every run. The one with the third run is killed during it. */
const JOBS = `
async function makeReport(run: { date?: Date; fence?: number }) {
  if (machine === undefined) return;
  process.send?.([machine, Date.now(), run.fence ?? run.date?.toISOString()]);
  await pause(200);
}
if (machine === undefined) {
  const runs: unknown[][] = [];
  let killed = "";
  const machines = fork();
  for (const each of machines)
    each.on("message", (run: unknown[]) => {
      runs.push(run);
      if (runs.length !== 3) return;
      killed = String(run[0]);
      each.process.kill("SIGKILL");
    });
  while (runs.length < 8) await pause(50);
  for (const each of machines) each.process.kill("SIGKILL");
  console.log(JSON.stringify({ runs, killed }));
  process.exit();
}
`;

interface Jobs {
  readonly killed: string;
  readonly runs: readonly (readonly [machine: string, at: number, of: number | string])[];
}

test("with node-cron, each occurrence runs once despite clock skew and a killed machine", async ({
  skip,
}) => {
  skip(withoutClocks !== undefined, `not run: ${withoutClocks}`);
  // The observing machine runs no job.
  const program = programOf("node-cron.ts", JOBS).replace(
    "cron.schedule(",
    'if (process.env["MACHINE"]) cron.schedule(',
  );
  const { runs, killed } = (await outputOf(program)) as Jobs;
  const occurrences = runs.map(([, , date]) => date);
  expect(new Set(occurrences).size).toBe(occurrences.length);
  expect(runs.slice(3).filter(([machine]) => machine === killed)).toEqual([]);
});

test("with croner and oncePer, the job runs once per period despite clock skew and a killed machine", async ({
  skip,
}) => {
  skip(withoutClocks !== undefined, `not run: ${withoutClocks}`);
  const program = programOf("cron-once.ts", JOBS)
    .replace("new Cron(", 'process.env["MACHINE"] && new Cron(')
    .replace("*/2 * * *", "*/6 * * *")
    .replace("2_000", "6_000");
  const { runs, killed } = (await outputOf(program)) as Jobs;
  // A fence is the server's time in µs, independent of the machines' clocks.
  // The killed run didn't finish, so another machine may repeat it within its period.
  const finished = runs.toSpliced(2, 1);
  const fences = finished.map(([, , fence]) => Number(fence)).toSorted((one, other) => one - other);
  // A late run may be close to the next. But the first run begins the first period, and none is shorter than 89% of its length.
  for (const [index, fence] of fences.entries())
    expect(fence - (fences[0] ?? Infinity)).toBeGreaterThanOrEqual(index * 0.89 * 6_000_000);
  expect(runs.slice(3).filter(([machine]) => machine === killed)).toEqual([]);
});

test("computeOnce computes once across processes, and again only if the computing process dies", async ({
  skip,
}) => {
  skip(withoutClocks !== undefined, `not run: ${withoutClocks}`);
  const machines = `
async function askSupplier() {
  const mayEnd = once(process, "message");
  process.send?.(["calculates", machine]);
  await mayEnd;
  return String(Date.now());
}
if (machine === undefined) {
  const shops = fork();
  const calculated: unknown[] = [];
  const ends = shops.map(async (shop) => {
    const answers: number[][] = [];
    shop.on("message", ([what, ...rest]: [string, ...number[]]) => {
      if (what === "ends") answers.push(rest);
      else if (calculated.push(rest[0]) === 1) shop.process.kill("SIGKILL");
      else shop.send("end");
    });
    await once(shop, "exit");
    return answers.flat();
  });
  console.log(JSON.stringify({ calculated, answers: (await Promise.all(ends)).filter((each) => each.length > 0) }));
  process.exit();
}
const prices = await Promise.all(Array.from({ length: 300 }, () => priceOf("shoe")));
process.send?.(["ends", prices.length, new Set(prices).size], () => process.exit());
`;
  const { calculated, answers } = (await outputOf(programOf("compute-once.ts", machines))) as {
    readonly calculated: readonly string[];
    readonly answers: readonly (readonly number[])[];
  };
  expect([calculated.length, new Set(calculated).size]).toEqual([2, 2]);
  expect(answers).toEqual([
    [300, 1],
    [300, 1],
  ]);
});
