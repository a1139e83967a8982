/** The one runner: plays a scenario's course in a world, closes the world, and has the result judged. */
import { messageOf } from "../../../src/for-lab.ts";
import { Defect } from "../client/worker.ts";
import type { Scenario } from "../definition/scenario.ts";
import { doubt } from "../judge/doubt.ts";
import { judge, type Judged } from "../judge/verdict.ts";
import type { SubjectWorld } from "../subject/subject.ts";
import type { Course, Interruption } from "./course.ts";
import { Steps } from "./steps.ts";
import { NoServers, NotRun, Untested } from "./world.ts";

/**
 * `deadline`: when the time limit ends the run, on the world's clock. Rejects with `NotRun` if the subject turned out not to fit the
 * scenario, and did nothing wrong until then.
 */
export async function runIn(
  world: SubjectWorld,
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

function interruptionBy(error: unknown, { subject }: SubjectWorld): Interruption {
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
