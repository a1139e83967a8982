/** The referee: turns what was observed in a world into a verdict. Every scenario, worker and compared lock is judged here. */
import { check } from "../../history/checkers.ts";
import type { History } from "../../history/history.ts";
import { figuresOf } from "../results/figures.ts";
import type { Observed } from "../run/course.ts";
import { delayOf, explainingStall, describeStall, unplannedStalls } from "./interference.ts";
import { type Overrun, overrunsOf } from "./overruns.ts";
import { remedyForData, remedyForLocks } from "./remedy.ts";
import { duration } from "../report/words.ts";
import type { Moment, PlayedScenario } from "../results/result.ts";
import type { Scenario } from "../definition/scenario.ts";
import { subjectOf } from "../subject/subject.ts";
import type { World } from "../run/world.ts";
import { worstMomentOf } from "./worst.ts";

type Observations = Pick<
  World,
  | "nodes"
  | "clients"
  | "journal"
  | "troubles"
  | "defects"
  | "stalls"
  | "judgesWork"
  | "now"
  | "notes"
  | "output"
>;

/** A result whose check has not run yet. */
export type Judged = PlayedScenario & {
  /** The remedy if the check fails. */
  readonly remedyForData?: string | undefined;
};

export function judge(world: Observations, observed: Observed): Judged {
  const { scenario, seed, startedAt, promises, unmet = [], mistake, untested, doubt = untested } = observed;
  const [history, endedAt] = [world.journal.history(), world.now()];
  const run = { history, startedAt, endedAt, violations: check(history, promises) };
  const stalls = unplannedStalls({ ...run, stalls: world.stalls });
  const { late, overruns, certain, ...remarks } = lateWorkIn(history, world, scenario, stalls);
  const overrun = overrunMoment(certain ?? overruns.find(({ excessMs }) => excessMs > 0));
  const worked = overrun.map(({ words }) => words);
  const waits = [...observed.waits, ...world.troubles];
  // A worker that has crashed also causes timeouts, and leaves the lock free.
  const failures = [...worked, ...world.defects, ...waits, ...unmet];
  const unexplained = world.defects.length > 0 ? [] : waits;
  const defects = certain === undefined ? world.defects : worked;
  const isWrong = run.violations.length + failures.length > 0;
  const stall = isWrong ? explainingStall({ ...run, stalls, waits, defects }) : undefined;
  const isSound = run.violations.length + defects.length + world.troubles.length === 0;
  const reason = (isSound ? doubt : undefined) ?? (stall && describeStall(stall));
  const result = {
    ...verdictOf(isWrong, reason, untested),
    ...run,
    scenario,
    seed,
    nodes: world.nodes,
    clients: world.clients,
    failures,
    figures: figuresOf(history, endedAt),
    worst: worstMomentOf({ ...run, failures: unexplained }, stalls, mistake) ?? overrun[0],
  };
  return {
    ...result,
    ...(stall === undefined && remarksOn(result, observed, remarks)),
    ...aboutUserCode(world, observed, result, late),
  };
}

function aboutUserCode(
  { output }: Observations,
  observed: Observed,
  result: PlayedScenario,
  late: readonly Overrun[],
) {
  const { evidence, used, waits, leavesWork = false } = observed;
  if (evidence === undefined) return undefined;
  const lateWork = late.flatMap(({ client, from, to, excessMs }) =>
    excessMs > 0 ? [{ client, from, to }] : [],
  );
  const symptoms = { ...result, evidence, used, late, leavesWork };
  const remedy = result.verdict === "failed" ? remedyForLocks(symptoms, waits) : undefined;
  return {
    evidence,
    used,
    output: output?.lines(),
    lateWork,
    remedy,
    remedyForData: remedyForData(symptoms),
  };
}

/** `certain`: the worst of the `overruns` that no stall explains. */
function lateWorkIn(history: History, world: Observations, scenario: Scenario, stalls: World["stalls"]) {
  const late = world.judgesWork ? overrunsOf(history, world.notes, world.now()) : [];
  const isCertain = (each: Overrun) => each.excessMs > delayOf(each.client, each, stalls);
  const hasCheck = scenario.expect.check !== undefined;
  const verdict = subjectOf(scenario).standard.lateWork({ late, certain: late.find(isCertain), hasCheck });
  return { ...verdict, late, certain: verdict.overruns.find(isCertain) };
}

function verdictOf(isWrong: boolean, reason: string | undefined, untested: string | undefined) {
  if (reason !== undefined)
    return {
      verdict: "not judged",
      reason,
      ...(reason === untested && { isUntested: true as const }),
    } as const;
  return { verdict: isWrong ? "failed" : "passed" } as const;
}

function overrunMoment(overrun: Overrun | undefined): Moment[] {
  if (overrun === undefined) return [];
  const { client, from, to, runningMs } = overrun;
  const words = `the worker of ${client} went on without its lock for ${duration(runningMs)} after it had expired; check the lock before each step`;
  return [{ from, to, words }];
}

function overlapWarning(ms: number, { scenario, used }: Observed): string | undefined {
  const { breaks } = scenario.expect;
  if (ms <= 0) return undefined;
  if (used?.library === "other") return `two holders for ${duration(ms)}, by the servers' replies`;
  return breaks && subjectOf(scenario).standard.permittedOverlap?.(duration(ms), breaks);
}

type Remarks = Pick<PlayedScenario, "warning" | "finding">;

function remarksOn(
  { figures }: PlayedScenario,
  observed: Observed,
  ofLateWork: { readonly warning?: string | undefined; readonly note?: string | undefined },
): Remarks {
  const { warnings = [], notes = [] } = observed;
  if (figures.leases === 0) return {};
  const sentence = (all: readonly (string | undefined)[]) => all.filter(Boolean).join("; ") || undefined;
  const finding = sentence([overlapWarning(figures.overlapMs, observed), ofLateWork.warning, ...warnings]);
  return { warning: sentence([finding, ofLateWork.note, ...notes]), finding };
}
