/** What the referee holds against each kind of subject. */
import { lengthOf } from "../../history/spans.ts";
import { APPLICATION_COLUMNS, type Column, COLUMNS } from "../report/table.ts";
import { copyName, duration } from "../report/words.ts";
import type { UnjudgedScenario } from "../results/result.ts";
import type { Interruption } from "../run/course.ts";
import { applicationCoverage, type Coverage, type Played, workerCoverage } from "./coverage.ts";
import { CALMER_MACHINE, doubt } from "./doubt.ts";
import type { Scene } from "./no-lock.ts";
import type { Overrun } from "./overruns.ts";

interface LateWorkVerdict {
  /** The late work that can fail the scenario. */
  readonly overruns: readonly Overrun[];
  readonly warning?: string | undefined;
  readonly note?: string | undefined;
}

interface LateWork {
  /** The worst comes first. */
  readonly late: readonly Overrun[];
  /** The worst that exceeds its allowance by more than stalls explain. */
  readonly certain: Overrun | undefined;
  readonly hasCheck: boolean;
}

export interface Standard {
  /** What the faults have shown about it. */
  readonly coverage: (played: Played, scene: Scene) => Partial<Coverage>;
  readonly lateWork: (work: LateWork) => LateWorkVerdict;
  /** Words the warning of two holders, in a scenario that breaks this assumption on purpose. */
  readonly permittedOverlap?: (time: string, assumption: string) => string;
  /** What it means if a step did not end in time. */
  readonly timedOut: (words: string) => Interruption;
  readonly isWorthRepeating: (result: UnjudgedScenario) => boolean;
  /** Its figures in the report. */
  readonly columns: readonly Column[];
}

/** The library's own work needs no proof that the faults have reached it. */
export const BUILT_IN_STANDARD: Standard = {
  coverage: () => ({}),
  lateWork: ({ late, hasCheck }) => {
    const [worst] = late;
    const isUnclear = worst !== undefined && worst.excessMs <= 0 && !hasCheck;
    const advice = "add expect.check to test what it wrote";
    return {
      overruns: late,
      warning: isUnclear ? lastStep(`the worker of ${worst.client}`, worst, advice) : undefined,
    };
  },
  timedOut: (timeout) => ({ timeout }),
  isWorthRepeating: () => true,
  columns: COLUMNS,
};

export const WORKER_STANDARD: Standard = {
  ...BUILT_IN_STANDARD,
  coverage: workerCoverage,
  permittedOverlap: (time, assumption) =>
    `two holders for ${time}, where an assumption is broken on purpose: ${assumption}`,
};

export const APPLICATION_STANDARD: Standard = {
  ...WORKER_STANDARD,
  coverage: applicationCoverage,
  // Its fences or idempotency keys may make late work harmless.
  lateWork: ({ late: [worst], certain, hasCheck }) => {
    const advice = "only a --check of your data can tell whether that did harm";
    if (certain !== undefined)
      return { overruns: [], warning: describeLateWork(certain) + (hasCheck ? "" : `; ${advice}`) };
    // No program can help finishing the step in which chaos has paused it.
    return {
      overruns: [],
      note: hasCheck ? undefined : worst && lastStep(copyName(worst.client), worst, advice),
    };
  },
  // A fault that could not be carried out, such as a failover without an election, is not its mistake.
  timedOut: (words) => ({ obstacle: doubt(words, `${CALMER_MACHINE}, or leave it out with --only`) }),
  isWorthRepeating: ({ isUntested }) => isUntested !== true,
  columns: APPLICATION_COLUMNS,
};

/** From outside, a last step that pays looks the same as one that checks the lease and returns. */
function lastStep(who: string, overrun: Overrun, advice: string): string {
  return `${who} finished a step without its lock, ${duration(lengthOf(overrun))} after it had expired; ${advice}`;
}

function describeLateWork({ client, runningMs, isUnfinished }: Overrun): string {
  const [what, cause] = isUnfinished
    ? [", and its function never returned", "it probably ignores its signal"]
    : ["", "it should check its lock before each step"];
  return `${copyName(client)} went on for ${duration(runningMs)} after its lock had expired${what}: ${cause}`;
}
