#!/usr/bin/env node
/** `npm run mutants:kernel`: gives every mutant of the kernel (docs/audit.md) to the unit tests. Fails if one survives. */
import { readFileSync } from "node:fs";

import { flagsOf, usage, wholeNumber } from "../../benchmarks/usage.ts";
import { Prng } from "../../src/lab/sim/prng.ts";
import { Journal } from "./journal.ts";
import { isMatch, type KernelSite, kernelSites } from "./kernel-sites.ts";
import { NO_DIFFERENCE } from "./no-difference.ts";
import { withSwitches } from "./sites.ts";
import { codeOf, nearestFirst, quickTestFiles } from "./test-bundle.ts";
import { type Bundle, share, TestProcess, type TestRun } from "./test-process.ts";

const HELP = `npm run mutants:kernel -- [OPTIONS]

  --only TEXT   only mutants whose name contains the text, such as a file; may be repeated
  --sample N    only N of them, chosen at random; default all
  --seed TEXT   chooses the sample; default 1
  --tests TEXT  only test files whose path contains the text; may be repeated
  --jobs N      processes that run tests; default 2
  --listed      also try the mutants in test/mutants/no-difference.ts, and fail if a test finds one
  --verbose     print every mutant, and the tests that are left out

The same command continues a run that was stopped, unless src/ or test/ has changed.`;

const { jobs, verbose, ...flags } = flagsOf(HELP, {
  only: { type: "string", multiple: true, default: [""] },
  sample: { type: "string" },
  seed: { type: "string", default: "1" },
  tests: { type: "string", multiple: true, default: [""] },
  jobs: { type: "string", default: "2" },
  listed: { type: "boolean", default: false },
  verbose: { type: "boolean", default: false },
});

/** A test that needs more is left out: a survivor has to pass all the others. */
const USABLE = { stepsMax: 300_000, cpuMsMax: 5_000 };
/** With a mutant, a test that needs more counts as endless. */
const ENDLESS = { stepsMax: 10 * USABLE.stepsMax, cpuMsMax: 10 * USABLE.cpuMsMax };
/** Longer tests are tried last, which halves the CPU time of a whole run. */
const SHORT_STEPS_MAX = 20_000;

const sites = kernelSites();
const sample = sites
  .filter(({ name }) => flags.only.some((text) => name.includes(text)))
  .map((site) => ({ site, order: new Prng(`${flags.seed} ${site.name}`).next() }))
  .sort((a, b) => a.order - b.order)
  .slice(0, flags.sample === undefined ? Infinity : wholeNumber("sample", flags.sample))
  .map(({ site }) => site);
const chosen = sites.filter((site) => sample.includes(site));
if (chosen.length === 0) usage(`--only matches no mutant, got ${flags.only.join(", ")}`);
const files = quickTestFiles().filter((file) => flags.tests.some((text) => file.includes(text)));
if (files.length === 0) usage(`--tests matches no test file, got ${flags.tests.join(", ")}`);

const processes = Array.from({ length: wholeNumber("jobs", jobs) }, () => new TestProcess());
const journal = new Journal<{ finder?: string }>(["kernel", flags]);
const bundle: Bundle = { code: await codeOf(files, withItsSwitches), sites: sites.length };
/** By test file, once a mutant has needed it. */
const tests = new Map<string, Promise<TestRun[]>>();
/** By source file: the tests that have found one of its mutants, the latest first. */
const finders = new Map<string, TestRun[]>();
const intact = new Set<string>();
const counts = { found: 0, "no difference": 0, survived: 0 };
await share(chosen, processes, tryOut);
const summary = Object.entries(counts).map(([verdict, count]) => `${count} ${verdict}`);
console.log(`${chosen.length} of ${sites.length} mutants: ${summary.join(", ")}`);
journal.finish();
for (const each of processes) each.close();

function withItsSwitches(file: string): string | undefined {
  const own = sites.filter((site) => site.file === file);
  if (own[0] === undefined) return undefined;
  const first = sites.indexOf(own[0]);
  return withSwitches(readFileSync(file, "utf8"), own, (index) => `$isOn(${first + index})`);
}

/** The tests of a file that pass without a mutant. The others need files, sockets or more of vitest, or take too long. */
async function passingTests(file: string, runner: TestProcess): Promise<TestRun[]> {
  const passing: TestRun[] = [];
  for (let from = 0; ;) {
    const runs = await runner.run(bundle, { file, from, ...USABLE });
    passing.push(...runs.filter(({ index, failure }) => index >= 0 && failure === undefined));
    const last = runs.at(-1);
    if (last?.failure === undefined) return passing;
    if (verbose) console.log(`left out ${file} > ${last.name}: ${last.failure.slice(0, 100)}`);
    if (last.index < 0) return passing;
    from = last.index + 1;
  }
}

async function tryOut(site: KernelSite, runner: TestProcess): Promise<void> {
  const isListed = NO_DIFFERENCE[site.file]?.some((entry) => isMatch(entry, site)) === true;
  const { finder } =
    isListed && !flags.listed ? {} : await journal.resultOf(site.name, () => search(site, runner));
  const verdict = finder !== undefined ? "found" : isListed ? "no difference" : "survived";
  counts[verdict]++;
  const isWrong = verdict === "survived" || (verdict === "found" && isListed);
  if (isWrong) process.exitCode = 1;
  if (isWrong || verbose) console.log(`${verdict} ${site.name}: ${(finder ?? site.marked).slice(0, 200)}`);
}

/** Groups of tests, the likeliest first: the test that last found a neighbour, then file by file. Only those that reach the site can find it. */
async function* groupsFor(site: KernelSite, runner: TestProcess): AsyncGenerator<TestRun[]> {
  const mutant = sites.indexOf(site);
  const reaches = ({ reached }: TestRun) => reached[mutant] === 1;
  const proven = (finders.get(site.file) ?? []).filter(reaches);
  yield proven.slice(0, 1);
  const likely = proven.map((test) => test.file);
  for (const isLong of [false, true])
    for (const file of nearestFirst(files, site.file, likely)) {
      const passing = tests.get(file) ?? passingTests(file, runner);
      tests.set(file, passing);
      yield (await passing).filter((test) => reaches(test) && isLong === test.steps > SHORT_STEPS_MAX);
    }
}

async function search(site: KernelSite, runner: TestProcess): Promise<{ finder?: string }> {
  const mutant = sites.indexOf(site);
  for await (const group of groupsFor(site, runner)) {
    if (group[0] === undefined) continue;
    const [{ file }, only] = [group[0], group.map(({ index }) => index)];
    const last = (await runner.run(bundle, { file, mutant, only, ...ENDLESS })).at(-1);
    if (last?.failure === undefined) continue;
    const ran = group.filter(({ index }) => index <= last.index);
    await checkIntact(file, ran, runner);
    const finder = ran.filter(({ index }) => index === last.index);
    finders.set(site.file, [...new Set([...finder, ...(finders.get(site.file) ?? [])])]);
    return { finder: `${file} > ${last.name}: ${last.failure}` };
  }
  return {};
}

/** A test that depends on a skipped one would "find" every mutant. */
async function checkIntact(file: string, ran: readonly TestRun[], runner: TestProcess): Promise<void> {
  const only = ran.map(({ index }) => index);
  const key = `${file} ${only.join()}`;
  if (intact.has(key)) return;
  intact.add(key);
  const last = (await runner.run(bundle, { file, only, ...ENDLESS })).at(-1);
  if (last?.failure !== undefined)
    throw new Error(`${file} > ${last.name} fails without a mutant: ${last.failure}`);
}
