/** One scenario's entry in `summary.json`. */
import type {
  Evidence,
  Figures,
  Measurements,
  UsedSettings,
  PlayedScenario,
  ScenarioResult,
} from "./result.ts";
import { worstMomentOf } from "../judge/worst.ts";

export const VERDICTS: readonly ScenarioResult["verdict"][] = ["passed", "failed", "not judged", "not run"];

export interface ScenarioRecord {
  readonly name: string;
  readonly title: string;
  readonly verdict: ScenarioResult["verdict"];
  /** The failures, worst first, or why there is no verdict. Empty if the scenario passed. */
  readonly reasons: readonly string[];
  /** The scenario's own seed. Use the run's seed to repeat it. */
  readonly seed?: string;
  readonly ms?: number;
  /** The assumption that the scenario deliberately breaks, which permits an overlap. */
  readonly breaks?: string;
  readonly figures?: Figures;
  readonly evidence?: Evidence;
  readonly used?: UsedSettings | undefined;
  /** The worst moment, in a sentence. */
  readonly worst?: string;
  readonly warning?: string;
  readonly finding?: string;
  readonly remedy?: string;
  /** The time limit or a signal ended the run first. */
  readonly isCut?: true;
  /** The scenario's danger could not occur to the user's code. */
  readonly isUntested?: true;
  /** The command that repeats this scenario alone, if it failed. */
  readonly repeat?: string;
  readonly version?: string | undefined;
  /** The machine stalled for long enough to distort the figures. */
  readonly isStalled?: true;
  readonly measured?: Measurements;
}

export function recordOf(result: ScenarioResult): ScenarioRecord {
  const { verdict, scenario } = result;
  const { name, title, expect } = scenario;
  const about = { name, title, verdict, ...(expect.breaks !== undefined && { breaks: expect.breaks }) };
  if (result.verdict === "not run")
    return { ...about, reasons: [result.reason], ...(result.isCut && { isCut: true }) };
  const { seed, startedAt, endedAt, figures, measured, evidence, used } = result;
  // If the referee found no worst moment, that stands: only it knows which failures are timeouts.
  const worst = (Object.hasOwn(result, "worst") ? result.worst : worstMomentOf(result))?.words;
  return {
    ...about,
    reasons: reasonsOf(result, worst),
    seed,
    ms: Math.round(endedAt - startedAt),
    figures,
    ...(evidence && { evidence, used }),
    ...(worst !== undefined && { worst }),
    ...remarksOf(result),
    ...(result.verdict === "not judged" && result.isUntested && { isUntested: true }),
    ...(measured && { measured, version: result.version }),
  };
}

function remarksOf({ warning, finding, remedy, isStalled }: PlayedScenario): Partial<ScenarioRecord> {
  return {
    ...(warning && { warning }),
    ...(finding && { finding }),
    ...(remedy && { remedy }),
    ...(isStalled && { isStalled }),
  };
}

function reasonsOf(result: PlayedScenario, worst: string | undefined): string[] {
  const { verdict, failures, violations, figures } = result;
  const moment = verdict === "failed" && worst !== undefined ? [worst] : [];
  // An overlap that breaks no promise is the worst moment, but not why the scenario failed.
  const isExcused = figures.overlapMs > 0 && !violations.some(({ property }) => property === "S1");
  const reasons = new Set([
    ...(result.verdict === "not judged" ? [result.reason] : []),
    ...(result.hasFailedCheck ? failures.slice(0, 1) : []),
    ...(isExcused ? [] : moment),
    ...failures,
    ...violations.map(({ property, detail }) => `${property} violated: ${detail}`),
    ...moment,
  ]);
  return [...reasons];
}
