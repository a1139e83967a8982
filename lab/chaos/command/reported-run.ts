/** A run of a command line: prints progress, ends at the time limit or a signal, and writes the report, the summary and JUnit. */
import { setMaxListeners } from "node:events";
import { availableParallelism } from "node:os";
import { resolve } from "node:path";

import { counted, printable, printableJson } from "../../../src/for-lab.ts";
import { linesOf } from "../../history/history.ts";
import { folded } from "../../folded.ts";
import { codeOfSignal, type CommandOutput, orUsage, whenStopped } from "../../usage.ts";
import { type Entry, estimateOf } from "../compare/comparison.ts";
import { environmentOf } from "./environment-of.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import { recordOf, type ScenarioRecord } from "../results/record.ts";
import { junitOf } from "../report/junit.ts";
import type { Presentation } from "../report/presentation.ts";
import { comparisonReportOf, reportOf, type ReportAbout } from "../report/report.ts";
import { outputAsText } from "../report/story.ts";
import { describeEvidence, describeUsed, listFailures, roughly } from "../report/words.ts";
import { DOUBT_NOTE, isDoubtful, MARKS, renderTable } from "../report/table.ts";
import type { ScenarioResult } from "../results/result.ts";
import { RunFolder } from "./run-folder.ts";
import { runEach, type RunOptions } from "../run/run-scenarios.ts";
import { summaryLines, summaryOf } from "../results/run-summary.ts";
import { type Criteria, type RunVerdict, runVerdictOf, verdictText } from "../judge/run-verdict.ts";
import type { OwnScenario } from "../definition/scenario.ts";

interface RunTerms
  extends
    Pick<ReportAbout, "title" | "seed" | "command">,
    Pick<RunOptions, "nodes" | "simulated">,
    Pick<Criteria, "limits" | "baseline" | "caveat" | "mayBeCut"> {
  readonly out: string;
  readonly json?: boolean;
  readonly timeLimitMs?: number | undefined;
  /** What to do if the time limit ends the run. */
  readonly timeAdvice?: string | undefined;
  /** The command that repeats one scenario. */
  readonly commandFor?: ((scenario: string) => string) | undefined;
  /** The scenarios test a user's application, one after the other and on the same data. */
  readonly testsApplication?: boolean;
  readonly isolatesChecks?: boolean;
  /** In place of the usual table of figures. */
  readonly table?: ((records: readonly ScenarioRecord[]) => string) | undefined;
  /** Printed before the first scenario. */
  readonly notes?: readonly string[] | undefined;
  /** Printed like the notes, and repeated in the report and the summary. */
  readonly cautions?: readonly string[];
  /** Progress shows only the scenarios that failed or got no verdict. */
  readonly isBrief?: boolean;
}

/** The limit for timelines of passed scenarios; twice this for all scenarios. A long run has more histories than fit in memory. */
const TIMELINES_MAX = 80;
/** Scripts mostly wait, so more of them run at once than other scenarios. */
const COMPARED_AT_ONCE = Math.min(12, 2 * availableParallelism());

export class ReportedRun implements Disposable {
  readonly records: ScenarioRecord[] = [];
  readonly #terms: RunTerms;
  readonly #output: CommandOutput;
  /** With --json, standard output has nothing but the summary. */
  readonly #print: CommandOutput["line"];
  readonly #about: ReportAbout;
  readonly #folder: RunFolder;
  readonly #began = monotonicMs();
  readonly #ending = new AbortController();
  readonly #timer: NodeJS.Timeout | undefined;
  readonly #stopListening: () => void;
  /** In the planned order, with gaps. */
  readonly #drawnResults: ScenarioResult[] = [];
  #timelineCount = 0;
  /** What the user's code has locked with, as last printed. */
  #used: string | undefined;
  #signalCode: number | undefined;

