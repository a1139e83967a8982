/** The page of a chaos run without flags that affect its verdict. */
import { runVerdictOf } from "../../lab/chaos/judge/run-verdict.ts";
import { type ReportAbout, reportOf } from "../../lab/chaos/report/report.ts";
import { recordOf } from "../../lab/chaos/results/record.ts";
import type { ScenarioResult } from "../../lab/chaos/results/result.ts";

export function renderReport(results: readonly ScenarioResult[], about: ReportAbout): string {
  return reportOf(results, about, runVerdictOf(results.map(recordOf), {}));
}
