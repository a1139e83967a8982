/** The sums over all scenarios of a run. */
import type { ScenarioRecord } from "./record.ts";
import type { Evidence } from "./result.ts";
import { describeEvidence, LOCK_FAILURES } from "../report/words.ts";

export interface RunSummary extends Record<Sum | "passed" | "failed" | "notRun" | "notJudged", number> {
  readonly minutes: number;
  /** By scenario name. */
  readonly overlaps: Readonly<Record<string, number>>;
  readonly leastSignalMarginMs: number | null;
  readonly worstUnavailableMs: number;
  readonly longestRecoveryMs: number | null;
  readonly faults: Readonly<Record<string, number>>;
  /** Of all scenarios with a user's code. */
  readonly evidence: Evidence | undefined;
  readonly scenarios: readonly ScenarioRecord[];
}

type Sum = (typeof SUMS)[number];

const SUMS = [
  "acquires",
  "leases",
  "extensions",
  "losses",
  "overlapMs",
  "writes",
  "staleWrites",
  "staleWritesRefused",
  "lostUpdates",
] as const;

export function summaryOf(scenarios: readonly ScenarioRecord[]): RunSummary {
  const played = scenarios.flatMap(({ name, ms = 0, figures }) =>
    figures ? [{ name, ms, ...figures }] : [],
  );
  const count = (verdict: string) => scenarios.filter((each) => each.verdict === verdict).length;
  const sum = (field: Sum | "ms") => played.reduce((total, each) => total + each[field], 0);
  const recoveries = played.map(({ recoveryMs }) => recoveryMs).filter(Number.isFinite);
  const margins = played.map(({ signalMarginMs }) => signalMarginMs).filter(Number.isFinite);
  const faults: Record<string, number> = {};
  for (const [fault, times] of played.flatMap((each) => Object.entries(each.faults))) {
    // `delay 200 ms` and `delay 30 ms` are one kind.
    const kind = fault.replace(/ -?[\d.]+( ms| %)?$/, "");
    faults[kind] = (faults[kind] ?? 0) + times;
  }
  return {
    passed: count("passed"),
    failed: count("failed"),
    notRun: count("not run"),
    notJudged: count("not judged"),
    minutes: sum("ms") / 60_000,
    ...(Object.fromEntries(SUMS.map((field) => [field, sum(field)])) as Record<Sum, number>),
    worstUnavailableMs: played.reduce((ms, { unavailableMs }) => Math.max(ms, unavailableMs), 0),
    longestRecoveryMs: recoveries.sort((a, b) => b - a)[0] ?? null,
    overlaps: Object.fromEntries(
      played.flatMap(({ name, overlapMs }) => (overlapMs > 0 ? [[name, overlapMs]] : [])),
    ),
    leastSignalMarginMs: margins.sort((a, b) => a - b)[0] ?? null,
    faults,
    evidence: totalEvidence(scenarios),
    scenarios,
  };
}

/** Undefined if no fault was injected into a user's code. */
export function totalEvidence(
  scenarios: readonly { readonly evidence?: Evidence | undefined }[],
): Evidence | undefined {
  const sum = (field: Exclude<keyof Evidence, "met">) =>
    scenarios.reduce((total, { evidence }) => total + (evidence?.[field] ?? 0), 0);
  if (sum("faults") === 0) return undefined;
  const met = scenarios.flatMap(({ evidence }) => (evidence?.met ? [evidence.met] : []));
  return {
    faults: sum("faults"),
    faultsAtWork: sum("faultsAtWork"),
    faultsContended: sum("faultsContended"),
    rivalCalls: sum("rivalCalls"),
    ...(met.length > 0 && { met: LOCK_FAILURES.filter((failure) => met.flat().includes(failure)) }),
  };
}

/** The verdict follows them, with the counts of passed and failed scenarios. */
export function summaryLines(sums: RunSummary): string[] {
  const faults = Object.entries(sums.faults).sort(([, a], [, b]) => b - a);
  const count = faults.reduce((sum, [, times]) => sum + times, 0);
  const length = `${sums.minutes.toFixed(1)} min of scenarios`;
  const shown = sums.evidence === undefined ? [] : [describeEvidence(sums.evidence)];
  // An application writes to no resource that chaos could watch.
  if (sums.writes === 0 && sums.scenarios.some(({ used }) => used !== undefined)) return [length, ...shown];
  return [
    length,
    ...shown,
    `leases ${sums.leases} of ${sums.acquires} acquires, ${sums.extensions} extensions, ${sums.losses} losses`,
    `overlap ${sums.overlapMs.toFixed(1)} ms${namesInParentheses(sums.overlaps)}`,
    `writes ${sums.writes}, ${sums.staleWrites} of them after a larger fence was granted: ${sums.staleWritesRefused} refused, ${sums.staleWrites - sums.staleWritesRefused} before it was used; ${sums.lostUpdates} unfenced updates lost`,
    `least margin of a loss signal ${sums.leastSignalMarginMs?.toFixed(1) ?? "–"} ms, worst unavailability ${seconds(sums.worstUnavailableMs)}, longest recovery after the repair ${seconds(sums.longestRecoveryMs)}`,
    `${count} faults and repairs${count > 0 ? ": " : ""}${faults.map(([fault, times]) => `${fault} ${times}`).join(", ")}`,
  ];
}

function namesInParentheses(overlaps: Readonly<Record<string, number>>): string {
  const names = Object.keys(overlaps);
  return names.length === 0 ? "" : ` (${names.join(", ")})`;
}

function seconds(ms: number | null): string {
  return ms === null ? "–" : `${(ms / 1_000).toFixed(1)} s`;
}
