#!/usr/bin/env node
/**
 * `npm run mutants:random`: tests the kernel's border (docs/audit.md). The same runs must find the unsafe seeded bugs inside the kernel,
 * and no violation of S1, S2 or S3 by a random mutant outside it.
 */
import { flagsOf, usage, wholeNumber } from "../../benchmarks/usage.ts";
import { kernelFiles } from "../../scripts/kernel.mjs";
import { Prng } from "../../src/lab/sim/prng.ts";
import { Journal } from "./journal.ts";
import { editOf, type Mutant } from "./mutants.ts";
import { type Outcome, RUNS } from "./runs.ts";
import { bundleOf, Sandbox } from "./sandbox.ts";
import type { Site } from "./sites.ts";
import { ASSERTED, HARMLESS, kernelBugs, OUT_OF_REACH, UNSAFE } from "./unsafe.ts";

const HELP = `npm run mutants:random -- [OPTIONS]

  --seeded N    seeded bugs of the kernel that can break S1 to S3; default all
  --harmless N  seeded bugs of the kernel that are listed as unable to; default 0
  --outside N   random mutants outside the kernel; default 300
  --rounds N    rounds of ${RUNS.length} simulated runs for each, at one or two seconds a round; default 1
  --seed TEXT   chooses mutants and runs; default 1
  --only TEXT   only mutants whose name or file contains the text; may be repeated
  --verbose     print every mutant

The same command continues a run that was stopped, unless src/ or test/ has changed.`;

const { verbose, ...values } = flagsOf(HELP, {
  seeded: { type: "string", default: String(kernelBugs().length) },
  harmless: { type: "string", default: "0" },
  outside: { type: "string", default: "300" },
  rounds: { type: "string", default: "1" },
  seed: { type: "string", default: "1" },
  only: { type: "string", multiple: true, default: [""] },
  verbose: { type: "boolean", default: false },
});
for (const name of ["seeded", "harmless", "outside"] as const) wholeNumber(name, values[name], 0);

/** An endless run costs as much as ten others. */
const ENDLESS_RUNS_MAX = 2;

interface Run {
  readonly name: string;
  readonly seed: string;
}

// Every lost lease makes an error, and no stack is ever read.
Error.stackTraceLimit = 0;
// Mutants leak listeners, and Node would warn of each.
process.removeAllListeners("warning");

const runs = Array.from({ length: wholeNumber("rounds", values.rounds) }, (_, round) =>
  RUNS.map((name): Run => ({ name, seed: `${values.seed} ${round}` })),
).flat();
const bundle = await bundleOf();
if (![...kernelBugs(), ...bundle.sites].some(isChosen))
  usage(`--only matches no mutant, got ${values.only.join(", ")}`);
const journal = new Journal<Result>(["random", values]);
/** Mutants share it, since optimised code is three times as fast. */
let warm = new Sandbox(bundle);

const reachedCold = await coverage();
const reachedWarm = await coverage();
const reached = bundle.sites.filter((_, index) => reachedCold.some((sites) => sites[index] === 1));
console.log(
  `${runs.length} runs pass without a mutant, and reach ${reached.length} of ${bundle.sites.length} mutants`,
);

await trySeeded();
await tryHarmless();
await tryOutside();
journal.finish();

function isChosen({ name, file }: Mutant | Site): boolean {
  return values.only.some((text) => name.includes(text) || file.includes(text));
}

/** By run: the sites that it reaches. */
async function coverage(): Promise<Uint8Array[]> {
  const all = [];
  for (const { name, seed } of runs) {
    const finding = findingOf(await warm.run(name, seed));
    if (finding !== undefined)
      throw new Error(`a run with the seed "${seed}" fails without a mutant: ${finding}`);
    all.push(warm.reached.slice());
    warm.reached.fill(0);
  }
  return all;
}

async function trySeeded(): Promise<void> {
  const reachable = kernelBugs().filter(({ name }) => UNSAFE.includes(name) || name in ASSERTED);
  const { tried, of } = await tryAll(reachable, values.seeded, ["missed"], async (bug) => {
    const assertion = ASSERTED[bug.name];
    const isAsserted = (failure: string) => assertion !== undefined && failure.includes(`bug: ${assertion}`);
    const outcome = await simulateBug(bug, ({ failures }) => failures.some(isAsserted));
    if (outcome.violation !== undefined) return ["unsafe", outcome.violation];
    const failure = outcome.failures.find(isAsserted);
    return failure === undefined ? ["missed", findingOf(outcome)] : ["asserted", failure];
  });
  if (tried === 0) return;
  const beyond = Object.values(OUT_OF_REACH).flatMap((bugs) => Object.keys(bugs)).length;
  console.log(
    `seeded: ${tried} of ${reachable.length} tried: ${of("unsafe")} unsafe, ${of("asserted")} ended by an assertion, ${of("missed")} missed; ${beyond} more are out of the simulation's reach`,
  );
}

