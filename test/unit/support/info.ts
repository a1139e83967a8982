/** What the scripts read in INFO and CLUSTER INFO (G1), for a server of which a test gives only the facts. */
import type { ServerFacts } from "../../../src/node/format/admission.ts";

/** `facts.history` is the count of one command that changes the role, or empty if the server has no statistics. */
export function infoOf(
  section: string,
  facts: ServerFacts,
  { isReplica = false, isCluster = false }: { isReplica?: boolean; isCluster?: boolean } = {},
): string {
  const { runId, replicationId, wasReplica, history, evictedKeys } = facts;
  const command = isCluster ? "cluster|failover" : "replicaof";
  switch (section) {
    case "server":
      return `redis_mode:${isCluster ? "cluster" : "standalone"}\r\nrun_id:${runId}\r\n`;
    case "replication":
      return `role:${isReplica ? "slave" : "master"}\r\nmaster_replid:${replicationId}\r\nmaster_replid2:${(wasReplica ? "1" : "0").repeat(40)}\r\n`;
    case "stats":
      return `evicted_keys:${evictedKeys}\r\n`;
    case "commandstats":
      return history === "" ? "" : `cmdstat_info:calls=1\r\ncmdstat_${command}:calls=${history}\r\n`;
    default:
      return "cluster_stats_messages_sent:1\r\n";
  }
}

/** The history that the scripts compute from that INFO. */
export function historyOf({ history }: ServerFacts, isCluster = false): string {
  return history && `${history}/0/0/-${isCluster ? "/0" : ""}`;
}
