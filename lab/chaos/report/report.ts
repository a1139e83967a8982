/** The HTML report of a run, as one self-contained page. */
import { recordOf } from "../results/record.ts";
import type { PlayedScenario, ScenarioResult } from "../results/result.ts";
import { legendOf, patterns } from "./legend.ts";
import { type Content, type Markup, tag } from "./markup.ts";
import { anchorOf, facts, figureCell, pageOf, wideTable } from "./page.ts";
import type { Presentation } from "./presentation.ts";
import { rankings } from "./rankings.ts";
import { eventsOf } from "../../history/history.ts";
import { STYLE } from "./style.ts";
import { subjectOf } from "../subject/subject.ts";
import { type Column, COLUMNS, DOUBT_NOTE, isDoubtful, marked } from "./table.ts";
import { timelineOf } from "./timeline.ts";
import { faultsInWords, outputPanes, timeIn } from "./story.ts";
import { totalEvidence } from "../results/run-summary.ts";
import { describeEvidence, describeOutcome, duration, listFailures } from "./words.ts";
import type { RunVerdict } from "../judge/run-verdict.ts";
import { worstFirst } from "../judge/two-holders.ts";

export interface ReportAbout {
  readonly title: string;
  /** The time as ISO 8601. */
  readonly startedAt: string;
  readonly seed: string;
  /** The command that repeats the run. */
  readonly command: string;
  readonly environment: Readonly<Record<string, string>>;
  /** Sentences for the head of the page, such as a verdict on each lock. */
  readonly verdicts?: readonly string[] | undefined;
}

/** How many faults and failures the page lists. */
const LISTED_MAX = 60;
/** Further failures are folded away, so that the timeline stays in view. */
const REASONS_SHOWN = 3;

export function reportOf(
  results: readonly ScenarioResult[],
  about: ReportAbout,
  { verdict, lead, details, headline }: RunVerdict,
): string {
  const { title, verdicts = [] } = about;
  const finished = results.filter((result): result is PlayedScenario => result.verdict !== "not run");
  const header = [
    tag("h1", { class: `verdict ${verdict}` }, lead),
    tag(
      "ul",
      { class: "reasons" },
      details.map((words) => tag("li", {}, words)),
    ),
    tag("p", { class: "title" }, title),
    renderEvidence(finished),
    renderWorstMoment(finished),
    verdicts.map((words) => tag("p", {}, words)),
    renderFailedList(results),
    finished.flatMap(renderRemark).slice(0, LISTED_MAX),
    renderAbout(about),
  ];
  const section = (heading: string, content: Content) => tag("section", {}, tag("h2", {}, heading), content);
  const columns =
    finished.map(({ scenario }) => subjectOf(scenario).standard.columns).find((own) => own !== COLUMNS) ??
    COLUMNS;
  const overview = [
    section(
      "Summary",
      wideTable(
        ["scenario", "", ...columns.map(([name]) => name)],
        results.map((result) => renderSummaryRow(result, columns)),
      ),
    ),
    finished.length === 0 || columns !== COLUMNS
      ? undefined
      : section("Where it took longest", rankings(finished, linkTo)),
  ];
  const drawn = finished.map((result) => ({ result, timeline: timelineOf(result) }));
  const plain = drawn.flatMap(({ result, timeline }) => (isExplained(result) ? [] : [timeline]));
  const legend = plain.length === 0 ? undefined : section("How to read the timelines", legendOf(plain));
  const main = [
    finished.some(isDoubtful) ? tag("p", { class: "warning" }, DOUBT_NOTE) : undefined,
    overview,
    legend,
    patterns(),
    drawn.map(({ result, timeline }) => renderScenario(result, timeline)),
  ];
  return pageOf(`${headline} (${title})`, STYLE, tag("header", {}, header), tag("main", {}, main));
}

