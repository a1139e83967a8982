/** How many nodes and clients take part in a scenario. */
import type { OwnScenario, Scenario } from "./scenario.ts";

export interface Cast {
  readonly nodes: number;
  readonly clients: number;
}

interface Plan {
  readonly cluster?: Scenario["cluster"] | undefined;
  readonly locker?: Scenario["locker"] | undefined;
  readonly work: OwnScenario["work"];
}

/** Three masters with a replica each. */
export const REDIS_CLUSTER_SIZE = 6;
const SLOT_COUNT = 16_384;

export function castOf({ cluster, locker, work }: Plan): Cast {
  const { clients = 3 } = work;
  if (locker?.mode === "cluster") return { nodes: REDIS_CLUSTER_SIZE, clients };
  const single = cluster?.failover === undefined ? 1 : 2;
  return { nodes: cluster?.nodes ?? (locker?.mode === "single" ? single : 3), clients };
}

/**
 * The number of a server of a Redis Cluster, for a scenario that calls the first master of this slot 1 and its replica 4. The masters begin
 * with equal ranges of slots, in their order.
 */
export function clusterNodeFor(slot: number, number: number): number {
  const masters = REDIS_CLUSTER_SIZE / 2;
  const offset = Math.floor(slot / Math.ceil(SLOT_COUNT / masters));
  return (number > masters ? masters : 0) + ((number - 1 + offset) % masters) + 1;
}

export function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index + 1}`);
}
