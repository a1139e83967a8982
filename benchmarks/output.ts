/** Number formats and result files shared by the benchmarks. */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";

import { type LibraryName, versionOf } from "../lab/chaos/compare/libraries.ts";
import { environmentOf } from "../lab/chaos/command/environment-of.ts";
import { columns } from "../lab/chaos/report/columns.ts";

export { columns, median, quantile } from "../lab/chaos/report/columns.ts";

export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
export const grouped = (value: number): string => value.toFixed(0).replace(/\B(?=(\d{3})+$)/g, " ");

/** One decimal below 10; empty if there is no value. */
export function rounded(value = NaN): string {
  return Number.isNaN(value) ? "" : value.toFixed(value < 10 ? 1 : 0);
}

/** The keys are the column headings. */
export function tableOf(rows: readonly Record<string, string | number>[]): string {
  return columns([Object.keys(rows[0] ?? {}), ...rows.map((row) => Object.values(row).map(String))]);
}

export function environmentWith(libraries: readonly LibraryName[] = []): Record<string, string> {
  return {
    measured: `${new Date().toISOString().slice(0, 16).replace("T", " ")} UTC`,
    ...environmentOf(),
    ...Object.fromEntries(libraries.map((name) => [name, versionOf(name)])),
  };
}

/** Writes objects as JSON. Does nothing without a file name. */
export function save(file: string | undefined, content: string | object): void {
  if (file === undefined) return;
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, typeof content === "string" ? content : `${JSON.stringify(content, undefined, 2)}\n`);
}
