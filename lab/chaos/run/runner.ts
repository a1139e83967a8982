/** The one runner: plays a scenario's course in a world, closes the world, and has the result judged. */
import { messageOf } from "../../../src/for-lab.ts";
import { Defect } from "../client/worker.ts";
import type { Scenario } from "../definition/scenario.ts";
import { type Doubt, doubt } from "../judge/doubt.ts";
import { judge, type Judged, type Observed } from "../judge/verdict.ts";
import type { PlayedScenario } from "../results/result.ts";
import { Steps } from "./steps.ts";
import { NoServers, NotRun, Untested, type World } from "./world.ts";

/** What happens in a scenario: its steps, or the script of a comparison. */
export interface Course {
  play(): Promise<void>;
  /** Called when the world has closed. */
  observed(interruption: Interruption): Omit<Observed, "scenario" | "seed"> & Partial<Observed>;
  /** Adds what the course has measured. */
  completed?(result: PlayedScenario, interruption: Interruption): PlayedScenario;
}

/** Why a course ended early; empty if it did not. */
export interface Interruption {
  /** The subject did not do its part in time. */
  readonly timeout?: string;
  readonly defect?: string;
  /** The scenario could not be carried out, which is not the subject's mistake. */
  readonly obstacle?: Doubt;
  /** A fault could not be placed. */
  readonly unplaced?: Doubt;
  /** The subject cannot take part. */
  readonly notRun?: string;
}

/**
 * `deadline`: when the time limit ends the run, on the world's clock. Rejects with `NotRun` if the subject turned out not to fit the
 * scenario, and did nothing wrong until then.
 */
export async function runIn(
  world: World,
  scenario: Scenario,
  seed: string,
  deadline: number = Infinity,
): Promise<Judged> {
  const course: Course = world.subject.script?.(world) ?? new Steps(world, scenario, seed, deadline);
  let interruption: Interruption = {};
  try {
    await course.play();
  } catch (error) {
    interruption = interruptionBy(error, world);
  } finally {
    await world.close();
  }
  if (interruption.defect !== undefined) world.defects.push(interruption.defect);
  const result = judge(world, { scenario, seed, ...course.observed(interruption) });
  if (interruption.notRun !== undefined && result.verdict === "passed") throw new NotRun(interruption.notRun);
  return course.completed?.(result, interruption) ?? result;
}

function interruptionBy(error: unknown, { subject }: World): Interruption {
  const words = messageOf(error);
  if (error instanceof NotRun) return { notRun: words };
  if (error instanceof Untested) return { unplaced: error.doubt };
  if (error instanceof Defect) return { defect: words };
  // The time limit or a signal has closed the world.
  if (error instanceof Error && error.name === "AbortError")
    return { obstacle: doubt(words, "let the run end") };
  if (error instanceof NoServers)
    return { obstacle: doubt(words, "check redis-server, or name another one in HOLDFAST_REDIS_SERVER") };
  return subject.standard.timedOut(words);
}
