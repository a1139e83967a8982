export { columns, median, quantile } from "../src/lab/chaos/report/columns.ts";

/** The time as people read it: `2026-01-31 14:05 UTC`. */
export function minuteOf(time: Date): string {
  return `${time.toISOString().slice(0, 16).replace("T", " ")} UTC`;
}

export function grouped(value: number): string {
  return value.toFixed(0).replace(/\B(?=(\d{3})+$)/g, " ");
}
