/** Says where a user's scenarios test another restart guard than the user's own locker would have. */
import { groupedBy } from "../../history/history.ts";
import { validOptions } from "../application/topology.ts";
import { ANY_NODE, withLibraryDefaults } from "../definition/locker-options.ts";
import type { LockerPlan, OwnScenario } from "../definition/scenario.ts";
import { subjectOf } from "../subject/subject.ts";

export function guardCautions(scenarios: readonly OwnScenario[], env: NodeJS.ProcessEnv): string[] {
  return [...groupedBy(scenarios, (scenario) => cautionFor(scenario, env))].flatMap(([caution, some]) =>
    caution === undefined ? [] : `Caution, ${some.map(({ name }) => name).join(", ")}: ${caution}`,
  );
}

function cautionFor(scenario: OwnScenario, env: NodeJS.ProcessEnv): string | undefined {
  const { work, locker } = scenario;
  // An adapter sets its own options, and a program keeps those that the scenario does not name.
  if (work.command !== undefined || (work.program !== undefined && locker?.restartGuard === undefined))
    return undefined;
  const { mode, restartGuard } = subjectOf(scenario).optionsIn(scenario);
  const own = validOptions({ ...env, HOLDFAST_MODE: mode, HOLDFAST_NODES: ANY_NODE, HOLDFAST_SHARDS: "" });
  const configured = (own as LockerPlan | undefined)?.restartGuard;
  const usual = configured ?? withLibraryDefaults({ mode }).restartGuard;
  if (usual === restartGuard) return undefined;
  const source = configured === undefined ? "by default" : "with your config";
  return `tested with restartGuard "${restartGuard}", but createLocker uses "${usual}" ${source}. A scenario's locker.restartGuard sets its guard.`;
}