/** Checks the list in unsafe.ts the other way round. */
async function tryHarmless(): Promise<void> {
  const names = Object.values(HARMLESS).flat();
  const bugs = kernelBugs().filter(({ name }) => names.includes(name));
  const { tried, of } = await tryAll(bugs, values.harmless, ["unsafe"], (bug) =>
    simulateBug(bug).then(verdictOf),
  );
  if (tried > 0) console.log(`harmless: ${tried} of ${bugs.length} tried: ${of("unsafe")} unsafe`);
}

async function tryOutside(): Promise<void> {
  const kernel = new Set(kernelFiles().map((file) => `src/${file}`));
  const sites = reached.filter(({ file }) => !kernel.has(file));
  const { tried, of } = await tryAll(sites, values.outside, ["unsafe"], (site) =>
    simulate(site).then(verdictOf),
  );
  if (tried === 0) return;
  console.log(
    `outside: ${tried} of ${sites.length} tried: ${of("unsafe")} unsafe, ${of("breach")} broke a semaphore's count or re-entry, ${of("failed")} failed otherwise, ${of("passed")} passed`,
  );
}

type Verdict = "unsafe" | "asserted" | "missed" | "breach" | "failed" | "passed";
type Result = readonly [verdict: Verdict, finding: string | undefined];

/** Tries a sample, and counts its verdicts. The `wrong` ones fail the command. */
async function tryAll<T extends Mutant | Site>(
  all: readonly T[],
  count: string,
  wrong: readonly Verdict[],
  tryOne: (mutant: T) => Promise<Result>,
): Promise<{ tried: number; of: (verdict: Verdict) => number }> {
  const chosen = all
    .filter(isChosen)
    .map((mutant) => ({ mutant, order: new Prng(`${values.seed} ${mutant.name}`).next() }))
    .sort((a, b) => a.order - b.order)
    .slice(0, Number(count));
  const verdicts: Verdict[] = [];
  for (const { mutant } of chosen) {
    const [verdict, finding] = await journal.resultOf(mutant.name, () => tryOne(mutant));
    verdicts.push(verdict);
    if (wrong.includes(verdict)) process.exitCode = 1;
    if (verbose || wrong.includes(verdict) || verdict === "breach")
      console.log(`  ${verdict} ${mutant.name}: ${finding?.slice(0, 120) ?? "no effect found"}`);
  }
  return { tried: chosen.length, of: (verdict) => verdicts.filter((each) => each === verdict).length };
}

function findingOf({ violation, breach, failures }: Outcome): string | undefined {
  return violation ?? breach ?? failures[0];
}

function verdictOf(outcome: Outcome): Result {
  const finding = findingOf(outcome);
  if (outcome.violation !== undefined) return ["unsafe", finding];
  if (outcome.breach !== undefined) return ["breach", finding];
  return [finding === undefined ? "passed" : "failed", finding];
}

async function simulateBug(bug: Mutant, isEnough?: IsEnough): Promise<Outcome> {
  return outcomeOf(new Sandbox(await bundleOf(editOf(bug))), runs, isEnough);
}

async function simulate(site: Site): Promise<Outcome> {
  const index = bundle.sites.indexOf(site);
  // A run that never reaches the site is the run without a mutant.
  const reaching = runs.filter((_, run) => reachedWarm[run]?.[index] === 1);
  // A constant of a module, or code that fills a cache, runs only in a new sandbox.
  if (reaching.length === 0) return outcomeOf(new Sandbox(bundle, index), runs);
  warm.mutant = index;
  const outcome = await outcomeOf(warm, reaching);
  warm.mutant = -1;
  if (findingOf(outcome) === undefined) return outcome;
  // The mutant may have damaged the state of a module.
  if (findingOf(await outcomeOf(warm, reaching.slice(-2))) !== undefined) warm = new Sandbox(bundle);
  return outcome;
}

type IsEnough = (outcome: Outcome) => boolean;

async function outcomeOf(sandbox: Sandbox, chosen: readonly Run[], isEnough?: IsEnough): Promise<Outcome> {
  const failures: string[] = [];
  let breach: string | undefined;
  let endless = 0;
  for (const { name, seed } of chosen) {
    const outcome = await sandbox.run(name, seed);
    if (outcome.violation !== undefined || isEnough?.(outcome) === true) return outcome;
    breach ??= outcome.breach;
    failures.push(...outcome.failures);
    if (sandbox.isEndless && ++endless === ENDLESS_RUNS_MAX) break;
  }
  return { breach, failures };
}
