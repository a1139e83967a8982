/** Whether a scenario tested a user's code at all. One whose danger could not occur must not pass. */
import { counted, quoted } from "../../../src/for-lab.ts";
import { eventsOf, type History, leasesOf } from "../../history/history.ts";
import type { Span } from "../../history/spans.ts";
import { isAboutClients, needsOperator } from "../definition/faults.ts";
import type { Scenario } from "../definition/scenario.ts";
import { copyName } from "../report/words.ts";
import type { Evidence, UsedSettings } from "../results/result.ts";
import { type ClientNote, notesOf } from "../run/notes.ts";
import { isForeign } from "../wire/foreign-locks.ts";
import { type Doubt, doubt } from "./doubt.ts";
import {
  decisive,
  evidenceOf,
  type Exposure,
  exposuresOf,
  failuresIn,
  type PlacedFault,
  sharedKeysOf,
} from "./evidence.ts";
import { causeOfNoCall, GIVE_IT_WORK, placesIn, type Scene, START_IT, whyNoLock } from "./no-lock.ts";

export interface Played {
  readonly scenario: Scenario;
  readonly history: History;
  readonly faults: readonly PlacedFault[];
  /** Why a fault could not be placed. */
  readonly unplaced: Doubt | undefined;
  /** Whether a client missed its turn only because others were always first. */
  readonly isStarved: boolean;
}

export interface Coverage {
  readonly evidence: Evidence;
  readonly used: UsedSettings | undefined;
  /** Why the scenario has shown nothing, and a repeat would not either. */
  readonly untested: Doubt | undefined;
  /** Why it has shown nothing this time. */
  readonly unlucky?: Doubt | undefined;
  /** Why a timeout is not the subject's mistake. */
  readonly starved: Doubt | undefined;
  readonly warnings: readonly string[];
  /** What a pass does not cover. */
  readonly notes: readonly string[];
  /** Whether its functions left work running after their lock. */
  readonly leavesWork: boolean;
}

export function workerCoverage(played: Played, scene: Scene): Coverage {
  const { exposures: _, ...coverage } = commonCoverage(played, scene, () => whyNoLock(played.history, scene));
  return coverage;
}

export function applicationCoverage(played: Played, scene: Scene): Coverage {
  const noLock = () => whyNoLock(played.history, scene, causeOfNoCall);
  const { exposures, ...coverage } = commonCoverage(played, scene, noLock);
  const missed = whyUncontended(played, scene.notes, exposures);
  const untested =
    coverage.untested ??
    (missed?.isChance === false ? missed.words : undefined) ??
    whyOnlyACheckCanTell(played, coverage.used) ??
    whyFailoverCameLate(played, exposures, coverage.used);
  const evidence = { ...coverage.evidence, met: failuresIn(scene.notes, played.faults) };
  return { ...coverage, evidence, untested, unlucky: missed?.words };
}

function commonCoverage(played: Played, { notes }: Scene, noLock: () => Doubt) {
  const { history, faults, isStarved } = played;
  const [empty, exits, places] = [emptyHolds(played, notes), exitsIn(played, notes), placesIn(notes)];
  const exposures = exposuresOf(history, notes, faults, empty.idle);
  const hasLocked = eventsOf(history, "acquired").length > 0;
  const elsewhere = places && `its locks on ${places} were not tested`;
  return {
    exposures,
    evidence: evidenceOf(exposures),
    used: usedSettings(history, notes),
    untested: hasLocked ? (whyUnreached(played, notes) ?? empty.untested) : noLock(),
    starved: isStarved
      ? doubt("a client got no turn: others were always first", "let the worker rest between its turns")
      : undefined,
    warnings: [elsewhere, exits.warning, empty.warning].flatMap((words) => words || []),
    notes: [exits.note, empty.note].flatMap((words) => words ?? []),
    leavesWork: (empty.warning ?? empty.untested) !== undefined,
  };
}

function whyUnreached(
  { history, faults, unplaced }: Played,
  notes: readonly ClientNote[],
): Doubt | undefined {
  if (unplaced !== undefined) return unplaced;
  const meets = (time: Span) => faults.some(({ from, to }) => time.from <= to && time.to >= from);
  if (faults.length > 0 && !lockTimes(history).some(meets))
    return doubt(
      "it neither held nor asked for a lock while the faults lasted",
      `${WAIT_FOR_A_HOLDER}; ${GIVE_IT_WORK}`,
    );
  const asking = new Set(
    [...eventsOf(history, "acquiring"), ...notesOf(notes, "wants")].map(({ client }) => client),
  );
  const absent = notesOf(notes, "exit").findLast(({ client }) => !asking.has(client));
  return absent && doubt(`${copyName(absent.client)} never asked for a lock: it ${absent.words}`, START_IT);
}

const WAIT_FOR_A_HOLDER = 'let a step wait for a holder with once: { holds: "any client" }';

/** When a client held a lock or waited for one. */
function lockTimes(history: History): Span[] {
  const askedAt = new Map(eventsOf(history, "acquiring").map(({ op, at }) => [op, at]));
  return [
    ...leasesOf(history).map(({ invokedAt, endedAt }) => ({ from: invokedAt, to: endedAt })),
    ...eventsOf(history, "not-acquired").map(({ op, at }) => ({ from: askedAt.get(op) ?? at, to: at })),
  ];
}

