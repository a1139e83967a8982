/** Replication between servers that a test has started itself. */
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startNode } from "../../lab/chaos/servers/cluster.ts";
import { sentinelOf } from "../../lab/chaos/servers/sentinels.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { replicates } from "./sentinel.ts";

/** Resolves once the replica has the primary's data. `port` is that of a proxy to the primary, if there is one. */
export async function follow(replica: ServerNode, primary: ServerNode, port = primary.port): Promise<void> {
  // By default a primary waits 5 s for more replicas before it sends its data.
  await primary.cli("CONFIG", "SET", "repl-diskless-sync-delay", 0);
  await replica.cli("REPLICAOF", primary.host, port);
  await waitFor(() => replicates(replica, "master_link_status:up"), { what: "the replica has synchronized" });
}

const NEVER_MS = 3_600_000;

/** A Sentinel for the name "locks" that takes no stall for a crash: it fails over only in `failOver`, which kills the primary. */
export async function startPassiveSentinel(primary: ServerNode, replica: ServerNode) {
  const monitoring = { name: "locks", primary, quorum: 1, downAfterMs: NEVER_MS };
  // Within this timeout, it also leaves a replica behind its proxy.
  const node = await startNode(sentinelOf(monitoring, [`sentinel failover-timeout locks ${NEVER_MS}`]));
  const knowsReplica = async () =>
    String(await node.cli("SENTINEL", "REPLICAS", "locks")).includes("master-link-status,ok");
  return {
    port: node.port,
    stop: () => node.dispose(),
    failOver: async (): Promise<void> => {
      await waitFor(knowsReplica, { what: "the Sentinel knows the replica" });
      await primary.kill();
      await node.cli("SENTINEL", "SET", "locks", "failover-timeout", 5_000, "down-after-milliseconds", 500);
      await waitFor(() => replicates(replica, "role:master"), { what: "the replica is promoted" });
    },
  };
}
