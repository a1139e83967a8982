#!/usr/bin/env node
/** `npm run mutants`: generates small changes of the library, and asks three questions about them. test/README.md explains them. */
import { flagsOf, usage, wholeNumber } from "../../benchmarks/usage.ts";
import { kernelFiles, trustedFiles } from "../../scripts/kernel.mjs";
import { filesIn } from "../../scripts/sources.mjs";
import { Prng } from "../../lab/sim/prng.ts";
import { SEED } from "../harness/seed.ts";
import { share } from "../harness/share.ts";
import { EQUIVALENT } from "./equivalent.ts";
import { type Site, sitesIn, slips, weakenings } from "./sites.ts";
import { described, type Failure, Suite } from "./suite.ts";
import { exceedsLimit, TestProcess } from "./test-process.ts";
import { UNSAFE } from "./unsafe.ts";

const HELP = `npm run mutants -- [OPTIONS]

  --ask NAME    only this question; may be repeated
                  kernel   a test fails for each mutant of the kernel
                  unsafe   the scripts show each unsafe kind of bug as two holders, a wrong fence or a revived lease
                  outside  they show none for a sample of mutants outside the kernel
  --only TEXT   only the functions whose name or file contains the text; may be repeated
  --tests TEXT  only test files whose path contains the text; may be repeated
  --recount     try every test on the mutants that equivalent.ts explains, to find a count that is too high
  --outside N   the size of the sample, which HOLDFAST_SEED chooses; default 100
  --jobs N      processes that run tests; default 2
  --verbose     print every function, and the tests that are left out`;

const QUESTIONS = { kernel, unsafe, outside };
const flags = flagsOf(HELP, {
  ask: { type: "string", multiple: true, default: Object.keys(QUESTIONS) },
  only: { type: "string", multiple: true, default: [""] },
  tests: { type: "string", multiple: true, default: [""] },
  recount: { type: "boolean", default: false },
  outside: { type: "string", default: "100" },
  jobs: { type: "string", default: "2" },
  verbose: { type: "boolean", default: false },
});

/** How a script reports two holders, a fence that is smaller or repeated, or a lease that goes on after another holder. */
const VIOLATION = /\bS[1238]: /;
/** A surviving mutant has to pass every test that reaches it, so longer ones are left out. */
const QUICK_STEPS = 300_000;
/** Enough for any script about safety. */
const LONG_STEPS = 20_000_000;
/** An endless test costs as much as ten others, so a mutant's search ends after this many. */
const ENDLESS_TESTS_MAX = 2;
/** The folder whose virtual clock the simulator runs on. */
const NOT_THE_LOCK = /^src\/clock\//;
/** A slip there changes who gets a key next, or when. */
const ONLY_FAIRNESS = "src/table/lua/5-lines.lua";
/** The starts of the paths of the tests that must find the kernel's mutants. */
const KERNEL_TESTS = [
  "test/kernel",
  "test/unit/clock",
  "test/unit/cluster",
  "test/unit/lease/lock-keys",
  "test/unit/locker/rendezvous",
  "test/unit/mandate",
  "test/unit/options/safety-terms",
  "test/unit/redis/sentinel/witnesses",
  "test/unit/table",
];
const LUA_TESTS = ["test/kernel/table"];

const isWholeRun = flags.only.includes("");
const kernelSources = kernelFiles().map((file) => `src/${file}`);
const runners = Array.from({ length: wholeNumber("jobs", flags.jobs) }, () => new TestProcess());
let judged = 0;

for (const name of flags.ask)
  if (!Object.hasOwn(QUESTIONS, name)) usage(`--ask must be kernel, unsafe or outside, got ${name}`);
for (const [name, ask] of Object.entries(QUESTIONS)) if (flags.ask.includes(name)) await ask();
for (const runner of runners) runner.close();
if (judged === 0) usage(`--only matches no mutant that a test reaches, got ${flags.only.join(", ")}`);

/** A mutant that changes nothing always survives. So a function is guarded if no more survive than equivalent.ts explains. */
async function kernel(): Promise<void> {
  const sources = kernelSources.filter((file) => file !== ONLY_FAIRNESS);
  const inTypeScript = sources.filter((file) => file.endsWith(".ts"));
  const inLua = sources.filter((file) => file.endsWith(".lua"));
  const owners = [
    ...(await guard("TypeScript", inTypeScript, KERNEL_TESTS)),
    // A switch in the Lua would add steps to every simulation, and a mutant that changes nothing would have to pass them all.
    ...(await guard("Lua", inLua, LUA_TESTS)),
  ];
  for (const owner of isWholeRun ? Object.keys(EQUIVALENT) : [])
    if (!owners.includes(owner)) fail(`test/mutants/equivalent.ts explains ${owner}, which has no mutants`);
}

