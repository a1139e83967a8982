#!/usr/bin/env node
/** `npm run bench`: latency, throughput and round trips of all libraries, on the same nodes and in interleaved rounds. */
import { existsSync, readFileSync } from "node:fs";
import { availableParallelism, loadavg } from "node:os";

import { LIBRARIES } from "../../lab/chaos/compare/libraries.ts";
import { watchOwnStalls } from "../../lab/chaos/machine/stalls.ts";
import { lengthOf, type Span } from "../../lab/history/spans.ts";
import { entryOf, thisBuild } from "../builds.ts";
import { ROOT } from "../chaos/places.ts";
import { columns, environmentWith, rounded, save } from "../output.ts";
import { whileIdle } from "../round-trips/idle.ts";
import { latencies, NODES } from "../round-trips/latency.ts";
import { DATA_CENTERS, REGIONS, type ServiceCost, serviceCosts } from "../round-trips/service.ts";
import { ROUND_TRIPS_LEGEND, roundTripsTable } from "../round-trips/table.ts";
import { libraryPrograms, type ProcessCost, processCosts } from "../round-trips/whole-process.ts";
import { chosen, flagsOf, usage, wholeNumbers } from "../usage.ts";
import { compareBuilds, compareThroughput, comparisonTable } from "./beside.ts";
import {
  firstLockTable,
  oneServerTable,
  regionsTable,
  serviceTable,
  type Table,
  throughputTable,
  withTable,
} from "./manual.ts";
import type { Report } from "./measure.ts";
import { leftOut, overview } from "./overview.ts";
import { benchPage } from "./page.ts";
import { rated } from "./ratios.ts";
import { type Row, type Scale, SUITES } from "./suites.ts";
import { LEGEND, smallCurve, summaryOf } from "./summary.ts";

const HELP = `npm run bench -- [--quick] [--write] [--json FILE] [--html FILE]
    compares all libraries in speed and in round trips, in about six minutes

npm run bench -- --service [--quick] [--write] [--json FILE]
    a process that locks 50 times a second, on near and on distant servers,
    in about five minutes

npm run bench -- --round-trips [--quick] [--write] [--json FILE]
    only the first lock, the round trips of using, and idle commands

npm run bench -- --beside FOLDER [--nodes 1,3,5] [--quick] [--json FILE]
    compares this build with the one in FOLDER, a built clone or an installed
    package, in about a quarter of an hour; with --nodes, only their throughput

npm run bench -- --suite A,B|all [--nodes 1,3,5] [--quick] [--json FILE] [--html FILE]
    runs the named suites (all: half an hour), and compares with bare commands

  --quick      fewer rounds
  --write      renews the tables of the manual
  --nodes N,M  the numbers of servers
  --json FILE  all figures
  --html FILE  the page with the plots (default reports/bench.html)

suites
${Object.entries(SUITES)
  .map(([name, { title }]) => `  ${name.padEnd(12)} ${title}`)
  .join("\n")}`;

/** The time for the table of speed. Startup and a slow last round can add 30 s. */
const [OVERVIEW_MS, QUICK_OVERVIEW_MS] = [180_000, 90_000];
/** Rounds for the table of round trips, of about 30 s each. */
const [ROUNDS, QUICK_ROUNDS] = [3, 1];
const PROCESS_RUNS_PER_ROUND = 7;

const FULL: Scale = {
  concurrencies: [1, 2, 3, 5, 10, 50, 200, 1_000],
  rounds: 10,
  pairs: 300,
  loadMs: 800,
  leases: 10_000,
  shardCounts: [1, 2, 4, 8, 16],
};
const QUICK: Scale = {
  concurrencies: [1, 200],
  rounds: 3,
  pairs: 100,
  loadMs: 400,
  leases: 2_000,
  shardCounts: [1, 4],
};

const values = flagsOf(HELP, {
  suite: { type: "string" },
  nodes: { type: "string" },
  "round-trips": { type: "boolean", default: false },
  service: { type: "boolean", default: false },
  beside: { type: "string" },
  write: { type: "boolean", default: false },
  quick: { type: "boolean", default: false },
  json: { type: "string" },
  html: { type: "string", default: "reports/bench.html" },
});
if ((values.suite ?? values.beside) === undefined && values.nodes !== undefined)
  usage("--nodes needs --suite or --beside");
if ([values.suite, values.beside, values.service, values["round-trips"]].filter(Boolean).length > 1)
  usage("give only one of --suite, --beside, --service and --round-trips");
if (values.write && (values.suite ?? values.beside) !== undefined)
  usage("--write can't be combined with --suite or --beside");
const rounds = values.quick ? QUICK_ROUNDS : ROUNDS;
const environment = environmentWith(LIBRARIES);
if (values.beside !== undefined) await compareWith(values.beside);
if (values.service) await compareServices();
const { rows: results, ...roundTrips } =
  values.suite === undefined ? await compareWhileIdle() : { rows: await runSuites() };
if (!values["round-trips"]) {
  save(values.html, benchPage(results, environment));
  console.log(`\npage: ${values.html}`);
}
save(values.json, { environment, rows: rated(results), ...roundTrips });
// Some libraries leave timers and reconnecting clients behind.
process.exit();

