/** The results of `chaos --modes`, with forged figures. */
import { planOfModes } from "../../lab/chaos/modes/plan.ts";
import { trialName } from "../../lab/chaos/modes/trials.ts";
import type { Measurements, PlayedScenario } from "../../lab/chaos/results/result.ts";
import { forgedRun } from "./forged-run.ts";

export const PLAN = planOfModes({});

const HARMLESS = {
  calls: 9,
  "overlap ms": 0,
  "failed calls": 0,
  "lost leases": 0,
  "longest pause ms": 20,
  "acquire p50 ms": 1,
  "acquire p99 ms": 3,
};

export const USUAL: Readonly<Record<string, Measurements>> = {
  "empty-restart/single, trust": { "overlap ms": 1_200, "lost leases": 1 },
  "hung-server/single, trust": { "failed calls": 1, "lost leases": 1, "longest pause ms": 12_000 },
  "failover/single": { "longest pause ms": 18_000 },
  "calm/quorum": { "acquire p50 ms": 2 },
  "empty-restart/redlock on 1": { "overlap ms": 8_000 },
  "calm/redlock on 1": { "acquire p50 ms": 0.5 },
  "empty-restart/redis-semaphore on 1": { "overlap ms": 1_000 },
  "hung-server/redis-semaphore on 3": { "longest pause ms": 4_000 },
};

export function forgedModes(figures = USUAL): PlayedScenario[] {
  const run = forgedRun({ claims: [["c1", 0, 9_000]] });
  return PLAN.faults.flatMap((fault) =>
    PLAN.locks.map((lock) => {
      const name = trialName(fault, lock);
      const measured = { ...HARMLESS, ...figures[name] };
      const expect = lock.restartGuard === "strict" ? {} : { breaks: "its servers keep their data" };
      const scenario = { ...run.scenario, name, expect };
      return { ...run, scenario, measured, figures: { ...run.figures, overlapMs: measured["overlap ms"] } };
    }),
  );
}
