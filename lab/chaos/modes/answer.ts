/** What a comparison of modes has found: each lock's figures over all faults, and the few sentences that follow from them. */
import { counted } from "../../../src/for-lab.ts";
import { isDoubtful } from "../report/table.ts";
import { duration, listed } from "../report/words.ts";
import type { ScenarioRecord } from "../results/record.ts";
import { CALM, MODE_FAULTS } from "./faults.ts";
import { type ComparedLock, MODES, type ModesPlan } from "./plan.ts";
import { trialName } from "./trials.ts";

/** Sums over some trials of one lock. */
export type Totals = Readonly<
  Record<"twoHoldersMs" | "calls" | "failedCalls" | "lostLeases" | "longestWaitMs", number>
>;

export interface Row extends ComparedLock, Totals {
  /** Those that reached their end, and so have figures. */
  readonly trials: readonly ScenarioRecord[];
  /** Of an acquire. NaN if that trial is missing. */
  readonly calm: Readonly<Record<"p50Ms" | "p99Ms" | "failedCalls", number>>;
}

export function rowsOf(
  { locks, faults }: Pick<ModesPlan, "locks" | "faults">,
  records: readonly ScenarioRecord[],
): Row[] {
  const finished = records.filter(({ measured }) => measured?.["calls"] !== undefined);
  return locks.map((lock) => {
    const under = (fault: { readonly name: string }) =>
      finished.filter(({ name }) => name === trialName(fault, lock));
    const trials = faults.flatMap(under);
    // Two holders also count in a trial that did not reach its end.
    const begun = records.filter(
      ({ name, measured }) => measured && faults.some((fault) => name === trialName(fault, lock)),
    );
    const calm = (figure: string) => Number(under({ name: CALM })[0]?.measured?.[figure]);
    return {
      ...lock,
      ...totalsOf(trials),
      twoHoldersMs: totalsOf(begun).twoHoldersMs,
      trials,
      calm: {
        p50Ms: calm("acquire p50 ms"),
        p99Ms: calm("acquire p99 ms"),
        failedCalls: calm("failed calls"),
      },
    };
  });
}

export function totalsOf(trials: readonly ScenarioRecord[]): Totals {
  const all = (figure: string) => trials.map(({ measured }) => Number(measured?.[figure]));
  const sum = (figure: string) => all(figure).reduce((total, each) => total + each, 0);
  return {
    twoHoldersMs: sum("overlap ms"),
    calls: sum("calls"),
    failedCalls: sum("failed calls"),
    lostLeases: sum("lost leases"),
    longestWaitMs: Math.max(0, ...all("longest pause ms")),
  };
}

/** Each harm that occurred, the worst first, and then the longest wait. */
export function harmsOf({ twoHoldersMs, failedCalls, lostLeases, longestWaitMs }: Totals): string[] {
  return [
    twoHoldersMs > 0 && `two holders for ${duration(twoHoldersMs)}`,
    lostLeases > 0 && counted(lostLeases, "lost lease"),
    failedCalls > 0 && counted(failedCalls, "failed call"),
    `waits of up to ${duration(longestWaitMs)}`,
  ].filter((harm) => harm !== false);
}

/** Waits that differ by less count as equal, since runs differ by that much. */
const SAME_WAIT_MS = 1_000;

/** Negative if `a` came through the faults better. */
function byHarm(a: Totals, b: Totals): number {
  const longerMs = a.longestWaitMs - b.longestWaitMs;
  return (
    a.twoHoldersMs - b.twoHoldersMs ||
    a.lostLeases - b.lostLeases ||
    a.failedCalls - b.failedCalls ||
    (Math.abs(longerMs) < SAME_WAIT_MS ? 0 : longerMs)
  );
}

export interface Conclusion {
  readonly heading: string;
  /** Who had two holders, which mode the run favors, and at what price. */
  readonly sentences: readonly string[];
}

export function conclusionOf(rows: readonly Row[]): Conclusion {
  const overlapped = rows.filter(({ twoHoldersMs }) => twoHoldersMs > 0);
  const whose = overlapped.map((row) => `${nameOf(row)} (${duration(row.twoHoldersMs)})`);
  const { heading, sentences } = choiceOf(rows);
  if (rows.every(({ trials }) => trials.length === 0)) return { heading: "No trial has ended", sentences };
  if (whose.length === 0)
    return {
      heading: `No key had two holders; ${heading}`,
      sentences: ["No key had two holders.", ...sentences],
    };
  return {
    heading: `${overlapped.length} of ${counted(rows.length, "lock")} had two holders; ${heading}`,
    sentences: [`Two holders: ${listed(whose)}.`, ...sentences],
  };
}

function choiceOf(rows: readonly Row[]): Conclusion {
  const whole = rows.filter(({ trials }) => trials.length === MODE_FAULTS.length);
  // The sort is stable, so a tie goes to the default on one server.
  const [best, ...others] = whole.filter(({ library }) => library === "holdfast").sort(byHarm);
  const broken = rows.filter(
    ({ library, trials }) => library === "holdfast" && trials.some(({ verdict }) => verdict === "failed"),
  );
  if (broken.length > 0)
    return {
      heading: "holdfast failed a trial",
      sentences: [`This run favors no mode, since ${listed(broken.map(nameOf))} failed a trial.`],
    };
  if (best === undefined || others.length < MODES.length - 1)
    return {
      heading: "this is a part of the comparison",
      sentences: ["This run favors no mode, since not every mode met every fault."],
    };
  const isStalled = whole.some(({ trials }) => trials.some(isDoubtful));
  return {
    heading: `this run favors ${nameOf(best)}${isStalled ? ", but the machine stalled" : ""}`,
    sentences: [
      `${isStalled ? "On a machine that stalled, this" : "This"} run favors ${nameOf(best)}, with ${listed(harmsOf(best))}.`,
      ...drawbacksOf(best, whole),
    ],
  };
}

function nameOf({ label }: Row): string {
  return label.replace(", ", " with ");
}

function drawbacksOf(best: Row, rows: readonly Row[]): string[] {
  const [fastest = best] = rows.toSorted((a, b) => a.calm.p50Ms - b.calm.p50Ms);
  const ratio = (best.calm.p50Ms / fastest.calm.p50Ms).toFixed(1);
  const prices = [
    best.restartGuard !== "strict" && "doesn't promise one holder after a data loss",
    best.servers > 1 && `needs ${best.servers} servers`,
    Number(ratio) > 1 && `takes ${ratio} times as long as ${nameOf(fastest)} for a calm acquire`,
  ].filter((price) => price !== false);
  const peersThatDid = (sign: number, words: string) => {
    const peers = rows.filter((row) => row.library !== "holdfast" && Math.sign(byHarm(row, best)) === sign);
    return peers.length > 0 && `${listed(peers.map(nameOf))} did ${words}.`;
  };
  return [
    prices.length > 0 && `It ${listed(prices)}.`,
    peersThatDid(-1, "better"),
    peersThatDid(0, "just as well"),
  ].filter((sentence) => sentence !== false);
}
