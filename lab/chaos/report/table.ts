/** The figures of a run as a table, for the page and, as plain text, for the terminal. */
import { printable } from "../../../src/for-lab.ts";
import { folded } from "../../folded.ts";
import type { Figures, PlayedScenario, ScenarioResult } from "../results/result.ts";
import type { ScenarioRecord } from "../results/record.ts";
import { ms, seconds } from "./words.ts";

export type Column = readonly [name: string, cellOf: (result: PlayedScenario) => string];

const LEASES: Column = ["leases", ({ figures }) => String(figures.leases)];
const OVERLAP: Column = ["two holders, ms", ({ figures }) => ms(figures.overlapMs)];
const SIGNAL: Column = ["loss signal before expiry, ms", ({ figures }) => ms(figures.signalMarginMs)];
const UNAVAILABLE: Column = ["lock unavailable, s", ({ figures }) => seconds(figures.unavailableMs)];
const RECOVERY: Column = ["recovery after the repair, s", ({ figures }) => seconds(figures.recoveryMs)];
const WAIT: Column = [
  "wait of the calls that got a lock, p50 / p99 ms",
  ({ figures }) => `${ms(figures.acquireMs.p50)} / ${ms(figures.acquireMs.p99)}`,
];
/** The percentiles are those of the other calls, so this column follows them. */
const UNSERVED: Column = ["calls that got no lock", ({ figures }) => unservedIn(figures)];

export function unservedIn({ acquires, leases }: Figures): string {
  return `${Math.max(0, acquires - leases)} of ${acquires}`;
}

export const COLUMNS: readonly Column[] = [
  LEASES,
  OVERLAP,
  SIGNAL,
  [
    "writes with an old fence / refused",
    ({ figures }) => `${figures.staleWrites} / ${figures.staleWritesRefused}`,
  ],
  UNAVAILABLE,
  RECOVERY,
  WAIT,
  UNSERVED,
];

/** Chaos sees none of an application's writes. */
export const APPLICATION_COLUMNS: readonly Column[] = [
  [
    "faults that met a holder",
    ({ evidence }) => (evidence ? `${evidence.faultsAtWork} of ${evidence.faults}` : "–"),
  ],
  ["calls of other copies meanwhile", ({ evidence }) => String(evidence?.rivalCalls ?? "–")],
  LEASES,
  OVERLAP,
  UNAVAILABLE,
  RECOVERY,
  WAIT,
  UNSERVED,
];

/** The columns that fit in a terminal, with two-line headings. */
const NARROW: readonly (readonly [column: Column, width: number, above: string, below: string])[] = [
  [LEASES, 7, "", "leases"],
  [OVERLAP, 8, "overlap", "ms"],
  [SIGNAL, 9, "ms left", "at loss"],
  [UNAVAILABLE, 9, "unavail.", "s"],
  [RECOVERY, 9, "recovery", "s"],
];
const NAME_WIDTH = 36;

/** In 80 columns; the report has more figures. */
export function renderTable(results: readonly ScenarioResult[]): string {
  const above = NARROW.map(([, width, text]) => text.padStart(width));
  const below = NARROW.map(([, width, , text]) => text.padStart(width));
  return [row("", "", above), row("", "scenario", below), ...results.map(lineOf)].join("\n");
}

export const MARKS: Readonly<Record<ScenarioResult["verdict"], string>> = {
  passed: "✓",
  failed: "✗",
  "not judged": "?",
  "not run": "–",
};

type Measured = Pick<ScenarioRecord, "verdict" | "isStalled">;

export function isDoubtful({ verdict, isStalled }: Measured): boolean {
  return verdict === "not judged" || isStalled === true;
}

export const DOUBT_NOTE = "A ? marks a figure from a stalled machine or an unjudged scenario: run it again.";

/** Adds the mark of "not judged" to a figure that comes from any doubtful scenario. */
export function marked(figure: string, ...sources: readonly Measured[]): string {
  return figure !== "–" && sources.some(isDoubtful) ? figure + MARKS["not judged"] : figure;
}

function lineOf(result: ScenarioResult): string {
  const name = printable(result.scenario.name);
  if (result.verdict === "not run") return folded(`– ${name}: not run: ${printable(result.reason)}`);
  const figures = NARROW.map(([[, cellOf], width]) => marked(cellOf(result), result).padStart(width));
  return row(MARKS[result.verdict], name, figures);
}

function row(mark: string, name: string, cells: readonly string[]): string {
  const whole = name.length < NAME_WIDTH ? name : `${name.slice(0, NAME_WIDTH - 2)}…`;
  return `${mark.padEnd(2)}${whole.padEnd(NAME_WIDTH)}${cells.join("")}`.trimEnd();
}
