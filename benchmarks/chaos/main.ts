#!/usr/bin/env node
/** `npm run chaos:compare`: the comparison of `holdfast chaos --compare`, with more libraries, repetitions, and tables of figures. */
import { copyFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { entriesOf, type Entry, SCRIPTS, verdictsOn } from "../../src/lab/chaos/compare/comparison.ts";
import { type Contestant, isPath, userContestant } from "../../src/lab/chaos/compare/contestants.ts";
import { tableAsText, tablesOf } from "../../src/lab/chaos/compare/table.ts";
import { ReportedRun } from "../../src/lab/chaos/command/reported-run.ts";
import { repeatedFlag } from "../../src/usage.ts";
import { environmentWith, save } from "../output.ts";
import { flagsOf, orUsage, usage, wholeNumber } from "../usage.ts";
import { CONTESTANTS } from "./contestants.ts";

const NAME = "npm run chaos:compare --";
const HELP = `${NAME} [--only A,B] [--library A,B] [--adapter COMMAND] [--repeat N] [--seed S] [--json FILE] [--html FILE]

  --only A,B          only these scenarios
  --library A,B       only these libraries, or modules such as ./lock.mjs
  --adapter COMMAND   your own adapter, in place of the libraries; with --library, beside them; can be given several times
  --repeat N          runs of each library in each scenario, for medians and ranges (default 3)
  --seed S            a whole number that draws the times of the faults; each repetition takes the next (default: a new one)
  --json FILE         all figures
  --html FILE         the page (default reports/chaos-compare.html); JUnit and histories go to chaos-compare/ beside it

scenarios
${SCRIPTS.map(({ name, title }) => `  ${name.padEnd(24)} ${title}`).join("\n")}

Exit codes: 0 every lock holds, 1 a lock is broken or not judged, 2 a wrong argument.

libraries
${CONTESTANTS.map(({ name, missing }) => `  ${missing === undefined ? name : `${name.padEnd(24)} not run: ${missing}`}`).join("\n")}`;

const flags = flagsOf(HELP, {
  only: { type: "string" },
  library: { type: "string" },
  adapter: { type: "string", multiple: true, default: [] as string[] },
  repeat: { type: "string", default: "3" },
  seed: { type: "string", default: String(Math.floor(Math.random() * 1_000_000)) },
  json: { type: "string" },
  html: { type: "string", default: "reports/chaos-compare.html" },
});
const repeated = repeatedFlag(process.argv.slice(2), ["adapter"]);
if (repeated !== undefined) usage(repeated);
const only = flags.only?.split(",").map((name) => named("only", name, SCRIPTS));
const scripts = SCRIPTS.filter((script) => only?.includes(script) ?? true);
const seeds = Array.from(
  { length: wholeNumber("repeat", flags.repeat) },
  (_, round) => wholeNumber("seed", flags.seed, 0) + round,
);
const adapters = await Promise.all(flags.adapter.map((adapter) => userContestant({ adapter })));
for (const { missing } of adapters) if (missing !== undefined) usage(`--adapter: ${missing}`);
await compare(entriesOf((await libraries()).concat(adapters), scripts, seeds.map(String)));

function named<T extends { readonly name: string }>(flag: string, name: string, all: readonly T[]): T {
  return all.find((each) => each.name === name) ?? usage(`--${flag}: there is no ${JSON.stringify(name)}`);
}

async function libraries(): Promise<Contestant[]> {
  const find = async (name: string) =>
    isPath(name) && !CONTESTANTS.some((each) => each.name === name)
      ? userContestant({ module: name })
      : named("library", name, CONTESTANTS);
  if (flags.library !== undefined) return Promise.all(flags.library.split(",").map(find));
  if (adapters.length > 0) return [];
  for (const { name, missing } of CONTESTANTS)
    if (missing !== undefined) console.log(`– ${name}: not run: ${missing}`);
  return CONTESTANTS.filter(({ missing }) => missing === undefined);
}

function commandOf({ script, contestant, seed }: Entry): string {
  const adapter = flags.adapter[adapters.findIndex(({ command }) => command === contestant.command)];
  const who = adapter === undefined ? `--library "${contestant.name}"` : `--adapter "${adapter}"`;
  return `${NAME} --only ${script.name} ${who} --repeat 1 --seed ${seed}`;
}

async function compare(entries: readonly Entry[]): Promise<void> {
  const given = Object.entries(flags).flatMap(([flag, all]) =>
    [all].flat().map((value) => `--${flag} "${value}"`),
  );
  const command = [NAME, ...given].join(" ");
  const terms = {
    title: "Locks under chaos, compared",
    seed: flags.seed,
    command,
    out: join(dirname(flags.html), "chaos-compare"),
  };
  using run = orUsage(() => new ReportedRun(terms, { line: console.log, error: console.error, name: NAME }));
  const timed = entries.filter(({ script }) => script.isTimed);
  await run.compare(entries.filter((entry) => !timed.includes(entry)));
  await run.compare(timed, 1);
  const tables = tablesOf(run.played(entries));
  for (const table of tables) console.log(`\n${tableAsText(table)}`);
  const { code, report } = run.finish({ entries, commandOf });
  process.exitCode = code;
  copyFileSync(report, flags.html);
  if (flags.json === undefined) return;
  const environment = { ...environmentWith(), ...run.about.environment };
  const verdicts = verdictsOn(run.played(entries)).map(({ lock, seed, ...rest }) => ({
    library: lock,
    seed: seed && Number(seed),
    ...rest,
  }));
  const scenarios = tables.map(({ script: { name, title, figures = {} }, rows }) => ({
    scenario: name,
    title,
    figures,
    libraries: Object.fromEntries(rows.map((row) => [row.name, row.notRun ? undefined : row.figures])),
    notRun: Object.fromEntries(rows.map((row) => [row.name, row.notRun])),
  }));
  save(flags.json, { environment, seeds, verdicts, scenarios });
}
