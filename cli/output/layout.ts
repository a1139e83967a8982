/** Widths, tables and wrapping for terminals. Pure. Colour codes have no width, and a character takes 0, 1 or 2 columns. */

import stringWidth from "string-width";
import wrapAnsi from "wrap-ansi";

import { folded } from "../../lab/folded.ts";
import { printable, shownName } from "../../src/for-cli.ts";

export { printable };

/** A key from the command line, where it may be a server's URL in the wrong place. */
export function printableKey(key: string): string {
  return /:\/\/.*@|password=/is.test(key) ? shownName(key) : printable(key);
}

/** The width in terminal columns. */
export function widthOf(text: string): number {
  return stringWidth(text);
}

export function padToWidth(text: string, width: number): string {
  return text + " ".repeat(Math.max(0, width - widthOf(text)));
}

/** Truncates a line to `width` columns with an ellipsis. */
export function truncate(text: string, width: number): string {
  if (widthOf(text) <= width) return text;
  if (width <= 1) return width === 1 ? "…" : "";
  const [start] = wrapAnsi(text, width - 1, { hard: true, wordWrap: false, trim: false }).split("\n");
  return `${start}…`;
}

export function table(rows: readonly (readonly string[])[]): string {
  const widths = columnWidths(rows);
  return rows
    .map((row) => joinCells(row.map((text, column) => padToWidth(text, widths[column] ?? 0))))
    .join("\n");
}

export interface Column {
  readonly title: string;
  /** The minimum width. Without it, the column is never truncated. */
  readonly minWidth?: number;
  readonly paint?: (text: string) => string;
}

/** Renders a table with titles, and narrows it to `width` as far as the columns allow. */
export function tableLines(
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
  width: number = Infinity,
  indent = "",
): string[] {
  const titles = columns.map(({ title }) => title);
  const widths = fitColumns(columns, columnWidths([titles, ...rows]), width - indent.length);
  const cell = (text: string, index: number): string => {
    const columnWidth = widths[index] ?? 0;
    return padToWidth(truncate(text, columnWidth), columnWidth);
  };
  const cells = (row: readonly string[]): string[] =>
    row.map((text, index) => columns[index]?.paint?.(cell(text, index)) ?? cell(text, index));
  return [indent + joinCells(titles.map(cell)), ...rows.map((row) => indent + joinCells(cells(row)))];
}

const GAP = "  ";

function joinCells(cells: readonly string[]): string {
  return cells.join(GAP).trimEnd();
}

function columnWidths(rows: readonly (readonly string[])[]): number[] {
  return (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => widthOf(row[column] ?? ""))));
}

/** Shrinks the widest flexible column by one until the table fits. */
function fitColumns(columns: readonly Column[], natural: readonly number[], width: number): number[] {
  const widths = [...natural];
  const total = (): number => widths.reduce((sum, each) => sum + each, 0) + GAP.length * (widths.length - 1);
  while (total() > width) {
    const spare = widths.map((each, index) => {
      const { minWidth } = columns[index] ?? {};
      return minWidth !== undefined && each > minWidth ? each : 0;
    });
    const widest = spare.indexOf(Math.max(...spare));
    if (spare[widest] === 0 || widest < 0) break;
    widths[widest] = (widths[widest] ?? 0) - 1;
  }
  return widths;
}

export function fits(text: string, columns: number): boolean {
  return text.split("\n").every((line) => widthOf(line) <= columns);
}

/** Wraps between words, or inside a word that is longer than a line. */
export function wrapText(text: string, columns: number): string[] {
  const indent = columns > 4 * CONTINUATION_INDENT.length ? CONTINUATION_INDENT : "";
  return text.split("\n").flatMap((line) => folded(line, indent, { columns, hard: true }).split("\n"));
}

const CONTINUATION_INDENT = "    ";

/** Keeps at most `rows` lines, the last of which counts the omitted ones. */
export function clipLines(lines: readonly string[], rows: number): readonly string[] {
  if (lines.length <= rows) return lines;
  const shown = lines.slice(0, Math.max(0, rows - 1));
  return [...shown, `(${lines.length - shown.length} more lines)`];
}
