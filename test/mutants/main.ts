#!/usr/bin/env node
/**
 * `npm run mutants`: puts each seeded bug into the sources, and records in found-by.json which test finds it. The command fails if a
 * bug survives all tests.
 */
import { existsSync } from "node:fs";

import { flagsOf, usage, wholeNumber } from "../../benchmarks/usage.ts";
import { type Finder, findingOf, isCurrent, readFindings, writeFindings } from "./found-by.ts";
import { Journal } from "./journal.ts";
import { editOf, type Mutant, MUTANTS } from "./mutants.ts";
import { finderInSandbox } from "./sandboxed-tests.ts";
import { nearestFirst, quickTestFiles } from "./test-bundle.ts";
import { share, TestProcess } from "./test-process.ts";
import { Vitest } from "./vitest-runs.ts";

const HELP = `npm run mutants -- [OPTIONS]

  --only TEXT   the bugs whose name, rule or file contains the text; may be repeated
  --new         the bugs that are new or have changed since their last run
  --tests NAME  a test file to try first, such as integration/scripts; may be repeated
  --dry-run     leaves found-by.json as it is
  --jobs N      bugs that are tried at the same time; default 2

The same command continues a run that was stopped, unless src/ or test/ has changed.`;

const { jobs, ...flags } = flagsOf(HELP, {
  only: { type: "string", multiple: true, default: [""] },
  new: { type: "boolean", default: false },
  tests: { type: "string", multiple: true, default: [] },
  "dry-run": { type: "boolean", default: false },
  jobs: { type: "string", default: "2" },
});

/** Only a real server runs the Lua. */
const LUA = { source: "src/node/scripts.ts", test: "integration/scripts" };

const exists = ({ file }: Finder) => existsSync(`test/${file}.test.ts`);
const named = flags.tests.map((path): Finder => ({ file: path.replace(/^test\/|\.test\.ts$/g, "") }));
for (const each of named) if (!exists(each)) usage(`--tests: there is no test/${each.file}.test.ts`);
const findings = readFindings();
const matching = MUTANTS.filter(({ name, rule, file }) =>
  flags.only.some((text) => `${rule} ${name} ${file}`.includes(text)),
);
if (matching.length === 0) usage(`--only matches no bug, got ${flags.only.join(", ")}`);
const chosen = matching.filter((bug) => !(flags.new && isCurrent(bug, findings.get(bug.name))));
const workers = Array.from({ length: wholeNumber("jobs", jobs) }, () => ({
  sandbox: new TestProcess(),
  vitest: new Vitest(),
}));
type Worker = (typeof workers)[number];

const journal = new Journal<{ finder: Finder | undefined }>(["seeded", flags]);
const counts = { found: 0, survived: 0, undecided: 0 };
console.log(`${chosen.length} bugs`);
await share(chosen, workers, tryOut);
record();
console.log(`${counts.found} found, ${counts.survived} survived, ${counts.undecided} undecided`);
if (counts.found < chosen.length) process.exitCode = 1;
if (counts.undecided === 0) journal.finish();
for (const { sandbox } of workers) sandbox.close();

async function tryOut(bug: Mutant, worker: Worker): Promise<void> {
  const result = await journal.resultOf(bug.name, async () => {
    const before = worker.vitest.inconclusive;
    const finder = await finderOf(bug, worker);
    return finder === undefined && worker.vitest.inconclusive > before ? undefined : { finder };
  });
  const finder = result?.finder;
  const verdict = result === undefined ? "undecided" : finder === undefined ? "survived" : "found";
  counts[verdict]++;
  if (finder !== undefined) findings.set(bug.name, findingOf(bug, finder));
  else if (verdict === "survived") findings.delete(bug.name);
  record();
  console.log(`${bug.rule.padEnd(8)} ${bug.name.padEnd(80)} ${finder?.file ?? verdict.toUpperCase()}`);
}

function record(): void {
  if (!flags["dry-run"]) writeFindings(findings);
}

/** The cheapest and likeliest first: the test that found the bug last, the module's own tests, the quick unit tests, then all without a server. */
async function finderOf(bug: Mutant, { sandbox, vitest }: Worker): Promise<Finder | undefined> {
  const edit = editOf(bug);
  const last = findings.get(bug.name);
  const first = [...named, ...(last?.title === undefined ? [] : [last])].filter(exists);
  const files = [last?.file, bug.file === LUA.source ? LUA.test : undefined];
  const next = [...new Set(files)].flatMap((file) => (file === undefined ? [] : { file })).filter(exists);
  const quick = quickTestsFor(bug);
  const own = quick.filter(({ file }) => bug.file === `${file.replace("unit", "src")}.ts`);
  const searches = [
    () => finderInSandbox(edit, first, sandbox),
    () => finderInSandbox(edit, [...own, ...next], sandbox),
    ...[...first, ...next].map((candidate) => () => vitest.finderOf(edit, candidate)),
    () => finderInSandbox(edit, quick, sandbox),
    () => vitest.finderOf(edit),
    () => vitest.finderOf(edit, undefined, "all"),
  ];
  for (const search of searches) {
    const finder = await search();
    if (finder !== undefined) return finder;
  }
  return undefined;
}

function quickTestsFor(bug: Mutant): Finder[] {
  const paths = nearestFirst(quickTestFiles(), bug.file);
  return paths.map((path) => ({ file: `unit/${path.slice(0, -".test.ts".length)}` }));
}
