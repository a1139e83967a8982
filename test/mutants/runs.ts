/** The simulated runs that every mutant gets, on both sides of the kernel's border. */
import { CONTESTS } from "./contest.ts";
import { FENCE_STORIES } from "./fence-stories.ts";
import { GUARD_STORIES } from "./guard-stories.ts";
import { LEASE_STORIES } from "./lease-stories.ts";
import { Stage, type Stories } from "./stage.ts";

export interface Outcome {
  /** The first violation of S1, S2 or S3. */
  readonly violation?: string | undefined;
  /** The first wrong semaphore count or re-entry. */
  readonly breach?: string | undefined;
  /** Errors that correct code never gives. */
  readonly failures: readonly string[];
}

/** The shortest come first, since a violation ends a mutant's runs. */
const STORIES: Stories = { ...LEASE_STORIES, ...FENCE_STORIES, ...GUARD_STORIES, ...CONTESTS };

export const RUNS: readonly string[] = Object.keys(STORIES);

export async function play(run: string, seed: string, isStopped: () => boolean): Promise<Outcome> {
  const stage = new Stage(`${seed} ${run}`, isStopped);
  await STORIES[run]?.(stage).catch(stage.fail);
  const { violation, breach } = stage.referee;
  return {
    violation: violation && `${violation} (${run})`,
    breach: breach && `${breach} (${run})`,
    failures: [...stage.failures].map((failure) => `${failure} (${run})`),
  };
}
