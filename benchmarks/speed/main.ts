/**
 * `npm run bench`: what a lock costs, for this library and the others, each in a process of its own, on the same nodes, in interleaved rounds
 * of one run. Nothing here decides a test.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { availableParallelism, loadavg } from "node:os";
import { dirname } from "node:path";

import { environmentOf } from "../../src/lab/chaos/environment-of.ts";
import { columns, minuteOf } from "../columns.ts";
import { LIBRARIES, versionOf } from "../../src/lab/chaos/compare/libraries.ts";
import { flagsOf, usage } from "../usage.ts";
import { leftOut, overview } from "./overview.ts";
import { benchPage } from "./page.ts";
import { type Rated, rated } from "./ratios.ts";
import { type Row, type Scale, SUITES } from "./suites.ts";
import { LEGEND, smallCurve, summaryOf } from "./summary.ts";
import { watchOwnStalls } from "../../src/lab/chaos/machine/stalls.ts";
import { lengthOf, type Span } from "../../src/lab/history/spans.ts";

const HELP = `npm run bench -- [--quick] [--json FILE] [--html FILE]
    compares all libraries in one table, within three minutes

npm run bench -- --suite A,B|all [--nodes 1,3,5] [--quick] [--json FILE] [--html FILE]
    measures some suites, or all in half an hour, also beside bare commands

  --quick      fewer rounds
  --nodes N,M  the numbers of servers
  --json FILE  all figures
  --html FILE  the page with the plots (default reports/bench.html)

suites
${Object.entries(SUITES)
  .map(([name, { title }]) => `  ${name.padEnd(12)} ${title}`)
  .join("\n")}`;

/** Three minutes, with the start of everything and a last round that takes longer than the one before. */
const [OVERVIEW_MS, QUICK_OVERVIEW_MS] = [150_000, 75_000];

const FULL: Scale = {
  nodes: [1, 3, 5],
  concurrencies: [1, 3, 10, 50, 200, 1_000],
  rounds: 10,
  pairs: 300,
  loadMs: 800,
  leases: 10_000,
  shardCounts: [1, 2, 4, 8, 16],
};
const QUICK: Scale = {
  ...FULL,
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
  quick: { type: "boolean", default: false },
  json: { type: "string" },
  html: { type: "string", default: "reports/bench.html" },
});
await bench();
// Some libraries leave timers and reconnecting clients behind.
process.exit();

async function bench(): Promise<void> {
  if (values.suite === undefined && values.nodes !== undefined) usage("--nodes needs --suite");
  const names = values.suite === "all" ? Object.keys(SUITES) : values.suite?.split(",");
  const unknown = names?.find((name) => !(name in SUITES));
  if (unknown !== undefined) usage(`--suite: there is no ${JSON.stringify(unknown)}`);
  const nodes = (values.nodes ?? "1,3,5").split(",").map(Number);
  if (!nodes.every((size) => Number.isInteger(size) && size >= 1 && size <= 15))
    usage(`--nodes must be numbers from 1 to 15, got ${JSON.stringify(values.nodes)}`);
  const environment = { measured: minuteOf(new Date()), ...environmentOf(), ...versions() };
  const [loadBefore = 0] = loadavg();
  const stalls: Span[] = [];
  watchOwnStalls((stall) => stalls.push(stall));
  const rows = await (names === undefined
    ? compare()
    : runSuites(names, { ...(values.quick ? QUICK : FULL), nodes }, environment));
  // Without a suite this process is idle, so its stalls come from other programs.
  const isNoisy =
    names === undefined &&
    (lengthOf(...stalls) > 0.01 * performance.now() || loadBefore > availableParallelism());
  const warning = "This machine is too noisy to recommend a library. Measure again when it is idle.";
  if (isNoisy) console.log(`\n${warning}`);
  write(rows, { ...environment, ...(isNoisy && { warning }) });
}

async function compare(): Promise<readonly Row[]> {
  const rows: Row[] = [];
  const budgetMs = values.quick ? QUICK_OVERVIEW_MS : OVERVIEW_MS;
  process.stderr.write(`measures for about ${Math.round(budgetMs / 1_000)} s\n`);
  const rounds = await overview(budgetMs, (row) => rows.push(row));
  const method =
    rounds === 0 ? "Not everything could be measured in time." : `Rounds of each: ${rounds} or more.`;
  console.log(`${summaryOf(rows)}\n\n${LEGEND}\n${method}\n\n${smallCurve(rows)}`);
  return rows;
}

async function runSuites(
  names: readonly string[],
  scale: Scale,
  environment: Readonly<Record<string, string>>,
): Promise<readonly Row[]> {
  console.log(
    Object.entries(environment)
      .map(([name, value]) => `${name} ${value}`)
      .join(" · "),
  );
  const rows: Row[] = [];
  for (const name of names) {
    process.stderr.write(`${name}\n`);
    const found: Row[] = [];
    await SUITES[name]?.run(scale, (row) => found.push(row)).catch(leftOut);
    console.log(`\n${name}: ${SUITES[name]?.title ?? ""}\n${tableOf(rated(found))}`);
    rows.push(...found);
  }
  return rows;
}

function versions(): Record<string, string> {
  return Object.fromEntries(LIBRARIES.map((name) => [name, versionOf(name)]));
}

function tableOf(rows: readonly Rated[]): string {
  const figures = [...new Set(rows.flatMap(({ row }) => Object.keys(row.figures)))];
  const head = ["", "nodes", "at", ...figures, "÷ best peer", "÷ floor", "÷ pipelined floor"];
  return columns([
    head,
    ...rows.map(({ row, toBestPeer, toFloor, toPipelinedFloor }) => [
      row.name,
      String(row.nodes),
      row.at,
      ...figures.map((name) => rounded(row.figures[name])),
      ...[toBestPeer, toFloor, toPipelinedFloor].map((ratio) => ratio?.toFixed(2) ?? ""),
    ]),
  ]);
}

function rounded(value: number | undefined): string {
  if (value === undefined || Number.isNaN(value)) return "";
  return value < 10 ? value.toFixed(1) : value.toFixed(0);
}

function write(rows: readonly Row[], environment: Readonly<Record<string, string>>): void {
  mkdirSync(dirname(values.html), { recursive: true });
  writeFileSync(values.html, benchPage(rows, environment));
  console.log(`\npage: ${values.html}`);
  if (values.json !== undefined)
    writeFileSync(values.json, `${JSON.stringify({ environment, rows: rated(rows) }, undefined, 2)}\n`);
}
