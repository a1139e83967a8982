/** A comparison of modes for the terminal, the report and `summary.json`. */
import { counted } from "../../../src/for-lab.ts";
import { folded } from "../../folded.ts";
import { callsFile, callsPicture, type Grid } from "../report/calls.ts";
import { columns } from "../report/columns.ts";
import { type Markup, tag } from "../report/markup.ts";
import { anchorOf, figureCell, wideTable } from "../report/page.ts";
import type { Presentation } from "../report/presentation.ts";
import { DOUBT_NOTE, isDoubtful, marked } from "../report/table.ts";
import { duration } from "../report/words.ts";
import { recordOf, type ScenarioRecord } from "../results/record.ts";
import type { ScenarioResult } from "../results/result.ts";
import { conclusionOf, harmsOf, type Row, rowsOf, totalsOf } from "./answer.ts";
import { CALM } from "./faults.ts";
import type { ModesPlan } from "./plan.ts";
import { trialName } from "./trials.ts";

const HEADINGS = [
  ["two", "holders"],
  ["failed", "calls"],
  ["lost", "leases"],
  ["longest", "wait"],
  ["calm acquire", "p50 / p99 ms"],
] as const;

const LIMIT =
  "A 0 proves little: each fault came once. Only strict promises one holder after a data loss; --operations tests that harder.";
const LOAD =
  "One process holds a key throughout, and a second keeps asking for it: they show two holders and lost leases. A third acquires and releases a new key every 25 ms, one call at a time: it shows latency, waits and failed calls. A call waits through most faults, so an outage shows as a long wait rather than as many failures.";

export function presentModes(plan: ModesPlan, results: readonly ScenarioResult[]): Presentation {
  const rows = rowsOf(plan, results.map(recordOf));
  const { heading, sentences } = conclusionOf(rows);
  const conclusion = [...sentences, `Settings: ${plan.settings}.`].join(" ");
  const grid: Grid = {
    columns: plan.faults.map(({ name }) => name),
    lanes: rows.map((row) => ({
      name: row.label,
      remark: [...costsIn(row.trials), ...latencyOf(row)].join(" · "),
      results: plan.faults.map((fault) =>
        results.find(({ scenario }) => scenario.name === trialName(fault, row)),
      ),
    })),
  };
  const remarks = [
    ...plan.notes,
    ...gapsIn(plan, rows),
    ...(rows.some(({ trials }) => trials.some(isDoubtful)) ? [DOUBT_NOTE] : []),
  ].join(" ");
  const table = columns([
    ...([0, 1] as const).map((line) => ["", ...HEADINGS.map((words) => words[line])]),
    ...rows.map((row) => [row.label, ...cellsOf(row)]),
  ]);
  const hasFigures = rows.some(({ trials }) => trials.length > 0);
  return {
    heading,
    opening: [callsPicture(grid), tag("p", { class: "conclusion" }, conclusion), totalsTable(rows)],
    details: [
      tag("p", { class: "title" }, `${remarks} ${LIMIT}`),
      tag("h2", {}, "Fault by fault"),
      tag("p", { class: "title" }, LOAD),
      faultsTable(plan, rows),
    ],
    text: hasFigures
      ? [table, folded(conclusion, ""), folded(`${remarks} ${LIMIT}`, "")].join("\n\n")
      : "No trial has ended, so there are no figures.",
    isComplete: true,
    settings: plan.settings,
    lockOf: (trial) => rows.find(({ trials }) => trials.some(({ name }) => name === trial))?.label,
    versions: Object.fromEntries(
      rows.flatMap(({ library, trials }) =>
        trials.flatMap(({ version }) => (version ? [[library, version]] : [])),
      ),
    ),
    files: { "calls.svg": callsFile(grid) },
    summary: {
      modes: {
        conclusion,
        ttlMs: plan.times.ttlMs,
        locks: rows.map(({ trials, ...row }) => ({
          ...row,
          trials: trials.length,
          isDoubtful: trials.some(isDoubtful),
        })),
      },
    },
  };
}

function gapsIn({ faults }: ModesPlan, rows: readonly Row[]): string[] {
  const gaps = faults.flatMap((fault) => {
    const lacking = rows.filter((row) => trialsUnder(fault.name, row).length === 0);
    return lacking.length === rows.length ? [fault.name] : lacking.map((row) => trialName(fault, row));
  });
  return gaps.length === 0 ? [] : [`The figures lack: ${gaps.join("; ")}.`];
}

function trialsUnder(fault: string, row: Row): ScenarioRecord[] {
  return row.trials.filter(({ name }) => name === trialName({ name: fault }, row));
}

function cellsOf(row: Row): string[] {
  const { trials, twoHoldersMs, failedCalls, lostLeases, longestWaitMs, calm } = row;
  if (trials.length === 0) return HEADINGS.map(() => "–");
  const totals = [
    twoHoldersMs === 0 ? "0" : duration(twoHoldersMs),
    String(failedCalls),
    String(lostLeases),
    duration(longestWaitMs),
  ];
  const latency = Number.isNaN(calm.p50Ms) ? "–" : `${calm.p50Ms.toFixed(2)} / ${calm.p99Ms.toFixed(1)}`;
  const failed = calm.failedCalls > 0 ? `, ${counted(calm.failedCalls, "failed call")}` : "";
  return [
    ...totals.map((figure) => marked(figure, ...trials)),
    marked(latency + failed, ...trialsUnder(CALM, row)),
  ];
}

function costsIn(trials: readonly ScenarioRecord[]): string[] {
  return trials.length === 0
    ? ["no figures"]
    : harmsOf(totalsOf(trials)).map((harm) => marked(harm, ...trials));
}

function latencyOf(row: Row): string[] {
  return trialsUnder(CALM, row).map((trial) => marked(`calm acquire ${row.calm.p50Ms.toFixed(2)} ms`, trial));
}

/** Keeps each number on one line with its unit. */
function unbroken(text: string): string {
  return text.replaceAll(/(?<=\d) /g, "\u00A0");
}

function rowOf({ label }: Row, cells: readonly Markup[]): Markup {
  return tag("tr", { class: "compared" }, tag("th", { scope: "row" }, label), cells);
}

function totalsTable(rows: readonly Row[]): Markup {
  const names = HEADINGS.map((words) => words.join(" "));
  return wideTable(
    ["lock", ...names],
    rows.map((row) =>
      rowOf(
        row,
        cellsOf(row).map((cell, index) => figureCell(names[index] ?? "", cell)),
      ),
    ),
  );
}

function faultsTable({ faults }: ModesPlan, rows: readonly Row[]): Markup {
  const cellsIn = (row: Row) =>
    faults.map((fault) =>
      figureCell(
        fault.name,
        tag(
          "a",
          { href: `#${anchorOf(trialName(fault, row))}` },
          costsIn(trialsUnder(fault.name, row)).map((cost) => tag("span", { class: "cost" }, unbroken(cost))),
        ),
      ),
    );
  return wideTable(
    ["lock", ...faults.map(({ name, title }) => [name, tag("small", {}, unbroken(title))])],
    rows.map((row) => rowOf(row, cellsIn(row))),
  );
}
