/** Plays one scenario for a test, and has both judges check its history. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect } from "vitest";

import type { Scenario } from "../../lab/chaos/definition/scenario.ts";
import type { RealWorld } from "../../lab/chaos/real/real-world.ts";
import type { PlayedScenario } from "../../lab/chaos/results/result.ts";
import { runIn } from "../../lab/chaos/run/runner.ts";
import { linesOf } from "../../lab/history/history.ts";
import { askJudge } from "../judge/ask-judge.ts";

const FOLDER = join("reports", "chaos-failures");

/** Resolves to why the run was not judged, if a stall of the machine explains all that it found. */
export async function play(world: RealWorld, scenario: Scenario, seed: string): Promise<string | undefined> {
  const result = await runIn(world, scenario, seed);
  if (result.verdict === "not judged") return result.reason;
  const second = await askJudge(result.history);
  const { failures, violations } = result;
  // A scenario that breaks an assumption may have two holders. Both judges must then find them.
  const isExpected =
    scenario.expect.breaks !== undefined && violations.some(({ property }) => property === "S1");
  if (result.verdict === "failed" || (second !== "") !== isExpected) keep(result);
  const found = isExpected
    ? { violations, second: expect.stringContaining("S1 broken") }
    : { violations: [], second: "" };
  expect({ failures, violations, second }, scenario.name).toEqual({ failures: [], ...found });
  return undefined;
}

function keep({ scenario, history }: PlayedScenario): void {
  mkdirSync(FOLDER, { recursive: true });
  writeFileSync(join(FOLDER, `${scenario.name}.jsonl`), linesOf(history));
}
