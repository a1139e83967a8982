/** The growth table, in 80 columns: a row per number, and three figures per library. */
import type { Case } from "./measure.ts";
import { grouped } from "../output.ts";

export interface Found {
  readonly title: string;
  readonly library: string;
  readonly number: number;
  readonly figures: readonly number[];
}

const [LABEL, CELL] = [32, 8];

export function growthTable(cases: readonly Case[], libraries: string[], all: readonly Found[]): string {
  const line = (label: string, cellsOf: (library: string) => readonly string[], width = CELL): string =>
    [label.padStart(LABEL), ...libraries.flatMap(cellsOf).map((text) => text.padStart(width))].join("");
  const blocks = cases.map(({ title, figures: names }) => {
    const here = all.filter((found) => found.title === title);
    const lines = [...new Set(here.map(({ number }) => number))].map((number) =>
      line(grouped(number), (library) => {
        const found = here.find((each) => each.library === library && each.number === number);
        return names.map((_, index) => rounded(found?.figures[index] ?? NaN));
      }),
    );
    return [line(title.padEnd(LABEL), () => names), ...lines].join("\n");
  });
  return `${line("", (library) => [library], 3 * CELL)}\n${blocks.join("\n\n")}`;
}

function rounded(value: number): string {
  if (!Number.isFinite(value)) return "–";
  return Number.isInteger(value) || value >= 100 ? grouped(value) : value.toFixed(value < 10 ? 2 : 0);
}
