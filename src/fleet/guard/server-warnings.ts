/** Warns of a server that votes, but on which the locker's options promise less than its user may expect. */
import type { SafetyTerms } from "../../node/configuration.ts";
import type { RedisNode } from "../redis-node.ts";

export interface WarningTerms {
  readonly safety: SafetyTerms;
  /** Warns once for each code. */
  readonly warn: (code: string, message: string) => void;
}

export function warnAbout(node: RedisNode, terms: WarningTerms): void {
  const { name, guard } = node;
  const { status } = guard;
  if (status.kind !== "admitted" && status.kind !== "unadmitted") return;
  const { safety, warn } = terms;
  const { waitReplicas } = safety;
  const { replicas = 0 } = status.server;
  // A guard covers the failover itself.
  if (safety.restartGuard === "trust" && waitReplicas > 0 && replicas > waitReplicas)
    warn(
      "HOLDFAST_REPLICAS",
      `waitReplicas is ${waitReplicas}, and ${name} has ${replicas} replicas: after a failover, the new master may lack a lock that another replica has, and two processes may hold it. Give waitReplicas the number of all replicas, or remove restartGuard: "trust".`,
    );
  if (node.obstacle !== undefined) warn("HOLDFAST_TOO_FAR", `${name}: ${node.obstacle.detail}`);
}
