/** The verdict on a whole run. The exit code, JUnit, JSON and the report's first line all come from it. */
import { counted, printable } from "../../../src/for-lab.ts";
import { folded } from "../../folded.ts";
import type { LockVerdict } from "../compare/comparison.ts";
import type { Limit } from "./limits.ts";
import type { ScenarioRecord } from "../results/record.ts";
import { totalEvidence } from "../results/run-summary.ts";
import { describeMet, describeUsed, duration, tally } from "../report/words.ts";
import { failsByOverlap, twoHoldersIn, worstFirst } from "./two-holders.ts";

/** A condition on the whole run. */
export interface RunCheck {
  readonly name: string;
  /** Undefined if the condition is met. */
  readonly failure?: string | undefined;
}

export interface RunVerdict {
  readonly verdict: "passed" | "failed";
  /** The verdict, and what failed or is missing. After a pass: whether a key had two holders. */
  readonly lead: string;
  /** What else failed, who had two holders, the counts and the settings. */
  readonly details: readonly string[];
  /** Both, on one line. */
  readonly headline: string;
  readonly checks: readonly RunCheck[];
}

export interface Criteria {
  readonly limits?: readonly Limit[];
  /** The scenarios of an earlier run. */
  readonly baseline?: readonly ScenarioRecord[] | undefined;
  readonly locks?: readonly LockVerdict[] | undefined;
  /** In a comparison: the lock that a scenario tests, and the settings of all. */
  readonly lockOf?: ((scenario: string) => string | undefined) | undefined;
  readonly settings?: string | undefined;
  /** What the run cannot judge, such as data without a check. */
  readonly caveat?: string | undefined;
  /** Whether every scenario needs a verdict, as in the test of an application. */
  readonly needsEveryVerdict?: boolean | undefined;
  /** A scenario that the default time limit may cut without failing the run: the others may need all of that time. */
  readonly mayBeCut?: string | undefined;
  /** Why a file could not be written. */
  readonly trouble?: string | undefined;
}

export function runVerdictOf(records: readonly ScenarioRecord[], criteria: Criteria): RunVerdict {
  const { limits = [], baseline, trouble } = criteria;
  const gaps = gapsIn(records, criteria);
  const checks = [
    ...limits.map(({ text, exceededIn }) =>
      check(`limit ${text}`, `beyond the limit "${text}"`, exceededIn(records)),
    ),
    ...(baseline ? [check("earlier run", "worse than the earlier run", regressions(baseline, records))] : []),
    ...(trouble ? [check("complete report", "the report is incomplete", trouble)] : []),
    ...gaps,
  ];
  const failures = checks.flatMap(({ failure }) => failure ?? []);
  const wrong = failures.length + records.filter(({ verdict }) => verdict === "failed").length;
  const word =
    wrong === 0
      ? "Passed"
      : wrong === gaps.length && testsUsersCode(records, criteria)
        ? "NOT JUDGED"
        : "FAILED";
  const [what, ...others] = findingsIn(records, failures, criteria);
  const lead = `${word}: ${what}`;
  const details = [...others, ...contextOf(records, criteria, wrong === 0)];
  return {
    verdict: wrong === 0 ? "passed" : "failed",
    lead,
    details,
    headline: [lead, ...details].join("; "),
    checks,
  };
}

/** How many failed scenarios a verdict quotes, and how much of each reason. The report has the rest. */
const QUOTED = { scenarios: 3, characters: 200 };

/** The first is for the lead. `unmet`: the failed conditions on the whole run. */
function findingsIn(
  records: readonly ScenarioRecord[],
  unmet: readonly string[],
  { lockOf }: Criteria,
): string[] {
  const { answer, hasFailed, whose } = twoHoldersIn(records, lockOf);
  const reasons = records
    .filter((each) => each.verdict === "failed" && !(failsByOverlap(each) && each.reasons[0] === each.worst))
    .sort(worstFirst)
    .slice(0, QUOTED.scenarios)
    .map(({ name, reasons: [first = "a scenario failed"] }) => {
      const words = first.trim().replaceAll(/\s+/g, " ");
      return `${words.slice(0, QUOTED.characters)}${words.length > QUOTED.characters ? "…" : ""} (in ${name})`;
    });
  const causes = [...reasons, ...unmet];
  if (hasFailed) return [[answer, ...causes.slice(0, 1)].join("; "), ...causes.slice(1), ...whose];
  return [...causes, answer, ...whose];
}

