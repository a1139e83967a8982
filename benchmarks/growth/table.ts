/** The growth table: a line for each number, three figures for each library, in 80 columns of a terminal. */
import type { Case } from "./measure.ts";
import { grouped } from "../columns.ts";

export interface Found {
  readonly title: string;
  readonly library: string;
  readonly number: number;
  readonly figures: readonly number[];
}

const LABEL = 32;
/** Of the three figures, the first with a gap before it. */
const WIDTHS = [8, 8, 8] as const;
const WIDTH = 24;

export function growthTable(
  cases: readonly Case[],
  libraries: readonly string[],
  all: readonly Found[],
): string {
  const group = (texts: readonly string[]): string =>
    texts.map((text, index) => text.padStart(WIDTHS[index] ?? 0)).join("");
  const lines = cases.flatMap(({ title, figures: names }) => {
    const here = all.filter((found) => found.title === title);
    const numbers = [...new Set(here.map(({ number }) => number))];
    return [
      "",
      title.padEnd(LABEL) + libraries.map(() => group(names)).join(""),
      ...numbers.map((number) => {
        const figuresOf = (library: string): readonly string[] =>
          here.find((found) => found.library === library && found.number === number)?.figures.map(rounded) ??
          names.map(() => "–");
        return (
          grouped(number).padStart(LABEL) + libraries.map((library) => group(figuresOf(library))).join("")
        );
      }),
    ];
  });
  const heads = libraries.map((library) => library.padStart(WIDTH)).join("");
  return [" ".repeat(LABEL) + heads, ...lines.slice(1)].join("\n");
}

function rounded(value: number): string {
  if (!Number.isFinite(value)) return "–";
  return Number.isInteger(value) || value >= 100 ? grouped(value) : value.toFixed(value < 10 ? 2 : 0);
}
