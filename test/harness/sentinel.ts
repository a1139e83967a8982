/** One Sentinel for a server that a test has started itself. */
import { startNode } from "../../lab/chaos/servers/cluster.ts";
import { replicationOf } from "../../lab/chaos/servers/replica-set.ts";
import { sentinelOf } from "../../lab/chaos/servers/sentinels.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";

export interface Sentinel {
  readonly port: number;
  stop(): Promise<void>;
}

/** Monitors `primary` with a quorum of one. */
export async function startSentinel(name: string, primary: ServerNode, downAfterMs = 500): Promise<Sentinel> {
  const patience = [`sentinel failover-timeout ${name} 5000`];
  const node = await startNode(sentinelOf({ name, primary, quorum: 1, downAfterMs }, patience));
  return { port: node.port, stop: () => node.dispose() };
}

/** Whether INFO replication matches. */
export async function replicates(node: ServerNode, text: string): Promise<boolean> {
  return (await replicationOf(node)).includes(text);
}
