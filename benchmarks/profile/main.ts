#!/usr/bin/env node
/**
 * `npm run bench:profile`: profiles `using` on new keys, serially and concurrently. Prints the client's time by module and the
 * servers' CPU time, and draws a flame graph of every run.
 */
import { Session } from "node:inspector/promises";

import { counted } from "../../src/support/text.ts";
import { columns, environmentWith, rounded, save } from "../output.ts";
import { loadContestant, oursFor, startServers } from "../speed/contestants.ts";
import { costsOf } from "../speed/measure.ts";
import { load, perSecond } from "../speed/work.ts";
import { flagsOf, wholeNumbers } from "../usage.ts";
import { flamePage, type Run } from "./page.ts";
import { flamesOf, sharesOf } from "./profile.ts";

const SAMPLING_US = 200;
const HELP = `npm run bench:profile -- [--nodes 1,5] [--at 1,200] [--seconds 4] [--html FILE]

  --at N,M         locks in flight
  --html FILE      the flame graphs (default reports/profile.html)`;

const values = flagsOf(HELP, {
  nodes: { type: "string", default: "1,5" },
  at: { type: "string", default: "1,200" },
  seconds: { type: "string", default: "4" },
  html: { type: "string", default: "reports/profile.html" },
});
await profileAll();
process.exit();

async function profileAll(): Promise<void> {
  const runs: Run[] = [];
  for (const nodes of wholeNumbers("nodes", values.nodes, 15))
    for (const at of wholeNumbers("at", values.at, 10_000)) runs.push(await profiled(nodes, at));
  const parts = [...new Set(runs.flatMap(({ shares }) => [...shares.keys()]))].sort();
  console.log("Client µs per lock; servers: their total CPU time\n");
  console.log(
    columns([
      ["", ...runs.map(({ title }) => title)],
      ...parts.map((part) => [part, ...runs.map(({ shares }) => rounded(shares.get(part)))]),
      ["servers", ...runs.map(({ serverUs }) => rounded(serverUs))],
      ["locks/s", ...runs.map(({ locksPerSecond }) => locksPerSecond.toFixed(0))],
    ]),
  );
  save(values.html, flamePage(runs, environmentWith()));
  console.log(`\nflame graphs: ${values.html}`);
}

async function profiled(nodes: number, at: number): Promise<Run> {
  const ms = 1_000 * (wholeNumbers("seconds", values.seconds, 600)[0] ?? 4);
  await using cluster = await startServers(nodes);
  const { using, close } = (await loadContestant(oursFor(nodes)))(cluster.urls);
  await load(using, at, ms / 2); // Warms up the JIT compiler.
  const session = new Session();
  session.connect();
  await session.post("Profiler.enable");
  await session.post("Profiler.setSamplingInterval", { interval: SAMPLING_US });
  await session.post("Profiler.start");
  const costs = await costsOf(cluster, () => load(using, at, ms));
  const { profile } = await session.post("Profiler.stop");
  session.disconnect();
  await close();
  return {
    title: `${counted(nodes, "node")}, ${at} at once`,
    shares: sharesOf(profile, costs.done),
    flames: flamesOf(profile),
    locksPerSecond: perSecond(costs),
    serverUs: costs.serverCpuUs / costs.done,
  };
}
