/** `npm run mutants:random`: tests the kernel's border (docs/audit.md). Fails if a mutant outside it breaks S1, S2 or S3. */
import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";

import { orUsage, usage } from "../../benchmarks/usage.ts";
import { kernelFiles } from "../../scripts/kernel.mjs";
import { Prng } from "../../src/lab/sim/prng.ts";
import { CONTESTS, type Outcome } from "./contest.ts";
import { MUTANTS } from "./mutants.ts";
import { bundleOf, Sandbox } from "./sandbox.ts";
import { type Site, withSwitches } from "./sites.ts";
import { copyOfSources, finderOf } from "./unit-tests.ts";

const HELP = `npm run mutants:random -- [OPTIONS]

  --outside N   mutants outside the kernel; default 300, at about a second each
  --inside N    mutants inside the kernel; default 100
  --seeded N    seeded bugs of the kernel, to show what these runs can find; default 0
  --rounds N    rounds of ${CONTESTS.length} simulated runs for each; default 1
  --seed TEXT   chooses mutants and runs; default 1
  --only TEXT   only mutants whose name contains the text, such as a file; may be repeated
  --tests       give kernel mutants that pass all runs to the unit tests: up to minutes each
  --verbose     print every mutant`;

const { values } = orUsage(() =>
  parseArgs({
    options: {
      outside: { type: "string", default: "300" },
      inside: { type: "string", default: "100" },
      seeded: { type: "string", default: "0" },
      rounds: { type: "string", default: "1" },
      seed: { type: "string", default: "1" },
      only: { type: "string", multiple: true, default: [""] },
      tests: { type: "boolean", default: false },
      verbose: { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  }),
);
if (values.help) {
  console.log(HELP);
  process.exit();
}
for (const name of ["outside", "inside", "seeded", "rounds"] as const) {
  const least = name === "rounds" ? 1 : 0;
  if (!/^\d+$/.test(values[name]) || Number(values[name]) < least)
    usage(`--${name} must be an integer of at least ${least}, got "${values[name]}"`);
}

/** An endless run costs as much as ten others. */
const ENDLESS_RUNS_MAX = 2;

type Side = "outside" | "inside" | "seeded";

// Every lost lease makes an error, and no stack is ever read.
Error.stackTraceLimit = 0;
// Mutants leak listeners, and Node would warn of each.
process.removeAllListeners("warning");

const kernel = new Set(kernelFiles().map((file) => `src/${file}`));
const runs = Array.from({ length: Number(values.rounds) * CONTESTS.length }, (_, run) => run);
const bundle = await bundleOf();
/** Mutants share it, since optimised code is three times as fast. */
let warm = new Sandbox(bundle);
let copy: string | undefined;

const reachedCold = await coverage();
const reachedWarm = await coverage();
const reached = bundle.sites.filter((_, index) => reachedCold.some((sites) => sites[index] === 1));
console.log(
  `${runs.length} runs pass without a mutant, and reach ${reached.length} of ${bundle.sites.length} mutants`,
);

await tryAll("seeded", MUTANTS, async ({ file, find, replace }) => {
  const source = readFileSync(file, "utf8").replace(find, () => replace);
  return outcomeOf(new Sandbox(await bundleOf({ file, source })), runs);
});
await tryAll("outside", reached, simulate);
await tryAll("inside", reached, simulateAndTest);

/** By run: the sites that it reaches. */
async function coverage(): Promise<Uint8Array[]> {
  const all = [];
  for (const run of runs) {
    const { violation, failure } = await warm.run(run, values.seed);
    if ((violation ?? failure) !== undefined)
      throw new Error(`run ${run} fails without a mutant: ${violation ?? failure}`);
    all.push(warm.reached.slice());
    warm.reached.fill(0);
  }
  return all;
}

async function tryAll<T extends Pick<Site, "name" | "file">>(
  side: Side,
  all: readonly T[],
  tryOne: (mutant: T) => Promise<Outcome>,
): Promise<void> {
  const candidates = all
    .filter(({ file }) => kernel.has(file) === (side !== "outside"))
    .filter(({ name }) => values.only.some((text) => name.includes(text)))
    .map((mutant) => ({ mutant, order: new Prng(`${values.seed} ${mutant.name}`).next() }))
    .sort((a, b) => a.order - b.order);
  const chosen = candidates.slice(0, Number(values[side]));
  const counts = { unsafe: 0, failed: 0, passed: 0 };
  for (const { mutant } of chosen) {
    const { violation, failure } = await tryOne(mutant);
    const verdict = violation !== undefined ? "unsafe" : failure !== undefined ? "failed" : "passed";
    counts[verdict]++;
    const isLeak = side === "outside" && verdict === "unsafe";
    if (isLeak) process.exitCode = 1;
    if (values.verbose || isLeak || (side === "inside" && values.tests && verdict === "passed"))
      console.log(
        `  ${verdict} ${mutant.name}: ${(violation ?? failure ?? "no effect found").slice(0, 100)}`,
      );
  }
  const summary = `${counts.unsafe} unsafe, ${counts.failed} failed otherwise, ${counts.passed} passed`;
  if (chosen.length > 0) console.log(`${side}: ${chosen.length} of ${candidates.length} tried: ${summary}`);
}

async function simulate(site: Site): Promise<Outcome> {
  const index = bundle.sites.indexOf(site);
  // A run that never reaches the site is the run without a mutant.
  const reaching = runs.filter((run) => reachedWarm[run]?.[index] === 1);
  // A constant of a module, or code that fills a cache, runs only in a new sandbox.
  if (reaching.length === 0) return outcomeOf(new Sandbox(bundle, index), runs);
  warm.mutant = index;
  const outcome = await outcomeOf(warm, reaching);
  warm.mutant = -1;
  if ((outcome.violation ?? outcome.failure) === undefined) return outcome;
  // The mutant may have damaged the state of a module.
  const after = await outcomeOf(warm, reaching.slice(-2));
  if ((after.violation ?? after.failure) !== undefined) warm = new Sandbox(bundle);
  return outcome;
}

async function simulateAndTest(site: Site): Promise<Outcome> {
  const outcome = await simulate(site);
  if (!values.tests || (outcome.violation ?? outcome.failure) !== undefined) return outcome;
  const source = withSwitches(readFileSync(site.file, "utf8"), [site], () => "true");
  copy ??= copyOfSources();
  return { violation: undefined, failure: (await finderOf({ file: site.file, source }, copy))?.test };
}

async function outcomeOf(sandbox: Sandbox, chosen: readonly number[]): Promise<Outcome> {
  let failure: string | undefined;
  let endless = 0;
  for (const run of chosen) {
    const outcome = await sandbox.run(run, values.seed);
    if (outcome.violation !== undefined) return outcome;
    failure ??= outcome.failure;
    if (sandbox.isEndless && ++endless === ENDLESS_RUNS_MAX) break;
  }
  return { violation: undefined, failure };
}
