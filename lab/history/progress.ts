/**
 * The checkers of progress and truth. They judge the facts `steady`, `probed`, `told` and `must-survive`, so a history without those
 * cannot show these properties.
 */
import type { Finding, Violation } from "./checkers.ts";
import { eventsOf, groupedBy, type History, type ProbeFact } from "./history.ts";
import { type Steady, steadyAt, steadyTimesOf } from "./steady.ts";
import { falseAlarms, falseMessages, falseReadiness } from "./truth.ts";

export const PROGRESS_PROPERTIES = ["L5", "L6", "L7", "R1", "R2"] as const;

export type ProgressProperty = (typeof PROGRESS_PROPERTIES)[number];

const CHECKERS: Readonly<Record<ProgressProperty, (history: History) => Finding[]>> = {
  L5: (history) => [...missedProbes(history), ...unsettledCalls(history)],
  L6: unequalProcesses,
  L7: lostSurvivors,
  R1: falseMessages,
  R2: (history) => [...falseReadiness(history), ...falseAlarms(history)],
};

export function checkProgress(
  history: History,
  properties: readonly ProgressProperty[] = PROGRESS_PROPERTIES,
): Violation<ProgressProperty>[] {
  return properties.flatMap((property) =>
    CHECKERS[property](history).map((found) => ({ property, ...found })),
  );
}

/** L5: a free key is granted during a routine operation, and in the documented time after any other fault. */
function missedProbes(history: History): Finding[] {
  const times = steadyTimesOf(history);
  return eventsOf(history, "probed").flatMap((probe) => {
    const { at, startedAt, isGranted, mustSucceed } = probe;
    const steady = steadyAt(times, at);
    const found = (why: string) => ({ at, detail: `${outcomeOf(probe)}, ${why}` });
    if (!isGranted && mustSucceed) return found("during a routine operation");
    if (steady?.isFit !== true) return [];
    const since = `${(at - steady.from).toFixed(0)} ms after the servers were fit again`;
    if (isGranted) return at > Math.max(steady.returnAt, startedAt + steady.settleMs) ? found(since) : [];
    // A single try waits for a quarantine too.
    return startedAt >= steady.settledAt || at >= steady.returnAt ? found(since) : [];
  });
}

/** L5: once the servers are fit, a call whose wait has ended settles. */
function unsettledCalls(history: History): Finding[] {
  const last = steadyTimesOf(history).at(-1);
  if (last?.isFit !== true || last.to < Infinity) return [];
  const ends = [...eventsOf(history, "not-acquired"), ...eventsOf(history, "acquired")];
  const settledAt = new Map(ends.map(({ op, at }) => [op, at]));
  const crashes = eventsOf(history, "crashed");
  return eventsOf(history, "acquiring").flatMap(({ at, op, client, waitMs = Infinity }) => {
    // A client's clock may be slow by up to 10%.
    const dueAt = Math.max(last.returnAt, at + 1.1 * waitMs + last.settleMs);
    const hasCrashed = crashes.some((crash) => crash.client === client && crash.at >= at);
    if (hasCrashed || (settledAt.get(op) ?? Infinity) <= dueAt) return [];
    return { at: dueAt, detail: `${op} has not settled ${(dueAt - at).toFixed(0)} ms after it began` };
  });
}

/** L6: where one process gets a free key, another that asked with it does not fail later, and does not wait much longer. */
function unequalProcesses(history: History): Finding[] {
  const times = steadyTimesOf(history);
  const probes = eventsOf(history, "probed").filter(({ round }) => round !== undefined);
  return [...groupedBy(probes, ({ round }) => round).values()].flatMap((round) => {
    const [first] = round.filter(({ isGranted }) => isGranted).sort((a, b) => a.at - b.at);
    if (first === undefined) return [];
    return round
      .filter((probe) => faresWorse(probe, first, steadyAt(times, first.startedAt)))
      .map((probe) => ({ at: probe.at, detail: `${outcomeOf(probe)}, although ${outcomeOf(first)}` }));
  });
}

function faresWorse(probe: ProbeFact, first: ProbeFact, steady: Steady | undefined): boolean {
  if (!probe.isGranted && probe.mustSucceed && first.mustSucceed) return true;
  if (steady?.isFit !== true || first.startedAt < steady.settledAt || probe.at >= steady.to) return false;
  return !probe.isGranted || (probe.at > first.at + steady.settleMs && !mayKnowMore(probe, first, steady));
}

/** M5: whether the process may be waiting out a failover of which the first one cannot know. */
function mayKnowMore(
  { age, at }: ProbeFact,
  first: ProbeFact,
  { hidesFailovers, returnAt }: Steady,
): boolean {
  return hidesFailovers === true && first.age === "new" && age !== "new" && at < returnAt;
}

/** L7: a lease outlives an event that fits into its validity. */
function lostSurvivors(history: History): Finding[] {
  const expected = new Set(eventsOf(history, "must-survive").map(({ op }) => op));
  return eventsOf(history, "lost")
    .filter(({ op }) => expected.has(op))
    .map(({ at, op, cause }) => ({
      at,
      detail: `${op} was lost (${cause}) in an event that fits into its validity`,
    }));
}

function outcomeOf({ at, client, age, startedAt, waitMs, isGranted }: ProbeFact): string {
  const call = `${isGranted ? "got" : "did not get"} a free key after ${(at - startedAt).toFixed(0)} ms`;
  return `the ${age} process ${client} ${call} (waitMs: ${waitMs ?? "default"})`;
}
