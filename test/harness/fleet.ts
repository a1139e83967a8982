/** Starts servers for each locker mode. */
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { type Cluster, type ClusterOptions, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { createLocker, type InitOptions, type Locker, type LockerOptions } from "../../src/index.ts";
import type { Redlock } from "../../src/integrations/redlock/index.ts";
import type { CleanUp } from "./clean-up.ts";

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
export async function startFleet(size: number, options?: ClusterOptions): Promise<Cluster> {
  const cluster = await startCluster(size, options);
  await using operator = createLocker({ mode: "quorum", nodes: cluster.urls });
  await initialize(operator, { force: true });
  return cluster;
}

/** Such servers, which are stopped after the test. */
export function fleetsFor(cleanUp: CleanUp): typeof startFleet {
  return async (size, options) => {
    const cluster = await startFleet(size, options);
    cleanUp(() => cluster.stop());
    return cluster;
  };
}

/** A paused process may miss nodes, which `init` reports. Their quarantine would outlast a test with a long TTL. */
export async function initialize(locker: Pick<Locker, "init">, options?: InitOptions): Promise<void> {
  const isDeclared = async () => (await locker.init(options)).every(({ state }) => state === "admitted");
  await waitFor(isDeclared, { what: "init has reached every node" });
}

/** `ready` resolves on a quorum, and a node that is still connecting is not asked for a lock. */
export async function untilAllVote(locker: Pick<Locker, "nodes">): Promise<void> {
  await waitFor(() => locker.nodes().every(({ state }) => state === "admitted"), { what: "all nodes vote" });
}

/** The same for a Redlock of either library, which has no `nodes`. */
export async function untilAllGrant(redlock: Pick<Redlock, "acquire">): Promise<void> {
  const doAllGrant = async () => {
    const lock = await redlock.acquire(["until-all-grant"], 60_000);
    const stats = await lock.attempts.at(-1);
    await lock.release();
    return stats !== undefined && stats.votesFor.size === stats.membershipSize;
  };
  await waitFor(doAllGrant, { what: "all nodes grant" });
}

/** For a locker with nodes that won't vote. Calls wait only briefly for the nodes beyond a quorum. */
export async function untilAllContacted(locker: Pick<Locker, "nodes">): Promise<void> {
  await waitFor(() => locker.nodes().every(({ state }) => state !== "connecting"), {
    what: "no node is still connecting",
  });
}

/** `acquire` resolves on a quorum's votes. A test that then changes single nodes must wait for the rest. */
export async function untilOnAllNodes({ nodes }: Pick<Cluster, "nodes">, ...keys: string[]): Promise<void> {
  const haveAll = async () =>
    (await Promise.all(nodes.map((node) => node.cli("EXISTS", ...keys)))).every((n) => n === keys.length);
  await waitFor(haveAll, { what: `every node has ${keys.join(" and ")}` });
}

/** The state of each node for a client that has just started, and writes nothing. */
export async function statesSeenAnew(options: LockerOptions, key = "any"): Promise<string[]> {
  await using watcher = createLocker({ ...options, readOnly: true } as LockerOptions);
  await untilAllContacted(watcher);
  return (await watcher.inspect(key)).nodes.map(({ state }) => state);
}

/** Restarts the first server of a quorum empty. Resolves to the quarantine that a default locker gives it, once that exceeds `leastMs`. */
export async function quarantineAfterRestart({ nodes, urls }: Cluster, leastMs: number): Promise<number> {
  await nodes[0]?.restartEmpty();
  await using locker = createLocker({ mode: "quorum", nodes: urls });
  const remainingMs = () => locker.nodes()[0]?.quarantine?.remainingMs ?? 0;
  await waitFor(() => remainingMs() > leastMs, { what: `a quarantine of more than ${leastMs} ms` });
  return remainingMs();
}