/** Opens with the answer. A timeline appears when a link leads to it, since a comparison may have hundreds. */
export function comparisonReportOf(
  results: readonly ScenarioResult[],
  about: ReportAbout,
  { verdict, lead, headline }: RunVerdict,
  { heading, opening, details, locks }: Presentation,
): string {
  const finished = results.filter((result): result is PlayedScenario => result.verdict !== "not run");
  const drawn = finished.map((result) => ({ result, timeline: timelineOf(result) }));
  const links = finished.map(({ scenario, verdict }) => tag("li", {}, linkTo(scenario.name), `: ${verdict}`));
  const main = [
    details,
    tag("h2", {}, about.title),
    tag("p", {}, headline),
    renderFailedList(results),
    renderAbout(about),
    tag(
      "details",
      {},
      tag("summary", {}, "All timelines, and how to read them"),
      tag("ul", {}, links),
      legendOf(drawn.map(({ timeline }) => timeline)),
    ),
    patterns(),
    tag(
      "div",
      { class: "on-demand" },
      drawn.map(({ result, timeline }) => renderScenario(result, timeline)),
    ),
  ];
  // A heading names the locks that broke or got no verdict, but no other failure.
  const isNamed = verdict === "passed" || locks?.some((lock) => lock.verdict !== "holds");
  const header = tag("header", {}, tag("h1", { class: "answer" }, isNamed ? heading : lead), opening);
  return pageOf(`${headline} (${about.title})`, STYLE, header, tag("main", {}, main));
}

function renderAbout({ environment, startedAt, seed, command }: ReportAbout): Content {
  return [
    facts({ ...environment, began: startedAt, seed }),
    tag("p", { class: "again" }, "Run it again: ", tag("code", {}, command)),
  ];
}

/** What the run has shown about a user's code. */
function renderEvidence(finished: readonly PlayedScenario[]): Content {
  const evidence = totalEvidence(finished);
  return evidence && tag("p", {}, `${describeEvidence(evidence)}.`);
}

/** Failures and a user's own code get their legend and their faults right below the timeline. */
function isExplained({ verdict, evidence }: PlayedScenario): boolean {
  return verdict === "failed" || evidence !== undefined;
}

/** The worst failure, or else the longest overlap, or else the longest unavailability. */
function renderWorstMoment(finished: readonly PlayedScenario[]): Content {
  if (finished.length === 1 && finished[0]?.verdict !== "failed") return undefined;
  const figure = (result: PlayedScenario, label: string, words: string | undefined) => {
    const caption = tag("figcaption", {}, `${label}, in `, linkTo(result.scenario.name), `: ${words}`);
    return tag("figure", { class: "chart" }, caption, timelineOf(result));
  };
  const [worst] = finished
    .filter(({ verdict, figures }) => verdict === "failed" || figures.overlapMs > 0)
    .map((result) => ({ ...recordOf(result), result }))
    .sort(worstFirst);
  if (worst !== undefined)
    return figure(worst.result, "Worst moment", worst.verdict === "failed" ? worst.reasons[0] : worst.worst);
  const [longest] = finished.toSorted((a, b) => b.figures.unavailableMs - a.figures.unavailableMs);
  // The longest wait in an application is for the expiry of a killed holder's lock, which is no finding.
  if (longest === undefined || longest.evidence) return undefined;
  return figure(
    longest,
    "Longest outage",
    `the lock was unavailable for ${duration(longest.figures.unavailableMs)}`,
  );
}

function renderFailedList(results: readonly ScenarioResult[]): Content {
  const failed = results.filter(({ verdict }) => verdict === "failed").slice(0, LISTED_MAX);
  if (failed.length === 0) return undefined;
  const links = failed.map(({ scenario: { name } }, index) => [index > 0 ? ", " : "", linkTo(name)]);
  return tag("p", { class: "again" }, "Failed: ", links);
}

function renderRemark(result: PlayedScenario): Markup[] {
  const [label, words] =
    result.verdict === "not judged" ? ["Not judged", result.reason] : ["Warning", result.warning];
  return words === undefined ? [] : [tag("p", {}, `${label}: `, linkTo(result.scenario.name), `: ${words}`)];
}

function linkTo(name: string): Markup {
  return tag("a", { href: `#${anchorOf(name)}` }, name);
}

