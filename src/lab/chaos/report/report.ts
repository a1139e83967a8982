/**
 * The report of a run: one self-contained page, readable in light and dark, on paper and on a telephone. The page shows the expectations,
 * the outcomes and their times.
 */
import { recordOf } from "../record.ts";
import type { PlayedScenario, ReportedScenario } from "../result.ts";
import { legend } from "./legend.ts";
import { type Content, type Markup, tag } from "./markup.ts";
import { facts, figureCell, pageOf, wideTable } from "./page.ts";
import { rankings } from "./rankings.ts";
import { eventsOf } from "./spans.ts";
import { STYLE } from "./style.ts";
import { cellsOf, COLUMNS } from "./table.ts";
import { timelineOf } from "./timeline.ts";
import { outcomeInWords } from "./words.ts";

export interface ReportAbout {
  readonly title: string;
  /** The time as ISO 8601. */
  readonly startedAt: string;
  readonly seed: string;
  /** The command that repeats the run. */
  readonly command: string;
  readonly environment: Readonly<Record<string, string>>;
  /** A sentence about each lock, if locks were compared. */
  readonly verdicts?: readonly string[] | undefined;
}

/** How many faults and failures the page lists. */
const LISTED_MAX = 60;

export function renderReport(results: readonly ReportedScenario[], about: ReportAbout): string {
  const finished = results.filter((result): result is PlayedScenario => result.verdict !== "not run");
  return pageOf(
    `${about.title}: ${verdictOf(results)}`,
    STYLE,
    head(results, about),
    tag("main", {}, summary(results), figures(finished), legend(), finished.map(sectionOf)),
  );
}

function head(results: readonly ReportedScenario[], about: ReportAbout): Markup {
  const { title, startedAt, command, environment, verdicts = [] } = about;
  const hasFailed = results.some(({ verdict }) => verdict === "failed");
  return tag(
    "header",
    {},
    tag("h1", {}, title),
    tag("p", { class: hasFailed ? "verdict failed" : "verdict" }, verdictOf(results)),
    verdicts.map((words) => tag("p", {}, words)),
    failedList(results),
    spoiltList(results),
    facts({ ...environment, began: startedAt, seed: about.seed }),
    tag("p", { class: "again" }, "Run it again: ", tag("code", {}, command)),
  );
}

/** What failed is not searched for among all that passed. */
function failedList(results: readonly ReportedScenario[]): Content {
  const failed = results.filter(({ verdict }) => verdict === "failed").slice(0, LISTED_MAX);
  if (failed.length === 0) return undefined;
  const links = failed.map(({ scenario: { name } }, index) => [index > 0 ? ", " : "", linkTo(name)]);
  return tag("p", { class: "again" }, "Failed: ", links);
}

/** What the machine has spoilt, and how. */
function spoiltList(results: readonly ReportedScenario[]): Content {
  return results
    .slice(0, LISTED_MAX)
    .map((result) =>
      result.verdict === "not judged"
        ? tag(
            "p",
            { class: "again" },
            "Not judged: ",
            linkTo(result.scenario.name),
            `: ${result.reason ?? ""}`,
          )
        : undefined,
    );
}

function linkTo(name: string): Markup {
  return tag("a", { href: `#${anchorOf(name)}` }, name);
}

function verdictOf(results: readonly ReportedScenario[]): string {
  const count = (verdict: ReportedScenario["verdict"]) =>
    results.filter((result) => result.verdict === verdict).length;
  const parts = [`${count("passed")} passed`, `${count("failed")} failed`];
  for (const other of ["not judged", "not run"] as const)
    if (count(other) > 0) parts.push(`${count(other)} ${other}`);
  return parts.join(", ");
}

function summary(results: readonly ReportedScenario[]): Markup {
  return tag(
    "section",
    {},
    tag("h2", {}, "Summary"),
    wideTable(["scenario", "", ...COLUMNS], results.map(rowOf)),
  );
}

function rowOf(result: ReportedScenario): Markup {
  const { verdict, scenario } = result;
  const cells = cellsOf(result);
  const link = cells === undefined ? scenario.name : linkTo(scenario.name);
  return tag(
    "tr",
    { class: verdict.replace(" ", "-") },
    tag("th", { scope: "row" }, link, tag("small", {}, scenario.title)),
    tag("td", { class: "mark" }, verdict),
    result.verdict === "not run"
      ? tag("td", { colspan: COLUMNS.length, class: "reason" }, result.reason)
      : (cells ?? []).map((cell, index) => figureCell(COLUMNS[index] ?? "", cell)),
  );
}

function anchorOf(name: string): string {
  return `s-${name.replace(/[^\w-]/g, "-")}`;
}

function figures(finished: readonly PlayedScenario[]): Content {
  if (finished.length === 0) return undefined;
  return tag("section", {}, tag("h2", {}, "Where it took longest"), rankings(finished, linkTo));
}

function sectionOf(result: PlayedScenario): Markup {
  const { scenario, verdict } = result;
  return tag(
    "section",
    { id: anchorOf(scenario.name), class: `scenario ${verdict.replace(" ", "-")}` },
    tag("h2", {}, scenario.name, " ", tag("span", { class: "mark" }, verdict)),
    tag("p", { class: "title" }, scenario.title),
    wrongOf(result),
    timelineOf(result),
    tag(
      "details",
      {},
      tag("summary", {}, "What was expected, and the faults"),
      expectationsOf(result),
      faultsOf(result),
    ),
  );
}

function wrongOf(result: PlayedScenario): Content {
  const { reasons } = recordOf(result);
  const [why, ...rest] = reasons;
  const lines =
    result.verdict === "not judged" ? [`Not judged: ${why}. It would have failed:`, ...rest] : reasons;
  if (lines.length === 0) return undefined;
  const more = lines.length - LISTED_MAX;
  const items = lines.slice(0, LISTED_MAX).map((line) => tag("li", {}, line));
  return tag("ul", { class: "wrong" }, items, more > 0 ? tag("li", {}, `and ${more} more`) : undefined);
}

function expectationsOf({ scenario }: PlayedScenario): Markup {
  const { breaks, outcomes = [] } = scenario.expect;
  const properties =
    breaks === undefined
      ? "all properties of a lock (docs/algorithm.md)"
      : `only what rests on no assumption, since this is broken on purpose: ${breaks}`;
  return tag(
    "ul",
    {},
    tag("li", {}, properties),
    outcomes.map((outcome) => tag("li", {}, outcomeInWords(outcome))),
  );
}

function faultsOf({ history, startedAt }: PlayedScenario): Markup {
  const faults = eventsOf(history, "fault");
  const items = faults
    .slice(0, LISTED_MAX)
    .map(({ at, fault, target }) =>
      tag(
        "li",
        {},
        tag("span", { class: "at" }, `${((at - startedAt) / 1_000).toFixed(3)} s`),
        ` ${fault}: ${target}`,
      ),
    );
  return tag("ol", { class: "faults" }, items);
}
