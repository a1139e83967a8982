/** The `chaos` command: runs the standard suite, a selection or random scenarios, and writes a report. */

import { printable, printableJson } from "../../../src/for-lab.ts";
import { folded } from "../../folded.ts";
import { type CommandOutput, exitCodeOrUsage, orUsage } from "../../usage.ts";
import { checkAdapterCommand } from "../adapters/command.ts";
import { Application, withCheck } from "../application/application.ts";
import { NO_LOCK, SUITE_MS } from "../application/suite.ts";
import { sharesData } from "../subject/subject.ts";
import { type Arguments, argumentsIn, HELP, namedIn } from "./command-arguments.ts";
import { entriesOf } from "../compare/comparison.ts";
import { userContestant } from "../compare/contestants.ts";
import { presentComparison } from "../compare/presentation.ts";
import type { ModesPlan } from "../modes/plan.ts";
import { presentModes } from "../modes/presentation.ts";
import { lengthOfPlan, trialsOf } from "../modes/trials.ts";
import { roughly } from "../report/words.ts";
import { serversUnavailable } from "../servers/redis-binary.ts";
import { guardCautions } from "./guard-cautions.ts";
import { operationsTables } from "../operations/tables.ts";
import { CONCURRENCY } from "../operations/trials.ts";
import { drawScenario } from "../definition/random.ts";
import { sideBySide } from "../report/side-by-side.ts";
import { summaryIn } from "../results/stored-summary.ts";
import { forShell, repeatCommand } from "./repeat-command.ts";
import { ReportedRun } from "./reported-run.ts";
import { runVerdictOf, verdictText } from "../judge/run-verdict.ts";
import type { OwnScenario, Scenario } from "../definition/scenario.ts";
import { scenariosInFile } from "../definition/scenario-file.ts";
import { simulationObstacleTo } from "../simulated/simulated-world.ts";

/** Resolves to the exit code. */
export function chaosCommand(args: readonly string[], output: CommandOutput): Promise<number> {
  const [first, ...rest] = args;
  return exitCodeOrUsage(
    () => (first === "check-adapter" ? checkAdapterCommand(rest, output) : run(argumentsIn(args), output)),
    output,
  );
}

async function run(given: Arguments, output: CommandOutput): Promise<number> {
  if (given.help) {
    output.line(HELP);
    return 0;
  }
  if (given.compare !== undefined) return compareRuns(given.compare, given, output);
  if (given.plan !== undefined)
    return given.list ? list(given.plan.faults, given, output) : compareModes(given.plan, given, output);
  return runSelected(given, output);
}

async function runSelected(given: Arguments, output: CommandOutput): Promise<number> {
  const application = (given.program ?? given.worker) === undefined ? undefined : new Application(given);
  const concurrency = given.concurrency ?? (given.operations ? CONCURRENCY : undefined);
  const args = { ...given, concurrency, scenarios: await scenariosOf(given, application) };
  if (!args.list) return runAndReport(args, application, output);
  return list(args.judgesLocks ? args.scripts : args.scenarios, args, output);
}

function list(
  all: readonly Pick<Scenario, "name" | "title">[],
  args: Arguments,
  output: CommandOutput,
): number {
  const listed = all.map(({ name, title }) => ({ name, title }));
  if (args.json) output.line(printableJson(listed));
  else
    for (const { name, title } of listed)
      output.line(`${printable(name)}\n${folded(`  ${printable(title)}`)}`);
  return 0;
}

async function scenariosOf(
  { file, only, check, scenarios, timeLimitMs }: Arguments,
  application: Application | undefined,
): Promise<Arguments["scenarios"]> {
  const complete = (scenario: Scenario) => withCheck(application?.complete(scenario) ?? scenario, check);
  const all =
    file === undefined
      ? application?.suite(timeLimitMs).map((scenario) => withCheck(scenario, check))
      : await scenariosInFile(file, complete);
  return all === undefined ? scenarios : namedIn(all, only?.split(","), file !== undefined);
}

/** What differs in a run that tests a user's application. */
function applicationOptions(args: Arguments, application: Application | undefined) {
  const own = args.scenarios.filter(sharesData);
  const lacksCheck = own.some(({ expect }) => expect.check === undefined);
  const isBuiltIn = application !== undefined && args.file === undefined;
  return {
    testsApplication: own.length > 0,
    isolatesChecks: args.check !== undefined,
    caveat: lacksCheck ? "Your data is not judged, only your locks: there is no --check" : undefined,
    notes: isBuiltIn ? application.notes : undefined,
    ...(own.length > 0 && { timeAdvice: "raise --time-limit, or lower the TTL" }),
    ...(isBuiltIn &&
      args.timeLimitMs === undefined && {
        timeLimitMs: SUITE_MS,
        mayBeCut: NO_LOCK,
        timeAdvice: "5 minutes; raise --time-limit, or lower the TTL",
      }),
  };
}