function renderSummaryRow(result: ScenarioResult, columns: readonly Column[]): Markup {
  const { verdict, scenario } = result;
  const link = verdict === "not run" ? scenario.name : linkTo(scenario.name);
  return tag(
    "tr",
    { class: verdict.replace(" ", "-") },
    tag("th", { scope: "row" }, link, tag("small", {}, scenario.title)),
    tag("td", { class: "mark" }, verdict),
    result.verdict === "not run"
      ? tag("td", { colspan: columns.length, class: "reason" }, result.reason)
      : columns.map(([name, cellOf]) => figureCell(name, marked(cellOf(result), result))),
  );
}

function renderScenario(result: PlayedScenario, timeline: Markup): Markup {
  const { scenario, verdict, evidence } = result;
  const faults = renderFaults(result);
  const [explanation, summary, folded] = isExplained(result)
    ? [[legendOf([timeline]), faults], "What was expected", undefined]
    : [undefined, "What was expected, and the faults", faults];
  return tag(
    "section",
    { id: anchorOf(scenario.name), class: `scenario ${verdict.replace(" ", "-")}` },
    tag("h2", {}, scenario.name, " ", tag("span", { class: "mark" }, verdict)),
    tag("p", { class: "title" }, scenario.title),
    renderFailures(result),
    renderFindings(result),
    evidence?.faults ? tag("p", {}, `${describeEvidence(evidence)}.`) : undefined,
    timeline,
    explanation,
    outputPanes(result),
    tag("details", {}, tag("summary", {}, summary), renderExpectations(result), folded),
  );
}

function renderFindings({ remedy, warning, evidence }: PlayedScenario): Content {
  return [
    remedy && tag("p", {}, `Likely remedy: ${remedy}.`),
    warning && tag("p", { class: "warning" }, `Warning: ${warning}.`),
    evidence?.met?.length
      ? tag("p", {}, `The program had to handle ${listFailures(evidence.met)}.`)
      : undefined,
  ];
}

function renderFailures(result: PlayedScenario): Content {
  const { reasons } = recordOf(result);
  const [why, ...rest] = reasons;
  const lines = result.verdict === "not judged" ? [`Not judged: ${why}.`, ...rest] : reasons;
  if (lines.length === 0) return undefined;
  const more = lines.length - LISTED_MAX;
  const items = lines.slice(0, LISTED_MAX).map((line) => tag("li", {}, line));
  const list = (...content: Content[]) => tag("ul", { class: "wrong" }, content);
  if (lines.length <= REASONS_SHOWN) return list(items);
  const others = list(items.slice(REASONS_SHOWN), more > 0 ? tag("li", {}, `and ${more} more`) : undefined);
  const summary = tag("summary", {}, `${lines.length - REASONS_SHOWN} more`);
  return [list(items.slice(0, REASONS_SHOWN)), tag("details", {}, summary, others)];
}

function renderExpectations({ scenario, history, used }: PlayedScenario): Markup {
  const promises = eventsOf(history, "promised")[0]?.promises.join(", ") ?? "of a lock";
  const { breaks, outcomes = [], check } = scenario.expect;
  const properties =
    breaks === undefined
      ? `one holder at a time, and growing fences: the promises ${promises} (spec/algorithm.md)`
      : `only the unconditional properties, since this assumption is broken: ${breaks}`;
  const items = [
    ...(used?.library === "other" ? [] : [properties]),
    ...outcomes.map(describeOutcome),
    ...(check === undefined ? [] : [`the check ${[check].flat().join(" ")} passes`]),
  ];
  return tag(
    "ul",
    {},
    items.map((text) => tag("li", {}, text)),
  );
}

function renderFaults(result: PlayedScenario): Markup {
  const items = faultsInWords(result)
    .slice(0, LISTED_MAX)
    .map(({ at, words }) => tag("li", {}, tag("span", { class: "at" }, timeIn(result, at)), ` ${words}`));
  return tag("ol", { class: "faults" }, items);
}
