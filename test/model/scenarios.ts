/** Explores independent scenarios on all cores. Each gets a new thread, whose end frees its states. */
import { once } from "node:events";
import { availableParallelism } from "node:os";
import { Worker } from "node:worker_threads";

import { share } from "../harness/share.ts";
import type { Exploration } from "./explore.ts";
import type { Scope } from "./fence-protocol.ts";

export type Scenario = Omit<Scope, "node">;

/** The results have the order of the scenarios. */
export async function exploreAll(scenarios: readonly Scenario[]): Promise<Exploration[]> {
  const results: Exploration[] = [];
  // Later scenarios have more distinct proposals, and so more states. One of them at the end would leave the other cores idle.
  const largestFirst = [...scenarios.entries()].reverse();
  await share(largestFirst, Array.from({ length: availableParallelism() }), async ([index, workerData]) => {
    const worker = new Worker(new URL("worker.js", import.meta.url), { workerData });
    [results[index]] = (await once(worker, "message")) as [Exploration];
  });
  return results;
}
