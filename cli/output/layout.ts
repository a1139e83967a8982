/** Widths, tables and wrapping for terminals. Pure. Colour codes have no width, and a character takes 0, 1 or 2 columns. */

import { printable, shownName } from "../../src/support/text.ts";

export { printable };

/** A key from the command line, where it may be a server's URL in the wrong place. */
export function printableKey(key: string): string {
  return /:\/\/.*@|password=/is.test(key) ? shownName(key) : printable(key);
}

const ESC = "\u001b";
const COLOUR = new RegExp(`${ESC}\\[[\\d;]*m`, "g");
const COLOUR_STICKY = new RegExp(`${ESC}\\[[\\d;]*m`, "y");
/** Matches one colour code or one character. */
const PIECE = new RegExp(`${ESC}\\[[\\d;]*m|.`, "gsu");
/** Combining marks and invisible format characters. */
const ZERO_WIDTH = /^[\p{Mn}\p{Me}\p{Cf}]$/u;
/** East Asian wide and fullwidth characters, and emoji. */
const DOUBLE_WIDTH =
  /^[\u1100-\u115f\u2e80-\u303e\u3041-\ua4cf\ua960-\ua97c\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff01-\uff60\uffe0-\uffe6\u{20000}-\u{3fffd}\p{Emoji_Presentation}]$/u;

/** The width in terminal columns. */
export function widthOf(text: string): number {
  let width = 0;
  for (const character of text.replace(COLOUR, "")) width += characterWidth(character);
  return width;
}

function characterWidth(character: string): number {
  if (ZERO_WIDTH.test(character)) return 0;
  return DOUBLE_WIDTH.test(character) ? 2 : 1;
}

export function padToWidth(text: string, width: number): string {
  return text + " ".repeat(Math.max(0, width - widthOf(text)));
}

/** Truncates a line to `width` columns with an ellipsis. Keeps all colour codes, so colours are still reset. */
export function truncate(text: string, width: number): string {
  if (widthOf(text) <= width) return text;
  let result = "";
  let used = 0;
  let isCut = false;
  for (const [piece] of text.matchAll(PIECE)) {
    const isColour = piece.startsWith(ESC) && piece.length > 1;
    if (isColour) result += piece;
    if (isColour || isCut) continue;
    used += characterWidth(piece);
    // The last column is for the ellipsis.
    isCut = used > width - 1;
    if (!isCut) result += piece;
    else if (width > 0) result += "…";
  }
  return result;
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
  return text.split("\n").flatMap((line) => wrapLine(line, Math.max(1, columns)));
}

const CONTINUATION_INDENT = "    ";

function wrapLine(line: string, columns: number): string[] {
  const lines: string[] = [];
  let rest = line;
  while (widthOf(rest) > columns) {
    const indent = lines.length === 0 ? 0 : CONTINUATION_INDENT.length;
    const end = findBreak(rest, columns, indent);
    lines.push(rest.slice(0, end).trimEnd());
    const indented = columns > 4 * CONTINUATION_INDENT.length ? CONTINUATION_INDENT : "";
    rest = indented + rest.slice(end).trimStart();
  }
  return [...lines, rest];
}

/** The index after the last space that fits, or else after the last character that fits. */
function findBreak(line: string, columns: number, indent: number): number {
  let at = 0;
  let width = 0;
  let afterSpace = -1;
  while (at < line.length) {
    COLOUR_STICKY.lastIndex = at;
    const colour = COLOUR_STICKY.exec(line)?.[0];
    if (colour !== undefined) {
      at += colour.length;
      continue;
    }
    const character = String.fromCodePoint(line.codePointAt(at) ?? 0);
    width += characterWidth(character);
    if (width > columns) break;
    at += character.length;
    if (character === " " && line.slice(0, at).trim() !== "" && at > indent) afterSpace = at;
  }
  // Always take one character, even if it is wider than the line.
  return afterSpace > 0 ? afterSpace : Math.max(at, String.fromCodePoint(line.codePointAt(0) ?? 0).length);
}

/** Keeps at most `rows` lines, the last of which counts the omitted ones. */
export function clipLines(lines: readonly string[], rows: number): readonly string[] {
  if (lines.length <= rows) return lines;
  const shown = lines.slice(0, Math.max(0, rows - 1));
  return [...shown, `(${lines.length - shown.length} more lines)`];
}
