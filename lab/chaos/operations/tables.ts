/** What the operations cost, as Markdown, which also reads well in a terminal. */
import { counted } from "../../../src/for-lab.ts";
import { marked } from "../report/table.ts";
import type { ScenarioRecord } from "../results/record.ts";
import type { Operation } from "./load.ts";
import { OPERATIONS } from "./operations.ts";
import { LOCKS } from "./trials.ts";

const HEADINGS = ["Operation", "Lock", "Failed calls", "Lost leases", "Two holders", "Longest pause"];

/** A row for each trial, and then the summaries that the manual prints. */
export function operationsTables(records: readonly ScenarioRecord[]): string {
  const rows = OPERATIONS.flatMap(({ name }) =>
    Object.keys(LOCKS)
      .flatMap((lock) =>
        records
          .filter((each) => each.name === `${name}/${lock}`)
          .map((each) => [lock, ...cellsOf(each).map((cell) => marked(cell, each))]),
      )
      .map((cells, index) => [index === 0 ? name : "", ...cells]),
  );
  const summaries = [true, false].flatMap((isQuorum) =>
    summaryOf(
      isQuorum ? "On a quorum" : "On one primary",
      OPERATIONS.filter((operation) => (operation.isQuorum ?? false) === isQuorum),
      records,
    ),
  );
  return [markdownOf(HEADINGS, rows), ...summaries].join("\n\n");
}

/** A row for each operation, and a column for each lock. Nothing if no trial is of these operations. */
function summaryOf(
  heading: string,
  operations: readonly Operation[],
  records: readonly ScenarioRecord[],
): string[] {
  const recordOf = ({ name }: Operation, lock: string) =>
    records.find((each) => each.name === `${name}/${lock}`);
  const locks = Object.keys(LOCKS).filter((lock) => operations.some((each) => recordOf(each, lock)));
  const rows = operations
    .filter((operation) => locks.some((lock) => recordOf(operation, lock)))
    .map((operation) => [operation.name, ...locks.map((lock) => costIn(recordOf(operation, lock)))]);
  return rows.length === 0 ? [] : [markdownOf([heading, ...locks], rows)];
}

/** The longest pause, and whatever else is not 0. */
function costIn(record: ScenarioRecord | undefined): string {
  const [failed = "", lost, overlap, pause] = record === undefined ? [] : cellsOf(record);
  if (record === undefined || pause === undefined) return failed;
  return [
    pause,
    failed !== "0" && counted(Number(failed), "failed call"),
    lost !== "0" && counted(Number(lost), "lost lease"),
    overlap !== "0" && `two holders for ${overlap}`,
  ]
    .flatMap((cost) => (cost === false ? [] : marked(cost, record)))
    .join(", ");
}

function markdownOf(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  const widths = headings.map((heading, at) =>
    Math.max(heading.length, ...rows.map((row) => row[at]?.length ?? 0)),
  );
  const line = (cells: readonly string[]) =>
    `| ${widths.map((width, at) => (cells[at] ?? "").padEnd(width)).join(" | ")} |`;
  return [headings, widths.map((width) => "-".repeat(width)), ...rows].map(line).join("\n");
}

/** A trial that did not reach its end has no figures, and says why in its own line of the output. */
function cellsOf({ measured = {}, verdict }: ScenarioRecord): string[] {
  if (measured["calls"] === undefined) return [verdict];
  const seconds = (name: string) => {
    const ms = Number(measured[name]);
    return ms === 0 ? "0" : `${(ms / 1_000).toFixed(ms < 10 ? 3 : ms < 100 ? 2 : 1)} s`;
  };
  return [
    String(measured["failed calls"]),
    String(measured["lost leases"]),
    seconds("overlap ms"),
    seconds("longest pause ms"),
  ];
}
