/** Runs scenarios, for both the command line and the API. */
import { randomInt } from "node:crypto";
import { availableParallelism } from "node:os";

import { fields, flag, listOf, type Rule, text, whole } from "../definition/rules.ts";
import { checkScenario } from "../definition/scenario-form.ts";
import { obstacleTo } from "../real/abilities.ts";
import { RealWorld } from "../real/real-world.ts";
import type { ScenarioResult } from "../results/result.ts";
import type { OwnScenario, Scenario } from "../definition/scenario.ts";
import { serversUnavailable } from "../servers/redis-binary.ts";
import { SimulatedWorld, simulationObstacleTo } from "../simulated/simulated-world.ts";
import { workerIn } from "../client/worker.ts";
import { sharesData, subjectOf, type SubjectWorld } from "../subject/subject.ts";
import { NotRun } from "./world.ts";
import { runIn } from "./runner.ts";
import { type CheckOptions, checked } from "../judge/user-check.ts";

export interface RunOptions {
  /** Seeds the lengths of sections and rests. Default: random; each result includes its seed. */
  readonly seed?: string | undefined;
  /** How many scenarios run at once. At least 1; default one more than there are cores, since scenarios mostly wait. */
  readonly concurrency?: number | undefined;
  /**
   * `redis://` URLs of existing nodes. Nothing is done to them: scenarios with faults of nodes are not run. Default: each scenario starts
   * servers, from `HOLDFAST_REDIS_SERVER`, or `redis-server` or `valkey-server` on PATH.
   */
  readonly nodes?: readonly string[] | undefined;
  /** Whether to run on simulated servers and a virtual clock. Default false. */
  readonly simulated?: boolean | undefined;
  /** Called when a scenario ends, with its position in the list. */
  readonly finished?: ((result: ScenarioResult, index: number) => void) | undefined;
}

/**
 * Resolves to the results in the order of the scenarios, including failed ones. Rejects with a `RangeError` if a scenario or
 * option is invalid.
 */
export async function runScenarios(
  scenarios: Iterable<Scenario | OwnScenario>,
  options: RunOptions = {},
): Promise<ScenarioResult[]> {
  checkOptions(options);
  // Arrays are validated up front, generated scenarios as they arrive.
  if (Array.isArray(scenarios))
    for (const scenario of scenarios as readonly Scenario[]) checkScenario(scenario);
  const results: ScenarioResult[] = [];
  await runEach(scenarios, {
    ...options,
    finished: (result, index) => {
      results[index] = result;
      options.finished?.(result, index);
    },
  });
  return results;
}

interface EachOptions extends RunOptions, CheckOptions {
  readonly started?: ((scenario: Scenario, index: number) => void) | undefined;
  /** Why the scenarios after this one are not worth running. */
  readonly isLast?: ((result: ScenarioResult) => string | undefined) | undefined;
  /** Aborts when the time of the run is over. */
  readonly over?: AbortSignal | undefined;
  /** When that will be, on the monotonic clock. */
  readonly deadline?: number | undefined;
}

/** As `runScenarios`, but keeps no results: a long run has more histories than fit into memory. */
export async function runEach(
  scenarios: Iterable<Scenario | OwnScenario>,
  options: EachOptions,
): Promise<void> {
  const isInTurn = Array.isArray(scenarios) && (scenarios as readonly Scenario[]).some(sharesData);
  const { concurrency = isInTurn ? 1 : availableParallelism() + 1, finished = () => {} } = options;
  const seed = options.seed ?? drawnSeed();
  const queue = scenarios[Symbol.iterator]();
  const errors: unknown[] = [];
  let started = 0;
  let reason: string | undefined;
  const work = async (): Promise<void> => {
    for (let next = queue.next(); next.done !== true && errors.length === 0; next = queue.next()) {
      const index = started++;
      const scenario = next.value as Scenario;
      if (reason === undefined && options.over?.aborted !== true) options.started?.(scenario, index);
      const result: ScenarioResult =
        reason === undefined
          ? await runWithRepeats(scenario, seed, options)
          : { verdict: "not run", scenario, reason };
      reason ??= options.isLast?.(result);
      finished(result, index);
    }
  };
  // After an error, running scenarios finish but no new ones start.
  await Promise.all(
    Array.from({ length: concurrency }, () => work().catch((error: unknown) => errors.push(error))),
  );
  if (errors.length > 0) throw errors[0];
}

/** How often a scenario is repeated while a busy machine prevents a verdict. */
const REPEATS = 2;

async function runWithRepeats(
  scenario: Scenario,
  seed: string,
  options: EachOptions,
): Promise<ScenarioResult> {
  const play = () => runOnce(scenario, `${seed}/${scenario.name}`, options);
  let result = await play();
  const shouldRepeat = (last: ScenarioResult) =>
    last.verdict === "not judged" && subjectOf(scenario).standard.isWorthRepeating(last);
  for (let left = REPEATS; left > 0 && shouldRepeat(result); left--) result = await play();
  return result;
}

async function runOnce(scenario: Scenario, seed: string, options: EachOptions): Promise<ScenarioResult> {
  const { over = new AbortController().signal } = options;
  const world = await worldFor(scenario, seed, options);
  if (typeof world === "string") return { verdict: "not run", scenario, reason: world };
  const close = (): void => void world.close();
  over.addEventListener("abort", close);
  try {
    over.throwIfAborted();
    const result = await checked(await world.run(runIn(world, scenario, seed, options.deadline)), options);
    // Closing the world fails whatever the scenario was waiting for, but causes neither two holders nor a wrong fence.
    if (!isUnsafe(result)) over.throwIfAborted();
    return result;
  } catch (error) {
    if (over.aborted) return { verdict: "not run", scenario, reason: String(over.reason), isCut: true };
    if (error instanceof NotRun) return { verdict: "not run", scenario, reason: error.message };
    throw error;
  } finally {
    over.removeEventListener("abort", close);
  }
}

function isUnsafe(result: ScenarioResult): boolean {
  if (result.verdict !== "failed") return false;
  return (
    result.hasFailedCheck === true || result.violations.some(({ property }) => /^S[1-4]$/.test(property))
  );
}

/** A string says why the scenario cannot run. */
async function worldFor(
  scenario: Scenario,
  seed: string,
  options: EachOptions,
): Promise<SubjectWorld | string> {
  checkScenario(scenario);
  const { module, obstacle, servers } = subjectOf(scenario);
  if (options.simulated) {
    // A virtual clock cannot wait for an import. Real clients import the module themselves: here it would lock on the user's servers.
    const worker = module === undefined ? undefined : await workerIn(module);
    return simulationObstacleTo(scenario) ?? new SimulatedWorld(scenario, seed, worker);
  }
  const urls = servers?.urls ?? options.nodes;
  const reason =
    (urls ? undefined : serversUnavailable()) ?? obstacle?.() ?? obstacleTo(scenario, urls?.length);
  return reason ?? new RealWorld(scenario, seed, { urls });
}

const OPTIONS: Readonly<Record<keyof RunOptions, Rule>> = {
  seed: text,
  concurrency: whole(1),
  nodes: listOf(text, 1),
  simulated: flag,
  finished: () => [],
};

function checkOptions(options: RunOptions): void {
  const wrong = fields(OPTIONS)(options, "");
  if (options.simulated === true && options.nodes !== undefined)
    wrong.push("nodes has no effect with simulated: true");
  if (wrong.length > 0) throw new RangeError(`the options of the run are wrong: ${wrong.join("; ")}`);
}

export function drawnSeed(): string {
  return String(randomInt(1, 2 ** 40));
}