async function runAndReport(
  args: Arguments,
  application: Application | undefined,
  output: CommandOutput,
): Promise<number> {
  const command = repeatCommand(args, output.name);
  const hasNames = !args.judgesLocks && args.minutes === undefined && args.round === undefined;
  const commandFor = hasNames ? (only: string) => repeatCommand({ ...args, only }, output.name) : undefined;
  const terms = {
    ...args,
    ...applicationOptions(args, application),
    title: titleOf(args),
    command,
    commandFor,
    ...(args.file !== undefined && { cautions: guardCautions(args.scenarios, process.env) }),
    table: args.operations ? operationsTables : undefined,
  };
  using reported = new ReportedRun(terms, output);
  const { signal } = reported;
  if (!args.judgesLocks) {
    await reported.play(selectScenarios(args, signal), args.concurrency);
    return reported.finish();
  }
  const contestants = await Promise.all(
    args.locks.map(async (lock) =>
      "name" in lock ? lock : userContestant(lock, { nodes: args.nodes, signal }),
    ),
  );
  const entries = entriesOf(contestants, args.scripts, args.seed, args.nodes);
  reported.announce(entries, args.concurrency);
  await reported.compare(entries, args.concurrency);
  return reported.finish((results) => presentComparison(entries, results));
}

async function compareModes(plan: ModesPlan, args: Arguments, output: CommandOutput): Promise<number> {
  const canRun = serversUnavailable() === undefined;
  const length = `This takes about ${roughly(lengthOfPlan(plan))}, on servers of its own.`;
  const notes = canRun ? [[length, `Settings: ${plan.settings}.`, ...plan.notes].join(" ")] : [];
  const command = repeatCommand(args, output.name);
  using reported = new ReportedRun(
    { ...args, title: "Modes compared", command, notes, isBrief: true },
    output,
  );
  for (const fault of plan.faults) {
    if (canRun && !reported.signal.aborted) reported.say(`${fault.name}: ${fault.title}`);
    await reported.play(trialsOf(fault, plan, args.seed), plan.locks.length);
  }
  return reported.finish((results) => presentModes(plan, results));
}

/** Judges the later run again, with the earlier one as its baseline. */
function compareRuns(folders: readonly [string, string], args: Arguments, output: CommandOutput): number {
  const [before, after] = orUsage(() => [summaryIn(folders[0]), summaryIn(folders[1])] as const);
  const criteria = { limits: args.limits, baseline: before.scenarios };
  const verdict = runVerdictOf(after.scenarios, criteria);
  output.line(
    args.json
      ? printableJson({ ...verdict, before, after })
      : `${sideBySide(before, after)}\n\n${verdictText(verdict)}`,
  );
  // The default folder has the files of the last run, which must stay.
  if (!args.isOutGiven) return verdict.verdict === "passed" ? 0 : 1;
  const command = [output.name, "--compare", ...folders.map(forShell)].join(" ");
  const terms = {
    ...args,
    ...criteria,
    json: false,
    seed: after.seed ?? args.seed,
    title: "Two runs compared",
    command,
  };
  using reported = new ReportedRun(terms, { ...output, line: () => {} });
  reported.records.push(...after.scenarios);
  return reported.finish();
}

function titleOf({ minutes, judgesLocks, file, program, worker, operations }: Arguments): string {
  if (operations) return "Routine operations";
  if ((program ?? worker) !== undefined) return `${program?.join(" ") ?? worker} under chaos`;
  if (judgesLocks) return "Locks of this project under chaos";
  if (file !== undefined) return "Chaos scenarios";
  return minutes === undefined ? "Chaos suite" : `Random chaos, ${minutes} min`;
}

function selectScenarios(
  { scenarios, minutes, round, seed, simulated }: Arguments,
  over: AbortSignal,
): Iterable<Scenario | OwnScenario> {
  if (minutes !== undefined) {
    const drawn = rounds(seed, round ?? 1, performance.now() + minutes * 60_000, over);
    return simulated ? onlySimulatable(drawn) : drawn;
  }
  return round === undefined ? scenarios : [drawScenario(seed, round)];
}

/** Draws random scenarios as long as there is time for one more. */
function* rounds(seed: string, first: number, end: number, over: AbortSignal): Generator<Scenario> {
  for (let round = first; performance.now() < end && !over.aborted; round++) yield drawScenario(seed, round);
}

/** Most random scenarios need real servers. */
function* onlySimulatable(scenarios: Iterable<Scenario>): Generator<Scenario> {
  for (const scenario of scenarios) if (simulationObstacleTo(scenario) === undefined) yield scenario;
}
