/** Compares two runs, scenario by scenario. */
import { counted, printable } from "../../../src/for-lab.ts";
import type { ScenarioRecord } from "../results/record.ts";
import type { StoredSummary } from "../results/stored-summary.ts";
import { marked } from "./table.ts";
import { ms } from "./words.ts";

const HEAD = ["scenario", "verdict", "overlap ms", "unavail. ms"];
const FIGURES = ["overlapMs", "unavailableMs"] as const;
const TEXTS = 2;
const WIDTH = 80;
const GAP = 2;

export function sideBySide(before: StoredSummary, after: StoredSummary): string {
  const names = [...new Set([...before.scenarios, ...after.scenarios].map(({ name }) => name))];
  const pairs = names.map((name) =>
    [before, after].map(({ scenarios }) => scenarios.find((each) => each.name === name)),
  );
  const rows = pairs.map(([one, other], index) => [
    printable(names[index] ?? ""),
    changed(one?.verdict ?? "–", other?.verdict ?? "–"),
    ...FIGURES.map((name) => changed(figureOf(one, name), figureOf(other, name))),
  ]);
  const runs = [before, after].map(
    ({ startedAt, seed }) => `${startedAt ?? "?"}, seed ${printable(String(seed))}`,
  );
  const common = pairs.filter(([one, other]) => one !== undefined && other !== undefined);
  const others = common.filter(([one, other]) => one?.verdict !== other?.verdict).length;
  const lone = pairs.length - common.length;
  return [
    `before: ${runs[0]}`,
    `after:  ${runs[1]}`,
    "",
    ...aligned([HEAD, ...rows]),
    "",
    `another verdict: ${others} of ${counted(common.length, "scenario")}`,
    ...(lone > 0 ? [`in one run only: ${counted(lone, "scenario")}`] : []),
  ].join("\n");
}

function figureOf(record: ScenarioRecord | undefined, name: (typeof FIGURES)[number]): string {
  return record === undefined ? "–" : marked(ms(record.figures?.[name] ?? NaN), record);
}

/** Columns fit their content; names get the remaining terminal width. */
function aligned(rows: readonly (readonly string[])[]): string[] {
  const widths = HEAD.map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  const [longest = 0, ...others] = widths;
  const room = WIDTH - others.reduce((sum, width) => sum + GAP + width, 0);
  widths[0] = Math.min(longest, Math.max(room, HEAD[0]?.length ?? 0));
  const cell = (text: string, column: number): string => {
    const width = widths[column] ?? 0;
    return column < TEXTS ? inside(text, width).padEnd(width) : text.padStart(width);
  };
  return rows.map((row) => row.map(cell).join(" ".repeat(GAP)).trimEnd());
}

/** Elides the middle, since related names differ at the end. */
function inside(text: string, width: number): string {
  if (text.length <= width) return text;
  const head = Math.floor((width - 1) / 3);
  return `${text.slice(0, head)}…${text.slice(text.length - (width - 1 - head))}`;
}

function changed(one: string, other: string): string {
  return one === other ? one : `${one} → ${other}`;
}
