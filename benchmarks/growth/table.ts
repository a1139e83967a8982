/** The growth tables, for a terminal of 80 columns and for the page. */
import type { Case } from "./measure.ts";
import { grouped } from "../output.ts";
import type { Table } from "../speed/tables.ts";
import { COSTS } from "./sizes/measure.ts";

export interface Found {
  readonly title: string;
  readonly library: string;
  readonly number: number;
  readonly figures: readonly number[];
}

const [LABEL, CELL] = [32, 8];

/** A row per number, and three figures per library. */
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

/** For the page: a row per case and number, with the peer's figures in parentheses. */
export function numbersTable(cases: readonly Case[], all: readonly Found[]): Table {
  const rows = cases.flatMap(({ title, figures: names }) =>
    pairsIn(all.filter((found) => found.title === title)).map(([ours, peer]) => [
      title.charAt(0).toUpperCase() + title.slice(1),
      withCommas(ours.number),
      ...names.map((name, index) => `${name}: ${cellOf(index, ours, peer)}`),
    ]),
  );
  return [["Case", "Number", "Cost", "Time or memory", "Errors"], ...rows];
}

export function sizesTable(all: readonly Found[]): Table {
  const rows = pairsIn(all).map(([ours, peer]) => [
    ours.title,
    withCommas(ours.number),
    ...COSTS.map((_, index) => cellOf(index, ours, peer)),
    peer?.library ?? "",
  ]);
  return [["Size", "Value", ...COSTS, "Peer"], ...rows];
}

function pairsIn(all: readonly Found[]): [ours: Found, peer: Found | undefined][] {
  const peerOf = (ours: Found) =>
    all.find((each) => each !== ours && each.title === ours.title && each.number === ours.number);
  return all.filter(({ library }) => library === "holdfast").map((ours) => [ours, peerOf(ours)]);
}

function cellOf(index: number, ours: Found, peer: Found | undefined): string {
  const shown = ({ figures }: Found) => withCommas(figures[index] ?? NaN);
  return peer === undefined ? shown(ours) : `${shown(ours)} (${shown(peer)})`;
}

const withCommas = (value: number): string => rounded(value).replaceAll(" ", ",");

function rounded(value: number): string {
  if (!Number.isFinite(value)) return "–";
  return Number.isInteger(value) || value >= 100 ? grouped(value) : value.toFixed(value < 10 ? 2 : 0);
}
