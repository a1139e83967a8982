/** Compares what a locker says with what its calls then do (R1, R2). */
import type { Finding } from "./checkers.ts";
import { eventsOf, type History, type HistoryEvent, type ProbeFact } from "./history.ts";
import { type Steady, steadyAt, steadyTimesOf } from "./steady.ts";

type Told = HistoryEvent & { readonly type: "told" };

const HOPELESS = /waiting will not help/;
const QUARANTINE_END = /(?:in quarantine for|may vote in) (\d+) ms/g;

/** A message may rest on a failed dial from before a repair, for as long as a dial may take: two connect timeouts. */
export const STALE_MS = 2_000;
/** A stated end may be off by clock drift and a few round trips. */
const EARLY_MS = 150;
/** A client checks a node whose quarantine has ended, and retries, within this time. */
const LATE_MS = 1_000;

/** R1 */
export function falseMessages(history: History): Finding[] {
  const times = steadyTimesOf(history);
  const repairs = eventsOf(history, "repaired");
  const probes = eventsOf(history, "probed");
  return eventsOf(history, "told").flatMap((told) => {
    const later = probes.filter(({ client, startedAt }) => client === told.client && startedAt >= told.at);
    const grant = later.find(({ isGranted }) => isGranted);
    const staleFrom = (told.since ?? told.at) - STALE_MS;
    const isRepaired = repairs.some(({ at }) => at >= staleFrom && at <= (grant?.at ?? Infinity));
    if (isRepaired) return [];
    if (grant !== undefined && HOPELESS.test(told.message))
      return found(told, `but got a lock ${(grant.at - told.at).toFixed(0)} ms later, without an operator`);
    return falseQuarantineEnd(told, later, steadyAt(times, told.at));
  });
}

/** Of several quarantined nodes, the first may be enough for a lock, and the last is. */
function falseQuarantineEnd(told: Told, later: readonly ProbeFact[], steady: Steady | undefined): Finding[] {
  const ends = [...told.message.matchAll(QUARANTINE_END)].map(([, ms]) => told.at + Number(ms));
  if (ends.length === 0 || steady?.isFit !== true || told.at < steady.settledAt) return [];
  const [first, last] = [Math.min(...ends), Math.max(...ends)];
  const isWrong = ({ at, startedAt, isGranted }: ProbeFact) =>
    (isGranted && at < first - EARLY_MS) || (at > last + LATE_MS && (!isGranted || startedAt < last));
  const wrong = later.find((probe) => probe.at < steady.to && isWrong(probe));
  if (wrong === undefined) return [];
  const outcome = wrong.isGranted ? "got a lock" : "had no lock";
  return [found(told, `but ${outcome} ${(wrong.at - told.at).toFixed(0)} ms later`)];
}

function found({ at, client, message }: Told, outcome: string): Finding {
  return { at, detail: `${client} was told ${JSON.stringify(message)}, ${outcome}` };
}

/** R2: the word before a call, the call, and the word after it are the same, unless a quarantine ends between them. */
export function falseReadiness(history: History): Finding[] {
  const times = steadyTimesOf(history);
  return eventsOf(history, "probed").flatMap(({ at, client, age, startedAt, isGranted, before, after }) => {
    const steady = steadyAt(times, startedAt);
    if (steady === undefined || startedAt < steady.settledAt || at >= steady.to) return [];
    const mayReturn = steady.isFit && startedAt < steady.returnAt;
    const sources = (["ready", "nodes", "gauge"] as const).filter((source) => {
      const words = [before?.[source], isGranted, after?.[source]].filter((word) => word !== undefined);
      return words.some((word, index) => word !== (words[index - 1] ?? word) && !(word && mayReturn));
    });
    if (sources.length === 0) return [];
    const call = `the ${age} process ${client} ${isGranted ? "got" : "did not get"} a free key`;
    return {
      at,
      detail: `${call}, but ${sources.join(" and ")} said that it ${isGranted ? "cannot" : "can"} lock`,
    };
  });
}

/**
 * R2: once locks are back, a process that has had one reports no outage. An idle one first gets the time to learn of an earlier outage, since
 * its lock may come from the other nodes of a quorum or, under `trust`, from a replaced primary.
 */
export function falseAlarms(history: History): Finding[] {
  const times = steadyTimesOf(history);
  const grants = eventsOf(history, "probed").filter(({ isGranted }) => isGranted);
  return eventsOf(history, "alarmed").flatMap(({ at, client, detail }) => {
    const steady = steadyAt(times, at);
    if (steady === undefined || at < steady.returnAt) return [];
    const wasServed = grants.some(
      (grant) => grant.client === client && grant.startedAt >= steady.from && informedAt(grant, steady) < at,
    );
    return wasServed ? { at, detail: `${client} reported an outage of fit servers: ${detail}` } : [];
  });
}

function informedAt({ age, startedAt, at }: ProbeFact, { settleMs }: Steady): number {
  return age === "idle" ? Math.max(at, startedAt + settleMs) : at;
}
