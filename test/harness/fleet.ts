/** Starts servers for each locker mode. */
import { type Cluster, startCluster } from "../../src/lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../src/lab/chaos/servers/redis-cluster.ts";
import { createLocker } from "../../src/index.ts";

type ServerMode = "memory" | "single" | "quorum" | "cluster";

export type TestServers = Pick<Cluster, "nodes" | "urls" | "stop">;

/** Servers for a locker of this mode. In cluster mode `size` is the number of masters. */
export async function startServers(mode: ServerMode, size: number): Promise<TestServers> {
  return mode === "cluster" ? startRedisCluster({ masters: size }) : startCluster(size);
}

/** A key prefix. In cluster mode it has a hash tag, so all keys that start with it share a slot. */
export function keyFor(mode: ServerMode, name: string): string {
  return mode === "cluster" ? `{${name}}` : name;
}

/** Servers that have been through `init`, and vote at once. */
export async function startFleet(size: number): Promise<Cluster> {
  const cluster = await startCluster(size);
  await using operator = createLocker({ mode: "quorum", nodes: cluster.urls });
  await operator.init();
  return cluster;
}
