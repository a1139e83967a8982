/** Puts figures into the manual, and derives the README's sentences about speed from the manual's tables. */
import type { Table } from "./tables.ts";

const TABLE = /(?:^\|.*\n)+/m;

function sectionOf(page: string, heading: string): string {
  const section = page.split(/^(?=## )/m).find((each) => each.startsWith(`## ${heading}\n`));
  if (section === undefined || !TABLE.test(section))
    throw new Error(`the page has no table under "${heading}"`);
  return section;
}

/** Replaces the table of a section. The layout is Prettier's. */
export function withTable(page: string, heading: string, [head = [], ...rows]: Table): string {
  const widths = head.map((_, column) => Math.max(...[head, ...rows].map((row) => row[column]?.length ?? 0)));
  const table = [head, widths.map((width) => "-".repeat(width)), ...rows]
    .map((row) => `| ${row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join(" | ")} |\n`)
    .join("");
  const section = sectionOf(page, heading);
  return page.replace(section, () => section.replace(TABLE, () => table));
}

/** Replaces the line that has the same bold beginning. */
export function withLine(page: string, line: string): string {
  const [lead = line] = /^.*?\*\*.+?\*\*/.exec(line) ?? [];
  const old = page.split("\n").find((each) => each.startsWith(lead));
  if (old === undefined) throw new Error(`the page has no line that begins with "${lead}"`);
  return page.replace(old, () => line);
}

/** The last cell of each row whose cells, joined by bars, match. */
function lastCells(page: string, heading: string, wanted: RegExp): number[] {
  const [table = ""] = TABLE.exec(sectionOf(page, heading)) ?? [];
  const rows = table
    .trim()
    .split("\n")
    .slice(2)
    .map((row) =>
      row
        .slice(1, -1)
        .trim()
        .split(/ *\| */),
    );
  const values = rows.filter((cells) => wanted.test(cells.join("|"))).map((cells) => Number(cells.at(-1)));
  if (values.length === 0) throw new Error(`no row under "${heading}" matches ${wanted}`);
  return values;
}

/** The README's lines on speed, from the text of benchmarks/results.md. */
export function speedClaims(page: string): string[] {
  const range = (heading: string, wanted: RegExp): string => {
    const values = lastCells(page, heading, wanted);
    return [...new Set([Math.min(...values), Math.max(...values)].map((value) => value.toFixed(1)))].join(
      " to ",
    );
  };
  const inFlight = (count: number) => range("Throughput", new RegExp(`^\\d+\\|${count}\\|`));
  return [
    `- **Under a sustained load**, holdfast takes ${range("Throughput", /./)} times as many locks a second: ${inFlight(1)} with one in flight, ${inFlight(10)} with ten, and ${inFlight(200)} with 200.`,
    `- **At 50 locks a second**, a \`using\` takes ${range("A service", /^`using`.*near/)} times as long on loopback, and ${range("A service", /^`using`.*1 ms away/)} times at a round trip of 1 ms.`,
    `- **A process that takes one lock and exits** needs ${range("First lock", /^Time/)} times as long.`,
  ];
}
