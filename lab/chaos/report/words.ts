/** Formats figures for people. */
import { counted } from "../../../src/for-lab.ts";
import type { Outcome } from "../definition/scenario.ts";
import type { Evidence, LockFailure, UsedSettings } from "../results/result.ts";

/** `–` if there was nothing to measure. */
export function ms(value: number): string {
  if (!Number.isFinite(value)) return "–";
  const digits = Math.abs(value) < 10 && value !== 0 ? 1 : 0;
  return value.toFixed(digits);
}

export function seconds(valueMs: number): string {
  return Number.isFinite(valueMs) ? (valueMs / 1_000).toFixed(valueMs < 10_000 ? 2 : 1) : "–";
}

export function duration(valueMs: number): string {
  return valueMs < 1_000 ? `${ms(valueMs)} ms` : `${(valueMs / 1_000).toFixed(1)} s`;
}

/** The expected length of a run. */
export function roughly(valueMs: number): string {
  return valueMs < 90_000 ? `${5 * Math.ceil(valueMs / 5_000)} s` : `${Math.round(valueMs / 60_000)} minutes`;
}

/** `3 passed, 0 failed, 1 not run`. */
export function tally(results: readonly { readonly verdict: string }[]): string {
  return ["passed", "failed", "not judged", "not run"]
    .map((verdict) => `${results.filter((result) => result.verdict === verdict).length} ${verdict}`)
    .filter((words) => !words.startsWith("0 not"))
    .join(", ");
}

export const listed = (items: readonly string[]): string => new Intl.ListFormat("en-GB").format(items);

/** `c1` is `copy 1`. */
export function copyName(client: string): string {
  return client.replace(/^c(?=\d)/, "copy ");
}

export function describeEvidence({ faults, faultsAtWork, faultsContended, rivalCalls }: Evidence): string {
  const rivals =
    faultsContended === 0
      ? "no other copy wanted its key meanwhile"
      : `${faultsContended === faultsAtWork ? "each time" : `during ${faultsContended} of them`}, other copies wanted its key (${counted(rivalCalls, "call")})`;
  return `${faultsAtWork} of ${counted(faults, "fault")} met a holder at work${faultsAtWork === 0 ? "" : `; ${rivals}`}`;
}

const FAILURE_WORDS: Readonly<Record<LockFailure, string>> = {
  refusal: "a call that failed on a held key",
  outage: "a call that failed in an outage",
  "lost lease": "a lost lease",
};
export const LOCK_FAILURES = Object.keys(FAILURE_WORDS) as readonly LockFailure[];

/** `a call that failed in an outage and a lost lease`. */
export function listFailures(
  failures: readonly LockFailure[],
  type: Intl.ListFormatType = "conjunction",
): string {
  return new Intl.ListFormat("en-GB", { type }).format(failures.map((failure) => FAILURE_WORDS[failure]));
}

/** Which of a program's error paths a whole run has tested. */
export function describeMet(met: readonly LockFailure[]): string {
  const missing = LOCK_FAILURES.filter((failure) => !met.includes(failure));
  if (met.length === 0)
    return "no call failed and no lease was lost, so the program's error handling was not tested";
  const untested = `, but its error handling was not tested with ${listFailures(missing, "disjunction")}`;
  return `the program had to handle ${listFailures(met)}${missing.length === 0 ? "" : untested}`;
}

/** Undefined if no scenario has seen a lock. */
export function describeUsed(all: readonly (UsedSettings | undefined)[]): string | undefined {
  const used = all.filter((each) => each !== undefined);
  if (used.length === 0) return undefined;
  const ttls = [...new Set(used.flatMap(({ ttlsMs }) => ttlsMs))].sort((a, b) => a - b).map(duration);
  const ttl = ttls.length > 3 ? `${ttls[0]} to ${ttls.at(-1)}` : ttls.join(" and ") || "none";
  const guards = [...new Set(used.flatMap(({ restartGuards }) => restartGuards))].join(" and ");
  return guards === ""
    ? `another lock library or SET NX, TTL ${ttl}`
    : `holdfast, TTL ${ttl}, restartGuard ${guards}`;
}

export function describeOutcome(outcome: Outcome): string {
  switch (outcome.is) {
    case "kept":
      return `c${outcome.client} keeps its lease`;
    case "told in time":
      return `c${outcome.client} gets its loss signal before the validity ends`;
    case "leases":
      return describeLeases(outcome);
    case "overlap":
      return `there are two holders for at most ${outcome.atMostMs} ms`;
    case "nothing granted":
      return `nothing is granted for ${outcome.forMs} ms after step ${outcome.afterStep}`;
    case "refused with":
      return `a client is refused with ${outcome.code}`;
    case "everybody had a turn":
      return "every contender has its turn";
    case "no lost update":
      return "no unfenced update is lost";
    case "late writes refused":
      return `at least ${outcome.atLeast} late writes come, and are refused`;
  }
}

function describeLeases({
  client,
  atLeast,
  atMost,
  afterStep,
  withinMs,
}: Outcome & { is: "leases" }): string {
  const who = client === undefined ? "all clients together have" : `c${client} has`;
  const bounds = [
    ...(atLeast === undefined ? [] : [`at least ${atLeast}`]),
    ...(atMost === undefined ? [] : [`at most ${atMost}`]),
  ];
  const since = afterStep === undefined ? "" : ` after step ${afterStep}`;
  return `${who} ${bounds.join(" and ")} leases${withinMs === undefined ? "" : ` within ${withinMs} ms`}${since}`;
}