/** Returns the functions that it has judged. */
async function guard(
  language: string,
  sources: readonly string[],
  folders: readonly string[],
): Promise<string[]> {
  const allSites = sources.flatMap((file) => sitesIn(file, slips));
  const sites = allSites.filter(isChosen);
  if (sites.length === 0) return [];
  const suite = new Suite(testFiles(...folders), allSites, { stepsMax: QUICK_STEPS });
  const owners = [...new Set(sites.map(({ owner }) => owner))];
  let survived = 0;
  await share(owners, runners, async (owner, runner) => {
    const own = sites.filter((site) => site.owner === owner);
    const explained = (EQUIVALENT[owner] ?? []).reduce((sum, [count]) => sum + count, 0);
    const survivors = await suite.survivorsOf(own, flags.recount ? 0 : explained, runner);
    survived += survivors.length;
    const verdict = `${owner}: ${survivors.length} survived of ${own.length}`;
    if (survivors.length === explained) return note(verdict);
    fail(`${verdict}, and test/mutants/equivalent.ts explains ${explained}`);
    for (const { name, text } of survivors)
      console.log(`  ${name}: ${text.replaceAll(/\s+/g, " ").slice(0, 100)}`);
  });
  summarize(
    suite,
    sites,
    `kernel, ${language}: tests find ${sites.length - survived} of ${sites.length} mutants`,
  );
  return owners;
}

async function unsafe(): Promise<void> {
  const guarding = [".ts", ".lua"]
    .flatMap((ending) => filesIn("src", ending, "."))
    .flatMap((file) => sitesIn(file, weakenings, slips))
    .filter(({ owner }) => Object.hasOwn(UNSAFE, owner));
  const sitesOf = (owner: string) => guarding.filter((site) => site.owner === owner);
  const kinds = Object.entries(UNSAFE).filter(([owner]) => isWholeRun || sitesOf(owner).some(isChosen));
  let shown = 0;
  // A switch in the Lua is a command, which would slow down the scripts for every other kind too.
  for (const isLua of [false, true]) {
    const isInLanguage = (owner: string) => owner.includes(".lua") === isLua;
    const own = kinds.filter(([owner]) => isInLanguage(owner));
    const switches = guarding.filter(({ owner }) => isInLanguage(owner));
    const titles = own.map(([, [, script]]) => script);
    const suite = new Suite(testFiles("test/scripted", "test/kernel/promises"), switches, {
      stepsMax: LONG_STEPS,
      titles,
    });
    await share(own, runners, async ([owner, [kind, script]], runner) => {
      const sites = sitesOf(owner);
      for (const site of sites) {
        const violation = await violationIn(suite.failuresWith(site, runner, script));
        if (violation === undefined) continue;
        shown++;
        return note(`shown that ${kind}, by ${site.name}: ${described(violation)}`);
      }
      fail(`"${script}" doesn't show that ${kind}, with any of the ${sites.length} mutants of ${owner}`);
    });
    noteLeftOut(suite);
  }
  judged += kinds.length;
  console.log(`unsafe: the scripts show ${shown} of ${kinds.length} kinds of bug`);
}

async function outside(): Promise<void> {
  const audited = new Set([...kernelFiles(), ...trustedFiles()].map((file) => `src/${file}`));
  const sites = filesIn("src", ".ts", ".")
    .filter((file) => !audited.has(file) && !NOT_THE_LOCK.test(file))
    .flatMap((file) => sitesIn(file, slips))
    .filter(isChosen);
  const suite = new Suite(testFiles("test/scripted/safety"), sites, { stepsMax: LONG_STEPS });
  const shuffled = sites
    .map((site) => ({ site, order: new Prng(`${SEED} ${site.name}`).next() }))
    .sort((a, b) => a.order - b.order);
  const size = wholeNumber("outside", flags.outside);
  const sample: Site[] = [];
  await share(shuffled, runners.slice(0, 1), async ({ site }, runner) => {
    if (sample.length < size && (await suite.isReached(site, runner))) sample.push(site);
  });
  let safe = 0;
  await share(sample, runners, async (site, runner) => {
    const violation = await violationIn(suite.failuresWith(site, runner));
    if (violation === undefined) safe++;
    else fail(`unsafe outside the kernel, with HOLDFAST_SEED=${SEED}: ${site.name}: ${described(violation)}`);
  });
  summarize(suite, sample, `outside: ${safe} of ${sample.length} mutants keep S1 to S3 and S8`);
}

async function violationIn(failures: AsyncIterable<Failure>): Promise<Failure | undefined> {
  let endless = 0;
  for await (const failure of failures) {
    if (VIOLATION.test(failure.failure)) return failure;
    if (exceedsLimit(failure) && ++endless === ENDLESS_TESTS_MAX) break;
  }
  return undefined;
}

function isChosen({ file, owner }: Site): boolean {
  return flags.only.some((text) => file.includes(text) || owner.includes(text));
}

function testFiles(...folders: readonly string[]): string[] {
  const files = filesIn("test", ".test.ts", ".")
    .filter((file) => folders.some((folder) => file.startsWith(folder)))
    .filter((file) => flags.tests.some((text) => file.includes(text)));
  if (files.length === 0)
    usage(`no test in ${folders.join(" or ")} matches --tests ${flags.tests.join(", ")}`);
  return files;
}

function summarize(suite: Suite, subjects: readonly unknown[], summary: string): void {
  judged += subjects.length;
  noteLeftOut(suite);
  console.log(summary);
}

function noteLeftOut({ leftOut }: Suite): void {
  for (const test of leftOut) note(`left out ${described(test)}`);
}

function note(line: string): void {
  if (flags.verbose) console.log(line);
}

function fail(line: string): void {
  console.log(line);
  process.exitCode = 1;
}
