/** The standard suite: every row of the catalogue that a test can inflict on servers, networks, clocks or clients. */
import type { Scenario } from "../definition/scenario.ts";
import { CLIENT_SCENARIOS } from "./clients.ts";
import { CLOCK_SCENARIOS } from "./clocks.ts";
import { COMBINED_SCENARIOS } from "./combinations.ts";
import { FAILOVER_SCENARIOS } from "./failovers.ts";
import { NETWORK_SCENARIOS } from "./network.ts";
import { NODE_SCENARIOS } from "./nodes.ts";
import { READER_SCENARIOS } from "./readers.ts";
import { REDIS_CLUSTER_SCENARIOS } from "./redis-clusters.ts";
import { SEMAPHORE_SCENARIOS } from "./semaphores.ts";
import { WAITING_SCENARIOS } from "./waiting.ts";

export const SCENARIOS: readonly Scenario[] = [
  ...NODE_SCENARIOS,
  ...NETWORK_SCENARIOS,
  ...CLOCK_SCENARIOS,
  ...CLIENT_SCENARIOS,
  ...WAITING_SCENARIOS,
  ...SEMAPHORE_SCENARIOS,
  ...READER_SCENARIOS,
  ...REDIS_CLUSTER_SCENARIOS,
  ...FAILOVER_SCENARIOS,
  ...COMBINED_SCENARIOS,
];
