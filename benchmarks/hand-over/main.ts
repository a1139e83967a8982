/**
 * `npm run bench:hand-over`: how soon a waiting process has the lock that another one gave back, and what many who want the same lock
 * get of it, for this library and the others with the settings of their own documentation. Each on fresh servers, in turn.
 */
import { writeFileSync } from "node:fs";

import { environmentOf } from "../../src/lab/chaos/environment-of.ts";
import { columns, quantile } from "../columns.ts";
import { LIBRARIES, type LibraryName, versionOf } from "../../src/lab/chaos/compare/libraries.ts";
import { flagsOf, usage, wholeNumber } from "../usage.ts";
import { contention, type Contention, type Crowd, handOvers, type HandOvers } from "./measure.ts";

interface Measured {
  readonly library: LibraryName;
  readonly nodes: number;
  readonly handOvers: HandOvers;
  readonly contentions: readonly Contention[];
}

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

const CONTENTION_HEAD = [
  "",
  "turns/s",
  "slowest process",
  "longest wait",
  "first lock",
  "given up",
  "requests/turn",
];

const chosen = chosenLibraries(values.library);
const sizes = values.nodes.split(",").map((text) => wholeNumber("nodes", text));
const [times, contendedMs] = [wholeNumber("times", values.times), wholeNumber("ms", values.ms)];
await measureAll();

function chosenLibraries(list = LIBRARIES.join(",")): readonly LibraryName[] {
  const names = list.split(",");
  const unknown = names.find((name) => !LIBRARIES.some((library) => library === name));
  if (unknown === undefined) return LIBRARIES.filter((library) => names.includes(library));
  return usage(`--library: there is no ${JSON.stringify(unknown)}; there are ${LIBRARIES.join(", ")}`);
}

async function measureAll(): Promise<void> {
  const measured: Measured[] = [];
  for (const nodes of sizes) {
    const here: Measured[] = [];
    for (const library of new Set(chosen.map((name) => onNodes(name, nodes))))
      here.push(await measure(library, nodes));
    measured.push(...here);
    show(nodes, here);
  }
  if (values.json === undefined) return;
  const versions = Object.fromEntries(measured.map(({ library }) => [library, versionOf(library)]));
  const environment = { ...environmentOf(), ...versions };
  writeFileSync(values.json, `${JSON.stringify({ environment, measured }, undefined, 2)}\n`);
}

/** This library has a name for each of its modes. */
function onNodes(name: LibraryName, nodes: number): LibraryName {
  if (name !== "holdfast" && name !== "holdfast single") return name;
  return nodes === 1 ? "holdfast single" : "holdfast";
}

async function measure(library: LibraryName, nodes: number): Promise<Measured> {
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
  console.log(
    `\n${nodes === 1 ? "1 node" : `${nodes} nodes`}: a lock goes from one process to another that waits for it`,
  );
  console.log(columns([["", "median", "", "p99", "requests", "requests/s of a waiter"], ...table]));
  CROWDS.forEach(({ processes, instances, sectionMs }, index) => {
    const sections = sectionMs === 0 ? "empty sections" : `sections of ${sectionMs} ms`;
    console.log(`\n${processes * instances} contenders in ${processes} processes, ${sections}`);
    console.log(columns([CONTENTION_HEAD, ...rows.map((row) => contentionRow(row, index))]));
  });
}

function contentionRow({ library, contentions }: Measured, index: number): string[] {
  const found = contentions[index];
  if (found === undefined) return [library];
  return [
    library,
    found.turnsPerSecond.toFixed(found.turnsPerSecond < 10 ? 1 : 0),
    found.turnsPerSecond === 0 ? "-" : `${found.slowestShare.toFixed(2)} of the mean`,
    ms(found.longestWaitMs),
    ms(found.firstMs),
    String(found.failures),
    Number.isFinite(found.requestsPerTurn) ? found.requestsPerTurn.toFixed(0) : "-",
  ];
}

function ms(value: number): string {
  if (!Number.isFinite(value)) return "-";
  return `${value < 10 ? value.toFixed(1) : value.toFixed(0)} ms`;
}