function whyUncontended(
  { history, scenario }: Played,
  notes: readonly ClientNote[],
  all: readonly Exposure[],
) {
  const exposures = decisive(all);
  if (exposures.length === 0 || exposures.some(({ rivals }) => rivals.size > 0)) return undefined;
  const [key] = exposures.flatMap(({ holds }) => holds[0]?.keys ?? []);
  if (key === undefined)
    return { isChance: true, words: doubt("no fault met a holder at work", WAIT_FOR_A_HOLDER) };
  const isChance = sharedKeysOf(history, notes).size > 0;
  const remedy =
    scenario.work.clients === 1 ? "run at least two copies" : "give all copies work on the same few keys";
  const what = isChance
    ? `no other copy wanted ${quoted([key])} while its holder met the fault`
    : `no two copies ever wanted the same key, such as ${quoted([key])}`;
  return { isChance, words: doubt(`${what}, so there could be no second holder`, remedy) };
}

function whyOnlyACheckCanTell({ scenario }: Played, used: UsedSettings | undefined): Doubt | undefined {
  return used?.library === "other" && scenario.expect.check === undefined
    ? doubt(
        "it locks with another library or its own SET NX, so only a check of your data can judge it",
        "add --check",
      )
    : undefined;
}

/** Under `trust`, the danger of a failover is a second grant while the lease of the paused holder is still valid. */
function whyFailoverCameLate(
  { scenario }: Played,
  exposures: readonly Exposure[],
  used: UsedSettings | undefined,
) {
  const mayFailOver = scenario.cluster?.failover !== undefined || scenario.locker?.mode === "cluster";
  if (!mayFailOver || used?.restartGuards.includes("trust") !== true) return undefined;
  const isLate = exposures.some(
    ({ placed: { fault, from, to }, holds }) =>
      fault.do === "stop" &&
      holds.length > 0 &&
      holds.every((hold) => hold.to < to) &&
      exposures.some(({ placed }) => !isAboutClients(placed.fault) && placed.from > from && placed.from < to),
  );
  return isLate
    ? doubt(
        'the lease expired during the failover, so the run cannot show whether "trust" gives two holders',
        'raise the TTL to 10 s or more, or set restartGuard: "strict"',
      )
    : undefined;
}

/** Fewer holds that leave work behind may be a rare path with a harmless call, such as a log. */
const ABANDONED_MIN = 3;
/** A busy machine makes some empty holds look longer. */
const NEARLY_ALL = 0.8;

interface Remarks {
  readonly warning?: string | undefined;
  readonly note?: string | undefined;
}

/**
 * From outside, a missing await looks like a synchronous section that sends a metric, so only a check can judge such holds. Without one,
 * they are `idle`, and the scenario is `untested` if nearly all are.
 */
function emptyHolds(
  { history, scenario }: Played,
  notes: readonly ClientNote[],
): Remarks & { idle: ReadonlySet<string>; untested?: Doubt } {
  const [empty, ended] = [notesOf(notes, "empty"), eventsOf(history, "releasing").length];
  const abandoned = empty.filter(({ leavesWork }) => leavesWork);
  const hasCheck = scenario.expect.check !== undefined;
  const idle = new Set(hasCheck ? [] : abandoned.map(({ op }) => op));
  const areNearlyAll = empty.length > 0 && empty.length >= NEARLY_ALL * ended;
  const isSevere = areNearlyAll && abandoned.length >= empty.length / 2;
  if (isSevere || abandoned.length >= ABANDONED_MIN) {
    const [key = ""] = eventsOf(history, "acquired").find(({ op }) => op === abandoned[0]?.op)?.keys ?? [];
    const words = `${abandoned.length} of ${counted(ended, "hold")} were empty: the function under ${quoted([key])} returned at once, and the work that it had started ran without the lock; an await is probably missing`;
    const wayOut = "if that work is meant to run without the lock, start it after the function";
    if (!isSevere || hasCheck) return { idle, warning: `${words}; ${wayOut}` };
    return { idle, untested: doubt(words, `${wayOut}, or add --check to judge your data`) };
  }
  const note = `${empty.length} of ${counted(ended, "hold")} ended at once; unless the work is synchronous, an await is missing`;
  return areNearlyAll ? { idle, note } : { idle };
}

/** An exit within this time after a failure or a fault is put down to it. */
const CAUSED_MS = 3_000;

/** A job that gets no lock rightly ends with an error. So does any program that only an operator can help. */
function exitsIn({ faults }: Played, notes: readonly ClientNote[]): Remarks {
  const [exits, failures] = [notesOf(notes, "exit"), notesOf(notes, "failed")];
  const isJob = notesOf(notes, "finished").length > 0;
  const crashes = exits.filter(({ client, at }) => {
    const during = faults.filter(({ from, to }) => from <= at && at <= to + CAUSED_MS);
    if (!isJob) return !during.some(({ fault }) => needsOperator(fault));
    return (
      during.length === 0 &&
      !failures.some((each) => each.client === client && each.at <= at && at <= each.at + CAUSED_MS)
    );
  });
  const last = (all: typeof exits) => `was restarted (${all.length}×); it last ${all.at(-1)?.words}`;
  if (crashes.length > 0) return { warning: `the program failed by itself and ${last(crashes)}` };
  return exits.length > 0 ? { note: `the program gave up without its lock, and ${last(exits)}` } : {};
}

/** Undefined if the code took no lock that chaos could see into. */
function usedSettings(history: History, notes: readonly ClientNote[]): UsedSettings | undefined {
  const isOther = eventsOf(history, "acquired").some(({ op }) => isForeign(op));
  const all = notesOf(notes, "settings").filter(
    ({ restartGuard }) => (restartGuard === undefined) === isOther,
  );
  if (all.length === 0 && !isOther) return undefined;
  return {
    library: isOther ? "other" : "holdfast",
    ttlsMs: [...new Set(all.map(({ ttlMs }) => ttlMs))].sort((a, b) => a - b),
    restartGuards: [...new Set(all.flatMap(({ restartGuard }) => restartGuard ?? []))].sort(),
  };
}
