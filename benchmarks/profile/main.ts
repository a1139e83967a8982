/**
 * `npm run bench:profile`: profiles acquire and release, serially and concurrently. Prints the client's time by module and the
 * servers' CPU time, and draws a flame graph of every run.
 *
 *   --nodes 1,5   these cluster sizes     --at 1,200   so many at once     --seconds 4
 *   --html FILE   the flame graphs (default reports/profile.html)
 *   --instructions   only count the server's instructions for each kind of call (needs valgrind)
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { dirname } from "node:path";
import { parseArgs } from "node:util";

import { environmentOf } from "../../src/lab/chaos/environment-of.ts";
import { startCluster } from "../../src/lab/chaos/servers/cluster.ts";
import { columns, minuteOf } from "../columns.ts";
import { namesFor, open } from "../speed/contestants.ts";
import { loadWith } from "../speed/measure.ts";
import { load } from "../speed/work.ts";
import { orUsage, usage } from "../usage.ts";
import { printInstructions } from "./instructions.ts";
import { flamePage, type Run } from "./page.ts";
import { flamesOf, sharesOf } from "./profile.ts";
import { serverCosts } from "./server-cost.ts";

const SAMPLING_US = 200;
const HELP =
  "npm run bench:profile -- [--nodes 1,5] [--at 1,200] [--seconds 4] [--html FILE] [--instructions]";

const { values } = orUsage(() =>
  parseArgs({
    options: {
      nodes: { type: "string", default: "1,5" },
      at: { type: "string", default: "1,200" },
      seconds: { type: "string", default: "4" },
      html: { type: "string", default: "reports/profile.html" },
      instructions: { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  }),
);
if (values.help) console.log(HELP);
else if (values.instructions) await printInstructions();
else await profileAll();
process.exit();

async function profileAll(): Promise<void> {
  console.log(
    "µs of a server for one request alone, by its own count, beside an empty script with the same arguments\n",
  );
  const costs = await serverCosts();
  console.log(
    columns([
      ["", "request", "empty", "ratio"],
      ...costs.map(({ request, us, emptyUs }) => [
        request,
        us.toFixed(1),
        emptyUs.toFixed(1),
        (us / emptyUs).toFixed(1),
      ]),
    ]),
  );
  console.log();
  const runs: Run[] = [];
  for (const nodes of numbers("nodes", values.nodes, 15))
    for (const at of numbers("at", values.at, 10_000)) runs.push(await profiled(nodes, at));
  const parts = [...new Set(runs.flatMap(({ shares }) => [...shares.keys()]))].sort();
  console.log("µs of the client for a pair of acquire and release; servers: CPU of all of them together\n");
  console.log(
    columns([
      ["", ...runs.map(({ title }) => title)],
      ...parts.map((part) => [part, ...runs.map(({ shares }) => figure(shares.get(part)))]),
      ["servers", ...runs.map(({ serverUs }) => figure(serverUs))],
      ["pairs/s", ...runs.map(({ pairsPerSecond }) => pairsPerSecond.toFixed(0))],
    ]),
  );
  mkdirSync(dirname(values.html), { recursive: true });
  writeFileSync(values.html, flamePage(runs, { measured: minuteOf(new Date()), ...environmentOf() }));
  console.log(`\nflame graphs: ${values.html}`);
}

async function profiled(nodes: number, at: number): Promise<Run> {
  const ms = 1_000 * (numbers("seconds", values.seconds, 600)[0] ?? 4);
  await using cluster = await startCluster(nodes);
  const [own] = namesFor(nodes);
  if (own === undefined) throw new Error("no name for this library");
  const ours = await open(own, cluster.urls);
  await ours.prepare();
  await load(ours, at, ms / 2); // Warms up the JIT compiler.
  const session = new Session();
  session.connect();
  await session.post("Profiler.enable");
  await session.post("Profiler.setSamplingInterval", { interval: SAMPLING_US });
  await session.post("Profiler.start");
  const found = await loadWith(cluster, () => load(ours, at, ms));
  const { profile } = await session.post("Profiler.stop");
  session.disconnect();
  ours.close();
  return {
    title: `${nodes === 1 ? "1 node" : `${nodes} nodes`}, ${at} at once`,
    shares: sharesOf(profile, (found.pairsPerSecond * ms) / 1_000),
    flames: flamesOf(profile),
    pairsPerSecond: found.pairsPerSecond,
    serverUs: found.serverCpuUs,
  };
}

function numbers(option: string, text: string, most: number): number[] {
  const all = text.split(",").map(Number);
  if (!all.every((value) => Number.isInteger(value) && value >= 1 && value <= most))
    usage(`--${option} must be numbers from 1 to ${most}, got ${JSON.stringify(text)}`);
  return all;
}

function figure(value: number | undefined): string {
  return value === undefined ? "" : value.toFixed(value < 10 ? 1 : 0);
}
