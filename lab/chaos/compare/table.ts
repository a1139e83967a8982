/** The figures of a comparison: a table for each scenario and a row for each lock. */
import { printable } from "../../../src/for-lab.ts";
import { type Markup, tag } from "../report/markup.ts";
import { anchorOf, figureCell, wideTable } from "../report/page.ts";
import { marked } from "../report/table.ts";
import type { Entry, Played } from "./comparison.ts";
import { groupedBy } from "../../history/history.ts";

const MEANINGS: Readonly<Record<string, string>> = {
  "overlap ms": "two processes claimed the lock",
  "lost leases": "the library told a holder to stop",
  "lost updates": "of a counter that each holder increments",
  "lost with fences": "the same, if the counter refuses older fences",
};

/** Less is better for these, so they get a ratio to the best row. */
const RATED = /^(acquire|first|all|hand-over) ms$|^commands/;

export function tablesOf(played: readonly Played[]): Markup[] {
  const trials = played.filter(({ contestant }) => !contestant.work);
  return [...groupedBy(trials, ({ script }) => script)].map(([script, runs]) => tableOf(script, runs));
}

function tableOf(script: Entry["script"], runs: readonly Played[]): Markup {
  const names = [...new Set(runs.flatMap(({ record }) => Object.keys(record.measured ?? {})))];
  const meanings = { ...MEANINGS, ...script.figures };
  const headings = names.map((name) => [name, tag("small", {}, meanings[name])]);
  return tag(
    "section",
    { class: "scenario", id: script.name },
    tag("h2", {}, script.name),
    tag("p", { class: "title" }, script.title),
    wideTable(
      ["lock", ...headings, "its documentation promises"],
      runs.map((run) => rowOf(run, names, runs)),
    ),
  );
}

function rowOf(run: Played, names: readonly string[], all: readonly Played[]): Markup {
  const { promise, promiseFrom: source = "" } = run.contestant;
  const href = `#${anchorOf(run.scenario.name)}`;
  return tag(
    "tr",
    { class: "compared" },
    tag("th", { scope: "row" }, run.row),
    run.record.measured === undefined
      ? tag(
          "td",
          { class: "reason", colspan: names.length || undefined },
          `not run: ${run.record.reasons[0]}`,
        )
      : names.map((name) => figureCell(name, tag("a", { href }, cellOf(run, name, all)))),
    tag(
      "td",
      { class: "reason" },
      source.startsWith("https:") ? tag("a", { href: source }, promise) : promise,
    ),
  );
}

function cellOf({ record }: Played, name: string, all: readonly Played[]): string {
  const value = record.measured?.[name];
  if (value === undefined) return "–";
  if (typeof value === "string") return marked(printable(value), record);
  const best = Math.min(
    ...all.map((each) => Number(each.record.measured?.[name])).filter((each) => each > 0),
  );
  const ratio = RATED.test(name) && value > best ? ` ×${rounded(value / best)}` : "";
  return marked(rounded(value), record) + ratio;
}

function rounded(value: number): string {
  return value.toFixed(Number.isInteger(value) || Math.abs(value) >= 10 ? 0 : 1);
}
