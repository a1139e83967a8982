/** Warns of a server that votes, but on which the locker's options promise less than its user may expect. */
import type { SafetyTerms } from "../../node/configuration.ts";
import { hasSeveralAddresses, hostIn } from "../../redis/address/name-lookups.ts";
import { LIST_EACH_SERVER } from "../several-servers.ts";
import type { ServerInfo } from "./node-status.ts";
import type { RedisNode } from "../redis-node.ts";

export interface WarningTerms {
  readonly safety: SafetyTerms;
  /** Whether the user chose `restartGuard`. */
  readonly hasChosenGuard: boolean;
  readonly isQuorum?: boolean;
  /** Warns once for each code. */
  readonly warn: (code: string, message: string) => void;
}

export function warnAbout(node: RedisNode, terms: WarningTerms): void {
  const { name, guard, weakness } = node;
  const { status } = guard;
  if (status.kind !== "admitted" && status.kind !== "unadmitted") return;
  const { safety, warn } = terms;
  const { waitReplicas } = safety;
  const { replicas = 0 } = status.server;
  if (waitReplicas > 0 && replicas > waitReplicas)
    warn(
      "HOLDFAST_REPLICAS",
      `waitReplicas is ${waitReplicas}, and ${name} has ${replicas} replicas: after a failover, the new master may lack a lock that another replica has, and two processes may hold it. Give waitReplicas the number of all replicas.`,
    );
  if (weakness !== undefined)
    warn("HOLDFAST_SERVER", `${name}: ${weakness}. Two processes can then hold one lock for up to a ttl.`);
  if (safety.access === "writer") warnOfDefaults(node, status.server, terms);
  warnOfList(node, terms);
}

function warnOfList({ name, obstacle, fleetSize }: RedisNode, { isQuorum, warn }: WarningTerms): void {
  if (obstacle !== undefined)
    warn(
      obstacle.cause === "too-far" ? "HOLDFAST_TOO_FAR" : "HOLDFAST_NO_QUORUM",
      `${name}: ${obstacle.detail}`,
    );
  // Each process may stay with another of them, and would never see a second one.
  if (isQuorum === true && fleetSize === 1 && hasSeveralAddresses(hostIn(name)))
    warn(
      "HOLDFAST_NO_QUORUM",
      `the quorum has the one node ${name}, whose name has several addresses. If they are several servers, two processes can hold one lock; ${LIST_EACH_SERVER}`,
    );
}

/** Risks that the user may not know of, because no option was needed to take them. */
function warnOfDefaults(node: RedisNode, { evictionDoubt, lacks }: ServerInfo, terms: WarningTerms): void {
  const { safety, hasChosenGuard, warn } = terms;
  if (evictionDoubt !== undefined && !safety.allowEviction)
    warn("HOLDFAST_EVICTION", `${node.name}: ${evictionDoubt}`);
  // On other servers, `strict` would be bad advice: it grants no lock there.
  const showsFailovers = node.weakness === undefined && lacks.length === 0;
  if (!hasChosenGuard && safety.restartGuard === "trust" && node.canFailOver && showsFailovers)
    warn(
      "HOLDFAST_FAILOVER",
      `${node.name} can fail over to a replica, and no restartGuard is set, so a failover can give a lock to a second holder. Set restartGuard: "strict" to prevent that: new locks then pause for about one ttl after a failover. Or set restartGuard: "trust" to accept the risk and end this warning.`,
    );
}