function contextOf(
  records: readonly ScenarioRecord[],
  { locks, caveat, settings }: Criteria,
  hasPassed: boolean,
): string[] {
  const used = locks === undefined ? describeUsed(records.map((each) => each.used)) : undefined;
  return [
    locks === undefined ? tally(records) : tallyOfLocks(locks),
    lessonOf(records, hasPassed),
    settings ?? (used && `it locked with ${used}`),
    caveat,
    pointerToWarnings(records),
  ].filter((words) => words !== undefined);
}

/** For a terminal: the lead, and a line for each detail. */
export function verdictText({ lead, details }: RunVerdict): string {
  return [lead, ...details.map((words) => `  ${words}`)]
    .map((line) => folded(printable(line), "    "))
    .join("\n");
}

function check(name: string, lead: string, found: string | undefined): RunCheck {
  return { name, failure: found ? `${lead}: ${found}` : undefined };
}

/** The unmet conditions that say that the run is incomplete, not that anything is wrong. */
function gapsIn(
  records: readonly ScenarioRecord[],
  { locks, needsEveryVerdict, mayBeCut }: Criteria,
): RunCheck[] {
  const open = locks?.filter(({ verdict }) => verdict === "not judged").map(({ lock }) => lock);
  const gap = missingVerdicts(records, needsEveryVerdict);
  return [
    { name: "complete run", failure: gap === undefined ? whyIncomplete(records, mayBeCut) : undefined },
    { name: "every scenario judged", failure: gap && `no verdict on ${gap}` },
    { name: "every lock judged", failure: open?.[0] && `no verdict on ${open.join(", ")}` },
  ].filter(({ failure }) => failure !== undefined);
}

/** An application or a lock that was not tested to the end has not failed. */
function testsUsersCode(records: readonly ScenarioRecord[], { locks, needsEveryVerdict }: Criteria): boolean {
  return needsEveryVerdict === true || locks !== undefined || records.some(({ isUntested }) => isUntested);
}

/** The remedy for a user's code that has failed, or else what its pass is worth. */
function lessonOf(records: readonly ScenarioRecord[], hasPassed: boolean): string | undefined {
  const failed = records.find(({ remedy }) => remedy !== undefined);
  if (failed !== undefined) return `likely remedy for ${failed.name}: ${failed.remedy}`;
  const met = hasPassed ? totalEvidence(records)?.met : undefined;
  return met && describeMet(met);
}

function pointerToWarnings(records: readonly ScenarioRecord[]): string | undefined {
  const warned = records.filter(({ warning, evidence }) => warning !== undefined && evidence !== undefined);
  return warned[0] && `see the warnings of ${warned.map(({ name }) => name).join(", ")}`;
}

function missingVerdicts(records: readonly ScenarioRecord[], needsAll = false): string | undefined {
  const open = records.filter((each) => each.isUntested || (needsAll && each.verdict === "not judged"));
  return open[0] && `${open.map(({ name }) => name).join(", ")}: ${open[0].reasons[0]}`;
}

function tallyOfLocks(locks: readonly LockVerdict[]): string {
  const count = (verdict: string) => locks.filter((lock) => lock.verdict === verdict).length;
  const open = count("not judged") > 0 ? `, ${count("not judged")} not judged` : "";
  const broken = locks.filter(({ verdict }) => verdict === "broken").map(({ lock }) => lock);
  const names = broken.length > 0 ? ` (${broken.join(", ")})` : "";
  return `of ${counted(locks.length, "lock")}, ${count("holds")} held, ${count("broken")} broke${names}${open}`;
}

function whyIncomplete(records: readonly ScenarioRecord[], mayBeCut: string | undefined): string | undefined {
  if (records.every(({ verdict }) => verdict.startsWith("not "))) {
    const reasons = new Set(records.flatMap(({ reasons: [first = ""] }) => first.split("; ")));
    return `no scenario could be judged: ${[...reasons].slice(0, 3).join("; ") || "there was none"}`;
  }
  const cut = records.filter(({ isCut, name }) => isCut && name !== mayBeCut);
  return cut[0] && `${cut[0].reasons[0]} before ${counted(cut.length, "scenario")} had ended`;
}

function regressions(baseline: readonly ScenarioRecord[], records: readonly ScenarioRecord[]): string {
  const earlier = new Map(baseline.map((record) => [record.name, record]));
  return records
    .flatMap(({ name, verdict, figures }) => {
      const before = earlier.get(name);
      if (before?.verdict !== "passed" || verdict === "not judged") return [];
      if (verdict !== "passed") return `${name}: passed → ${verdict}`;
      const [was, is] = [before.figures?.unavailableMs ?? NaN, figures?.unavailableMs ?? NaN];
      // Runs differ by an expiry or a quarantine, depending on who holds the lock at the fault.
      return is > 2 * was + 3_000 ? `${name}: unavailable for ${duration(was)} → ${duration(is)}` : [];
    })
    .join(", ");
}
