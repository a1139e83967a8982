/** The `chaos` command: runs the standard suite, a selection or random scenarios, and writes a report. */
import { printableJson } from "../../text.ts";
import { type CommandOutput, exitCodeOrUsage, folded, orUsage } from "../usage.ts";
import { checkAdapterCommand } from "./adapters/command.ts";
import { type Arguments, argumentsIn, DEFAULT_OUT, HELP, namedIn } from "./command-arguments.ts";
import { entriesOf } from "./compare/comparison.ts";
import { userContestant } from "./compare/contestants.ts";
import { drawScenario } from "./random.ts";
import { sideBySide, summaryIn } from "./report/side-by-side.ts";
import { ReportedRun } from "./reported-run.ts";
import { runVerdictOf } from "./run-verdict.ts";
import type { OwnScenario, Scenario } from "./scenario.ts";
import { scenariosInFile } from "./scenario-file.ts";
import { simulationObstacleTo } from "./simulated/simulated-world.ts";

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
  const args = given.file === undefined ? given : await withFile(given, given.file);
  if (!args.list)
    return args.compare === undefined ? play(args, output) : compareRuns(args.compare, args, output);
  for (const { name, title } of args.judgesLocks ? args.scripts : args.scenarios)
    output.line(`${name}\n${folded(`  ${title}`)}`);
  return 0;
}

async function withFile(args: Arguments, file: string): Promise<Arguments> {
  return { ...args, scenarios: namedIn(await scenariosInFile(file), args.only?.split(",")) };
}

async function play(args: Arguments, output: CommandOutput): Promise<number> {
  const command = repeatCommand(args, output.name);
  using reported = new ReportedRun({ ...args, title: titleOf(args), command }, output);
  const { signal } = reported;
  if (!args.judgesLocks) {
    await reported.play(chosen(args, signal), args.concurrency);
    return reported.finish().code;
  }
  const contestants = await Promise.all(
    args.locks.map(async (lock) =>
      "name" in lock ? lock : userContestant(lock, { nodes: args.nodes, signal }),
    ),
  );
  const entries = entriesOf(contestants, args.scripts, [args.seed], args.nodes);
  await reported.compare(entries, args.concurrency);
  return reported.finish({ entries, commandOf: () => command }).code;
}

/** Judges the later run again, with the earlier one as its baseline. */
function compareRuns(folders: readonly [string, string], args: Arguments, output: CommandOutput): number {
  const [before, after] = orUsage(() => [summaryIn(folders[0]), summaryIn(folders[1])] as const);
  const criteria = { limits: args.limits, baseline: before.scenarios };
  const verdict = runVerdictOf(after.scenarios, criteria);
  output.line(
    args.json
      ? printableJson({ ...verdict, before, after })
      : `${sideBySide(before, after)}\n\n${folded(verdict.headline)}`,
  );
  // The default folder has the files of the last run, which must stay.
  if (args.out === DEFAULT_OUT) return verdict.verdict === "passed" ? 0 : 1;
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
  return reported.finish().code;
}

function titleOf({ minutes, judgesLocks, file }: Arguments): string {
  if (judgesLocks) return "Locks of this project under chaos";
  if (file !== undefined) return "Chaos scenarios";
  return minutes === undefined ? "Chaos suite" : `Random chaos, ${minutes} min`;
}

function chosen(
  { scenarios, minutes, round, seed, simulated }: Arguments,
  over: AbortSignal,
): Iterable<Scenario | OwnScenario> {
  if (minutes !== undefined) {
    const drawn = rounds(seed, round ?? 1, performance.now() + minutes * 60_000, over);
    return simulated ? simulable(drawn) : drawn;
  }
  return round === undefined ? scenarios : [drawScenario(seed, round)];
}

/** Draws random scenarios as long as there is time for one more. */
function* rounds(seed: string, first: number, end: number, over: AbortSignal): Generator<Scenario> {
  for (let round = first; performance.now() < end && !over.aborted; round++) yield drawScenario(seed, round);
}

/** Most random scenarios need real servers. */
function* simulable(scenarios: Iterable<Scenario>): Generator<Scenario> {
  for (const scenario of scenarios) if (simulationObstacleTo(scenario) === undefined) yield scenario;
}

function repeatCommand(
  { only, minutes, round, seed, simulated, nodes, judgesLocks, file, adapter, limits }: Arguments,
  name: string,
): string {
  const parts = [name, ...(judgesLocks ? ["--compare"] : []), "--seed", seed];
  if (file !== undefined) parts.push("--scenarios", file);
  if (only !== undefined) parts.push("--only", only);
  if (minutes !== undefined) parts.push("--minutes", String(minutes));
  if (round !== undefined) parts.push("--round", String(round));
  for (const line of adapter) parts.push("--adapter", line);
  for (const { text } of limits) parts.push("--fail-if", text);
  if (simulated) parts.push("--simulated");
  // The URLs may carry passwords.
  if (nodes !== undefined) parts.push("--nodes", "URLS");
  const [command, ...words] = parts;
  return [command, ...words.map(forShell)].join(" ");
}

function forShell(word: string): string {
  return /^[\w./:,@=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
