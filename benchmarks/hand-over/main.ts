#!/usr/bin/env node
/** `npm run bench:hand-over`: hand-over latency and fairness between processes, for each library with its documented settings. */
import { LIBRARIES, type LibraryName } from "../../lab/chaos/compare/libraries.ts";
import { counted } from "../../src/support/text.ts";
import { columns, environmentWith, quantile, rounded, save, tableOf } from "../output.ts";
import { isOurs, oursFor } from "../speed/contestants.ts";
import { chosen, flagsOf, wholeNumber } from "../usage.ts";
import { contention, type Contention, type Crowd, handOvers } from "./measure.ts";

type Measured = Awaited<ReturnType<typeof measure>>;

const HELP = `npm run bench:hand-over -- [--library A,B] [--nodes 1,5] [--times N] [--ms N] [--json FILE]

  --times N   the number of hand-overs (default 60)
  --ms N      how long the processes contend, in ms (default 5000)`;

const values = flagsOf(HELP, {
  library: { type: "string" },
  nodes: { type: "string", default: "1,5" },
  times: { type: "string", default: "60" },
  ms: { type: "string", default: "5000" },
  json: { type: "string" },
});
const CROWDS: readonly Crowd[] = [
  { processes: 5, instances: 1, sectionMs: 5 },
  { processes: 5, instances: 1, sectionMs: 0 },
  { processes: 5, instances: 10, sectionMs: 0 },
];

const libraries = chosen("library", values.library, LIBRARIES);
const sizes = values.nodes.split(",").map((text) => wholeNumber("nodes", text));
const [times, contendedMs] = [wholeNumber("times", values.times), wholeNumber("ms", values.ms)];
const measured: Measured[] = [];
for (const nodes of sizes) {
  const names = new Set(libraries.map((name) => (isOurs(name) ? oursFor(nodes) : name)));
  for (const library of names) measured.push(await measure(library, nodes));
  show(nodes, measured.slice(-names.size));
}
save(values.json, { environment: environmentWith(measured.map(({ library }) => library)), measured });

async function measure(library: LibraryName, nodes: number) {
  process.stderr.write(`${nodes} nodes: ${library}\n`);
  const passed = await handOvers(library, nodes, times);
  const contentions: Contention[] = [];
  for (const crowd of CROWDS) contentions.push(await contention(library, nodes, crowd, contendedMs));
  return { library, nodes, handOvers: passed, contentions };
}

function show(nodes: number, rows: readonly Measured[]): void {
  const medians = rows.map(({ handOvers: { latenciesMs } }) => quantile(latenciesMs, 0.5));
  const best = Math.min(...medians);
  const table = rows.map(({ library, handOvers: { latenciesMs, requests, waitingRequests } }, index) => [
    library,
    ms(medians[index] ?? Number.NaN),
    `×${((medians[index] ?? Number.NaN) / best).toFixed(1)}`,
    ms(quantile(latenciesMs, 0.99)),
    requests.toFixed(0),
    waitingRequests.toFixed(0),
  ]);
  console.log(`\n${counted(nodes, "node")}: hand-over of a lock to a waiting process`);
  console.log(columns([["", "median", "", "p99", "requests", "requests/s of a waiter"], ...table]));
  CROWDS.forEach(({ processes, instances, sectionMs }, index) => {
    const sections = sectionMs === 0 ? "empty sections" : `sections of ${sectionMs} ms`;
    console.log(`\n${processes * instances} contenders in ${processes} processes, ${sections}`);
    console.log(tableOf(rows.map(({ library, contentions }) => contentionRow(library, contentions[index]!))));
  });
}

function contentionRow(library: LibraryName, found: Contention): Record<string, string> {
  return {
    "": library,
    "turns/s": rounded(found.turnsPerSecond),
    "slowest process": found.turnsPerSecond === 0 ? "-" : `${found.slowestShare.toFixed(2)} of the mean`,
    "longest wait": ms(found.longestWaitMs),
    "first lock": ms(found.firstMs),
    "given up": String(found.failures),
    "requests/turn": Number.isFinite(found.requestsPerTurn) ? found.requestsPerTurn.toFixed(0) : "-",
  };
}

function ms(value: number): string {
  return Number.isFinite(value) ? `${rounded(value)} ms` : "-";
}
