/** Cleans up after each test, in reverse order, whether it passed or failed. */
import { afterEach } from "vitest";

import { type Cluster, type ClusterOptions, startCluster } from "../../lab/chaos/servers/cluster.ts";

export type CleanUp = (action: () => unknown) => void;

/** Registers an `afterEach` hook in the calling file. */
export function afterEachTest(): CleanUp {
  const cleanUps: (() => unknown)[] = [];
  afterEach(async () => {
    for (const action of cleanUps.splice(0).reverse()) await action();
  });
  return (action) => void cleanUps.push(action);
}

/** The servers are stopped after the test. */
export function serversFor(cleanUp: CleanUp): (size: number, options?: ClusterOptions) => Promise<Cluster> {
  return async (size, options) => {
    const cluster = await startCluster(size, options);
    cleanUp(() => cluster.stop());
    return cluster;
  };
}
