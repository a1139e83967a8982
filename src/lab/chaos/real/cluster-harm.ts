/** Redis Cluster faults: manual failover and slot migration. */
import type { ClusterFault } from "../scenario.ts";
import type { RedisCluster } from "../servers/redis-cluster.ts";
import type { ChaosNode } from "../servers/server-node.ts";

type Harm = (cluster: RedisCluster, node: ChaosNode, slot: number) => Promise<void>;

const HARM: Readonly<Record<ClusterFault["do"], Harm>> = {
  "take the master's place": (cluster, node) => cluster.failOverTo(node),
  "take the slot": takeSlot,
};

/** Returns the new master of the lock's slot, or undefined if it did not change. */
export async function harmCluster(
  { do: action }: ClusterFault,
  ...[cluster, node, slot]: readonly [cluster: RedisCluster, node: ChaosNode, slot: number]
): Promise<ChaosNode | undefined> {
  await cluster.healthy();
  const before = await cluster.ownerOf(slot);
  await HARM[action](cluster, node, slot);
  const after = await cluster.ownerOf(slot);
  return after === before ? undefined : after;
}

/** If an earlier fault made the node a replica, its master takes the slot. */
async function takeSlot(cluster: RedisCluster, node: ChaosNode, slot: number): Promise<void> {
  const master = await cluster.masterOf(node);
  if (master !== (await cluster.ownerOf(slot))) await cluster.moveSlot(slot, master);
}