  constructor(terms: RunTerms, output: CommandOutput) {
    const { title, seed, command, out, json, timeLimitMs } = terms;
    this.#terms = terms;
    this.#output = output;
    this.#print = json === true ? output.error : output.line;
    this.#about = { title, startedAt: new Date().toISOString(), seed, command, environment: environmentOf() };
    this.#folder = orUsage(() => new RunFolder(resolve(out), this.#about.startedAt, seed));
    setMaxListeners(0, this.signal);
    if (timeLimitMs !== undefined)
      this.#timer = setTimeout(
        () =>
          this.#ending.abort(
            `the time limit of the run${terms.timeAdvice ? ` (${terms.timeAdvice})` : ""} was over`,
          ),
        timeLimitMs,
      );
    this.#stopListening = whenStopped((signal) => {
      this.#signalCode = codeOfSignal(signal);
      this.#ending.abort(`${signal} ended the run`);
    });
    for (const line of [
      ...(terms.caveat ? [terms.caveat] : []),
      ...(terms.notes ?? []),
      ...(terms.cautions ?? []),
      `seed ${seed}`,
    ])
      this.#print(folded(printable(line)));
  }

  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
    this.#stopListening();
  }

  play(
    scenarios: Iterable<OwnScenario>,
    concurrency?: number,
    timelinesMax: number = TIMELINES_MAX,
  ): Promise<void> {
    const offset = this.records.length;
    const finished = (result: ScenarioResult, index: number): void => {
      const repeat = result.verdict === "failed" ? this.#terms.commandFor?.(result.scenario.name) : undefined;
      const record = { ...recordOf(result), ...(repeat !== undefined && { repeat }) };
      this.records.push(record);
      this.#printProgress(record);
      if (result.verdict !== "not run") {
        const outputs = Object.entries(result.output ?? {}).map(
          ([name, lines]) => [name, outputAsText(result, lines)] as const,
        );
        this.#folder.scenario(record.name, linesOf(result.history), outputs);
        if (this.#timelineCount >= (result.verdict === "passed" ? 1 : 2) * timelinesMax) return;
        this.#timelineCount++;
      }
      this.#drawnResults[offset + index] = result;
    };
    const started = ({ name, title }: OwnScenario, index: number): void => {
      const place = Array.isArray(scenarios) ? `${index + 1} of ${scenarios.length}` : String(index + 1);
      this.say(`${place}, ${name}: ${title}`);
    };
    const inTurn = this.#terms.testsApplication === true && { started, isLast };
    const end = { over: this.signal, deadline: this.#began + (this.#terms.timeLimitMs ?? Infinity) };
    return runEach(scenarios, { ...this.#terms, ...inTurn, ...end, concurrency, finished });
  }

  /** Prints a line of progress. */
  say(words: string): void {
    this.#print(folded(printable(`${elapsed(monotonicMs() - this.#began)}  ${words}`), INDENT));
  }

  #printProgress(record: ScenarioRecord): void {
    if (this.#terms.isBrief === true && ["passed", "not run"].includes(record.verdict)) return;
    const used = describeUsed(this.records.map((each) => each.used));
    if (used !== this.#used) this.#print(folded(`${INDENT}it locks with ${used}`, INDENT));
    this.#used = used;
    // The headline counts the scenarios that had no time, of which a comparison may have a hundred.
    if (record.isCut && this.records.filter(({ isCut }) => isCut).length > SHOWN_MAX) return;
    this.#print(progressLine(record, monotonicMs() - this.#began));
  }

  /** Says how long a comparison will take. */
  announce(entries: readonly Entry[], concurrency: number = COMPARED_AT_ONCE): void {
    const { count, ms } = estimateOf(entries, concurrency);
    const isCut = ms > (this.#terms.timeLimitMs ?? Infinity);
    const rest = isCut ? " The time limit will end it earlier, with the results until then." : "";
    this.#print(
      folded(
        `This takes about ${roughly(ms)} on an idle machine: ${counted(count, "scenario")}, ${concurrency} at a time.${rest}`,
      ),
    );
  }

  /** Every figure links to a timeline, so all are kept. */
  compare(entries: readonly Entry[], concurrency: number = COMPARED_AT_ONCE): Promise<void> {
    return this.play(
      entries.map(({ scenario }) => scenario),
      concurrency,
      Infinity,
    );
  }

  /** A long run keeps only some of its results. */
  #cautionsOn(results: readonly ScenarioResult[]): string[] {
    const [shown, all] = [results.length, this.records.length];
    const part = `The tables and pictures cover ${shown} of ${counted(all, "scenario")}; summary.json has all.`;
    return [...(this.#terms.cautions ?? []), ...(shown < all ? [part] : [])];
  }

  #textOf(results: readonly ScenarioResult[]): string {
    const doubt = this.records.some(isDoubtful) ? [DOUBT_NOTE] : [];
    const lines = [...doubt, ...this.#cautionsOn(results), ...summaryLines(summaryOf(this.records))];
    return [
      this.#terms.table?.(this.records) ?? renderTable(results),
      "",
      ...lines.map((line) => folded(printable(line))),
    ].join("\n");
  }

  #printRepeatCommands(): void {
    for (const { name, repeat } of this.records.filter((record) => record.repeat).slice(0, SHOWN_MAX))
      this.#print(printable(`repeat ${name}: ${repeat}`));
  }

  /** Returns the exit code. */
  finish(present?: (results: readonly ScenarioResult[]) => Presentation): number {
    const [folder, pictured] = [this.#folder, this.#drawnResults.filter(Boolean)];
    const shown = present?.(pictured);
    const {
      locks,
      lockOf,
      settings,
      versions,
      files = {},
      text = this.#textOf(pictured),
      isComplete,
    } = { ...shown };
    const about = { ...this.#about, environment: { ...this.#about.environment, ...versions } };
    const { cautions } = this.#terms;
    const sums = summaryOf(this.records);
    // Asked again for each file, since a file that could not be written fails the run.
    const needsEveryVerdict = this.#terms.testsApplication;
    const verdict = () =>
      runVerdictOf(this.records, {
        ...this.#terms,
        needsEveryVerdict,
        locks,
        lockOf,
        settings,
        trouble: folder.trouble,
      });
    const summary = () => ({ ...verdict(), ...about, ...sums, cautions, ...shown?.summary });
    folder.close();
    for (const [name, content] of Object.entries(files)) folder.write(name, content);
    const page = shown
      ? comparisonReportOf(pictured, about, verdict(), shown)
      : reportOf(pictured, { ...about, verdicts: this.#cautionsOn(pictured) }, verdict());
    const report = folder.write("report.html", page);
    folder.write("junit.xml", junitOf(this.records, about, verdict().checks));
    folder.write("summary.json", `${JSON.stringify(summary(), undefined, 2)}\n`);
    if (this.#terms.json === true) this.#output.line(printableJson(summary()));
    this.#print(`\n${text}\n`);
    return this.#conclude(verdict(), report, isComplete);
  }

  #conclude(judged: RunVerdict, report: string, isAnswered = false): number {
    const { verdict, checks } = judged;
    if (!isAnswered || verdict === "failed") this.#print(verdictText(judged));
    this.#printRepeatCommands();
    this.#print(
      `report: ${report}\nthis run: ${this.#folder.path}\nagain, with the same seed: ${printable(this.#about.command)}`,
    );
    for (const { failure } of checks) if (failure !== undefined) this.#output.error(printable(failure));
    return this.#signalCode ?? (verdict === "passed" ? 0 : 1);
  }
}

/** Later scenarios would find the same damage in the data, or time out again waiting for a first lock. */
function isLast(result: ScenarioResult): string | undefined {
  if (result.verdict === "not run") return undefined;
  if (result.hasFailedCheck) return `the check has failed after ${result.scenario.name}`;
  return result.figures.leases === 0 ? `no lock was taken in ${result.scenario.name}` : undefined;
}

function elapsed(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`.padStart(9);
}

/** Lines of reasons that are printed for one scenario. */
const SHOWN_MAX = 5;
const INDENT = " ".repeat(24);

function progressLine(record: ScenarioRecord, elapsedMs: number): string {
  const { name, figures, measured } = record;
  const reasons = record.reasons.flatMap((text) => text.split("\n"));
  const details = [
    ...reasons.slice(0, SHOWN_MAX),
    ...(reasons.length > SHOWN_MAX ? [`and ${reasons.length - SHOWN_MAX} more`] : []),
    ...remarksOn(record),
  ];
  const lost = measured !== undefined && figures?.losses ? `, ${figures.losses} lost` : "";
  const leases = figures === undefined ? "" : ` ${counted(figures.leases, "lease")}${lost}`;
  return [
    `${elapsed(elapsedMs)}  ${signOf(record).padEnd(13)}${printable(name).padEnd(42)}${leases}`.trimEnd(),
    ...details.map((text) => folded(INDENT + printable(text), INDENT)),
  ].join("\n");
}

function remarksOn({ remedy, warning, finding, evidence }: ScenarioRecord): string[] {
  return [
    remedy && `likely remedy: ${remedy}`,
    warning && `warning: ${warning}${finding ? "" : " (no finding)"}`,
    evidence?.faults && describeEvidence(evidence),
    evidence?.met?.length && `the program had to handle ${listFailures(evidence.met)}`,
  ].flatMap((words) => words || []);
}

/** A compared lock with two holders has not passed, even if it never promised to survive that data loss. */
function signOf({ verdict, measured, figures }: ScenarioRecord): string {
  if (verdict === "passed" && measured !== undefined && Number(figures?.overlapMs) > 0) return "! excused";
  return `${MARKS[verdict]} ${verdict === "failed" ? "FAILED" : verdict}`;
}