async function compareWith(folder: string): Promise<never> {
  const ours = thisBuild(); // First, since the folder may be this one.
  if (!existsSync(new URL(entryOf(folder))))
    usage(`--beside must be a folder with dist/index.js, got ${JSON.stringify(folder)}`);
  const comparisons =
    values.nodes === undefined
      ? await compareBuilds([ours, folder], rounds)
      : await compareThroughput([ours, folder], rounds, wholeNumbers("nodes", values.nodes, 15));
  console.log(comparisonTable(comparisons));
  save(values.json, { environment, comparisons });
  process.exit();
}

async function compareServices(): Promise<never> {
  const [near, far]: [ServiceCost[], ServiceCost[]] = [[], []];
  for (const place of DATA_CENTERS) near.push(...(await serviceCosts(place, rounds, PROCESS_RUNS_PER_ROUND)));
  console.log(columns(serviceTable(near)));
  renew("A service", serviceTable(near));
  for (const place of REGIONS) far.push(...(await serviceCosts(place, 1, 1)));
  console.log(`\nusing, on three servers\n${columns(regionsTable(far))}`);
  renew("What a lock costs", regionsTable(far), "regions");
  save(values.json, { environment, services: [...near, ...far] });
  process.exit();
}

function renew(heading: string, table: Table, page = "performance"): void {
  const file = `${ROOT}docs/${page}.md`;
  if (values.write) save(file, withTable(readFileSync(file, "utf8"), heading, table));
}

/** The idle processes are watched during all other measurements. */
async function compareWhileIdle() {
  const programs = libraryPrograms();
  const processes: ProcessCost[] = [];
  const { result, idle } = await whileIdle(async () => {
    const rows = values["round-trips"] ? [] : await compare();
    process.stderr.write("measuring round trips\n");
    for (const nodes of NODES)
      await processCosts(programs, nodes, PROCESS_RUNS_PER_ROUND * rounds).then(
        (costs) => processes.push(...costs),
        leftOut,
      );
    return { rows, ...(await latencies(rounds)) };
  });
  console.log(`\n${roundTripsTable(result, idle)}\n\n${ROUND_TRIPS_LEGEND}`);
  console.log(`\nA process that takes one lock\n${columns(firstLockTable(processes))}`);
  renew("First lock", firstLockTable(processes));
  renew("Round trips", oneServerTable(result, idle));
  if (result.rows.length > 0) renew("Throughput", throughputTable(result.rows));
  return { ...result, idle, processes };
}

async function compare(): Promise<readonly Row[]> {
  const [loadBefore = 0] = loadavg();
  // This process is idle, so its stalls come from other programs.
  const stalls: Span[] = [];
  watchOwnStalls((stall) => stalls.push(stall));
  const budgetMs = values.quick ? QUICK_OVERVIEW_MS : OVERVIEW_MS;
  process.stderr.write(`measuring for about ${Math.round(budgetMs / 1_000)} s\n`);
  const { rows, rounds: fewest } = await overview(budgetMs);
  const method =
    fewest === 0 ? "Not everything could be measured in time." : `Rounds of each: ${fewest} or more.`;
  console.log(`${summaryOf(rows)}\n\n${LEGEND}\n${method}\n\n${smallCurve(rows)}`);
  if (lengthOf(...stalls) > 0.01 * performance.now() || loadBefore > availableParallelism()) {
    environment["warning"] =
      "This machine is too noisy to recommend a library. Measure again when it is idle.";
    console.log(`\n${environment["warning"]}`);
  }
  return rows;
}

async function runSuites(): Promise<readonly Row[]> {
  const suites = chosen("suite", values.suite === "all" ? undefined : values.suite, Object.keys(SUITES));
  const sizes = wholeNumbers("nodes", values.nodes ?? "1,3,5", 15);
  const facts = Object.entries(environment).map((fact) => fact.join(" "));
  console.log(facts.join(" · "));
  const rows: Row[] = [];
  for (const suite of suites) {
    process.stderr.write(`${suite}\n`);
    const { title, nodes: fixed, run } = SUITES[suite]!;
    for (const nodes of fixed === undefined ? sizes : [fixed]) {
      const report: Report = (name, at, figures) => rows.push({ suite, nodes, name, at: `${at}`, figures });
      await run({ ...(values.quick ? QUICK : FULL), nodes, report }).catch(leftOut);
    }
    console.log(`\n${suite}: ${title}\n${suiteTable(rows.filter((row) => row.suite === suite))}`);
  }
  return rows;
}

function suiteTable(rows: readonly Row[]): string {
  const figures = [...new Set(rows.flatMap((row) => Object.keys(row.figures)))];
  const head = ["", "nodes", "at", ...figures, "÷ best peer", "÷ floor", "÷ pipelined floor"];
  return columns([
    head,
    ...rated(rows).map(({ row, toBestPeer, toFloor, toPipelinedFloor }) => [
      row.name,
      String(row.nodes),
      row.at,
      ...figures.map((name) => rounded(row.figures[name])),
      ...[toBestPeer, toFloor, toPipelinedFloor].map((ratio) => ratio?.toFixed(2) ?? ""),
    ]),
  ]);
}
