/** Which faults this machine can inflict on real servers. */
import { castOf } from "../definition/cast.ts";
import { type Ability, needsOf } from "../definition/faults.ts";
import type { Scenario } from "../definition/scenario.ts";
import { namespacesUnavailable } from "../servers/namespaces.ts";
import { clockShimUnavailable } from "../servers/node-clock.ts";
import { subjectOf } from "../subject/subject.ts";

/** Why the scenario cannot run here, if it cannot. `given` is the number of user-supplied nodes. */
export function obstacleTo(scenario: Scenario, given?: number): string | undefined {
  const reasons = [...needsOf(scenario)].flatMap(
    (ability) =>
      (given === undefined ? undefined : obstacleOnSuppliedNodes(ability)) ??
      obstacleOnThisMachine(ability) ??
      [],
  );
  reasons.push(...obstaclesOfMode(scenario), ...obstaclesOfReplicas(scenario));
  if (given !== undefined) reasons.push(...obstaclesOfPlan(scenario, given));
  return reasons.length === 0 ? undefined : reasons.join("; ");
}

function obstacleOnThisMachine(ability: Ability): string | undefined {
  if (ability.startsWith("set clocks")) return clockShimUnavailable();
  return ability === "lose packets" ? namespacesUnavailable() : undefined;
}

/** The servers of a Redis Cluster tell clients their own addresses, not those of proxies. Only a user's code is rerouted. */
function obstaclesOfMode(scenario: Scenario): string[] {
  const needs = needsOf(scenario);
  if (scenario.locker?.mode !== "cluster")
    return needs.has("command a Redis Cluster") ? ['it needs the mode "cluster"'] : [];
  const isBypassed =
    (needs.has("break connections") && subjectOf(scenario).variablesIn === undefined) ||
    needs.has("lose packets");
  return isBypassed ? ["it breaks the network, and Redis Cluster clients bypass the proxies"] : [];
}

/** User-supplied nodes must not be harmed. */
function obstacleOnSuppliedNodes(ability: Ability): string | undefined {
  const isAboutServers =
    ability.endsWith("servers") || ability === "change data folders" || ability === "lose packets";
  return isAboutServers ? `it needs to ${ability}, which is not done to supplied nodes` : undefined;
}

function obstaclesOfPlan(scenario: Scenario, given: number): string[] {
  const { locker } = scenario;
  if (locker?.mode === "cluster") return ["it needs a Redis Cluster of its own"];
  if (scenario.cluster?.failover !== undefined) return ["it needs a primary with replicas of its own"];
  const wanted = castOf(scenario).nodes;
  return [
    ...(wanted === given ? [] : [`it needs ${wanted} nodes, and ${given} were given`]),
    ...(locker?.restartGuard === "trust" ? ["it trusts restarts, and these nodes may be in use"] : []),
  ];
}

function obstaclesOfReplicas(scenario: Scenario): string[] {
  const needs = needsOf(scenario);
  if (scenario.cluster?.failover === undefined && needs.has("fail over servers"))
    return ["it needs replicas: set cluster.failover"];
  if (scenario.cluster?.failover !== undefined && needs.has("lose packets"))
    return ["it loses packets, and replicas have no network of their own"];
  return [];
}
