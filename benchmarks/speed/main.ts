#!/usr/bin/env node
/** `npm run bench`: what `using` costs with holdfast and with the other libraries, in one run. */
import { existsSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";

import { LIBRARIES } from "../../lab/chaos/compare/libraries.ts";
import { entryOf, thisBuild, withBuild } from "../builds.ts";
import { ROOT } from "../chaos/places.ts";
import { columns, environmentWith, save } from "../output.ts";
import { firstLocks } from "../round-trips/first-lock.ts";
import { whileIdle } from "../round-trips/idle.ts";
import { chosen, flagsOf, usage, wholeNumbers } from "../usage.ts";
import { waysTable } from "../ways/measure.ts";
import { compareCosts, compareThroughput, comparisonTable } from "./beside.ts";
import { speedClaims, withLine, withTable } from "./manual.ts";
import { DATA_CENTERS, REGIONS, type ServiceCosts, serviceCosts } from "./service.ts";
import { runSuite, SUITES } from "./suites.ts";
import {
  cpuTable,
  doubtsAbout,
  heatsTable,
  regionsTable,
  roundTripsTable,
  serviceTable,
  type Table,
  throughputTable,
  wholeProcessTable,
} from "./tables.ts";
import { type Throughput, throughputs } from "./throughput.ts";

const HELP = `npm run bench -- [--write | --only throughput,service,round-trips]
    \`using\` on new keys with all libraries, in about eight minutes

npm run bench -- --regions [--write]
    \`using\` on three distant servers, in about a minute

npm run bench -- --ways [--write]
    every call, adapter and plugin beside its nearest peer, in five minutes

npm run bench -- --beside FOLDER [--nodes 1,3,5]
    compares this build with the one in FOLDER, a built clone or an installed
    package, in a quarter of an hour; with --nodes, only their throughput

npm run bench -- --suite A,B|all [--nodes 1,3,5]
    other loads

  --write      renews the manual's tables, and the README's sentences on speed
  --quick      a short trial, whose load is not sustained
  --json FILE  all figures

suites
${Object.entries(SUITES)
  .map(([name, { title }]) => `  ${name.padEnd(12)} ${title}`)
  .join("\n")}`;

const values = flagsOf(HELP, {
  only: { type: "string" },
  regions: { type: "boolean", default: false },
  ways: { type: "boolean", default: false },
  beside: { type: "string" },
  suite: { type: "string" },
  nodes: { type: "string" },
  write: { type: "boolean", default: false },
  quick: { type: "boolean", default: false },
  json: { type: "string" },
});
if ((values.suite ?? values.beside) === undefined && values.nodes !== undefined)
  usage("--nodes needs --suite or --beside");
if ([values.only, values.regions, values.ways, values.beside, values.suite].filter(Boolean).length > 1)
  usage("give only one of --only, --regions, --ways, --beside and --suite");
if (values.write && (values.quick || (values.only ?? values.suite ?? values.beside) !== undefined))
  usage("--write can't be combined with --quick, --only, --suite or --beside");

const { rounds, jobs, scale } = values.quick
  ? { rounds: 1, jobs: 1, scale: 0.1 }
  : { rounds: 3, jobs: 4, scale: 1 };
const sizes = wholeNumbers("nodes", values.nodes ?? "1,3,5", 15);
const environment = environmentWith(LIBRARIES);
const build = thisBuild();
save(values.json, { environment, ...(await measure()) });
// Some libraries leave timers and reconnecting clients behind.
process.exit();

function measure(): Promise<object> {
  if (values.beside !== undefined) return compareWith(values.beside);
  if (values.regions) return compareRegions();
  if (values.ways) return withBuild(build, compareWays);
  return withBuild(build, values.suite === undefined ? compareLibraries : runSuites);
}

function show(title: string, table: Table): Table {
  console.log(`\n${title}\n${columns(table)}`);
  return table;
}

function edit(file: string, change: (text: string) => string): string {
  const text = change(readFileSync(ROOT + file, "utf8"));
  save(ROOT + file, text);
  return text;
}

async function compareLibraries(): Promise<object> {
  const parts = chosen("only", values.only, ["throughput", "service", "round-trips"]);
  const tables = new Map<string, Table>();
  const add = (heading: string, table: Table) => tables.set(heading, show(heading, table));
  const loads: Throughput[] = [];
  const services: ServiceCosts[] = [];
  if (parts.includes("throughput")) {
    for await (const load of throughputs(scale)) console.error(`measured load ${loads.push(load)}`);
    add("Throughput", throughputTable(loads));
    show("CPU time of a lock", cpuTable(loads));
    show("holdfast's rate divided by each library's in its short heat (* pipelined)", heatsTable(loads));
  }
  if (parts.includes("service")) {
    for (const place of DATA_CENTERS) services.push(await serviceCosts(place, build, rounds, jobs));
    add("A service", serviceTable(services));
    add("First lock", wholeProcessTable(services));
  }
  const trips = parts.includes("round-trips") ? await whileIdle(() => firstLocks(rounds)) : undefined;
  if (trips !== undefined) add("Round trips", roundTripsTable(trips.result, trips.perMonth));
  if (values.write) publish(tables);
  const doubts = loads.flatMap(doubtsAbout);
  if (doubts.length > 0) console.log(`\nMeasure again on an idle machine:\n${doubts.join("\n")}`);
  return { loads, services, firstLocks: trips?.result, idlePerMonth: trips?.perMonth, doubts };
}

function publish(tables: ReadonlyMap<string, Table>): void {
  const { version } = JSON.parse(readFileSync(`${ROOT}package.json`, "utf8")) as { version: string };
  const { redis, node } = environment;
  const measured = `**Measured** with \`npm run bench\` in the repository: holdfast ${version}, Redis ${redis} and Node ${node?.slice(1)}, with the client and all servers sharing ${availableParallelism()} cores.`;
  const page = edit("benchmarks/results.md", (text) =>
    [...tables].reduce(
      (renewed, [heading, table]) => withTable(renewed, heading, table),
      withLine(text, measured),
    ),
  );
  edit("README.md", (text) => speedClaims(page).reduce(withLine, text));
  console.log(`\nRenewed benchmarks/results.md and README.md:\n${speedClaims(page).join("\n")}`);
}

async function compareRegions(): Promise<object> {
  const services: ServiceCosts[] = [];
  for (const place of REGIONS) services.push(await serviceCosts(place, build, 1, 0));
  const table = show("`using`, on three servers", regionsTable(services));
  if (values.write) edit("benchmarks/results.md", (text) => withTable(text, "What a lock costs", table));
  return { services };
}

async function compareWays(): Promise<object> {
  const table = show("holdfast's rate divided by its peer's", await waysTable(build, scale));
  if (values.write) edit("benchmarks/results.md", (text) => withTable(text, "Each way in", table));
  return { ways: table };
}

async function compareWith(folder: string): Promise<object> {
  if (!existsSync(new URL(entryOf(folder))))
    usage(`--beside must be a folder with dist/index.js, got ${JSON.stringify(folder)}`);
  const comparisons = [
    ...(await compareThroughput([build, folder], rounds, sizes, scale)),
    ...(values.nodes === undefined ? await compareCosts([build, folder], rounds) : []),
  ];
  console.log(comparisonTable(comparisons));
  return { comparisons };
}

async function runSuites(): Promise<object> {
  const rows = [];
  for (const name of chosen("suite", values.suite === "all" ? undefined : values.suite, Object.keys(SUITES)))
    rows.push(...(await runSuite(name, sizes, values.quick)));
  return { rows };
}
