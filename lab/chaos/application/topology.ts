/** The kind of servers that an application runs on, from its configuration or from `--topology`. */
import { loadConfig, type LockerOptions, type QuorumOptions } from "../../../src/index.ts";
import { addressesIn, variable } from "../../../src/for-lab.ts";
import { orUsage, UsageError } from "../../usage.ts";
import { ANY_NODE } from "../definition/locker-options.ts";
import type { ClusterPlan, LockerPlan } from "../definition/scenario.ts";

export const TOPOLOGIES = ["single", "sentinel", "address", "quorum", "cluster"] as const;
export type Topology = (typeof TOPOLOGIES)[number];

export interface Setting {
  readonly topology: Topology;
  /** Whether neither the flag nor the configuration named it. */
  readonly isAssumed: boolean;
  readonly cluster: ClusterPlan;
  /** The mode, and those options that the user has configured. */
  readonly locker: LockerPlan;
  readonly waitReplicas: number;
}

export function settingOf(flag: Topology | undefined): Setting {
  const own = ownOptions(process.env);
  const found = flag ?? topologyOf(own);
  const topology = found ?? "single";
  const mode = topology === "quorum" || topology === "cluster" ? topology : "single";
  const env = { ...process.env, HOLDFAST_MODE: mode, HOLDFAST_NODES: ANY_NODE, HOLDFAST_SHARDS: "" };
  const options = orUsage(() => loadConfig({ env })) as Omit<QuorumOptions, "mode"> &
    Pick<LockerPlan, "addressMoveMs">;
  const {
    ttlMs,
    maxTtlMs,
    quarantineTtlMs,
    clockWindowMs,
    addressMoveMs,
    restartGuard,
    waitReplicas = 0,
  } = options;
  const replicas = { single: 0, quorum: 0, cluster: 1, sentinel: Infinity, address: Infinity }[topology];
  if (waitReplicas > replicas)
    throw new UsageError(
      `waitReplicas is ${waitReplicas}, and the topology ${topology} has ${replicas} replicas for each primary: set HOLDFAST_WAIT_REPLICAS=${replicas} for this run`,
    );
  // The servers of a scenario are declared new, after which `first-use` is `strict`.
  const guard = restartGuard === "first-use" ? "strict" : restartGuard;
  const named = Object.entries({
    mode,
    ttlMs,
    maxTtlMs,
    quarantineTtlMs,
    clockWindowMs,
    addressMoveMs,
    restartGuard: guard,
  });
  const locker = Object.fromEntries(named.filter(([, value]) => value !== undefined)) as LockerPlan;
  const cluster = clusterOf(topology, own?.mode === "quorum" ? nodesOf(own).length : 3, waitReplicas);
  return { topology, isAssumed: found === undefined, cluster, locker, waitReplicas };
}

function clusterOf(topology: Topology, quorumNodes: number, waitReplicas: number): ClusterPlan {
  if (topology === "sentinel" || topology === "address")
    return { failover: topology, nodes: 1 + Math.max(1, waitReplicas) };
  return topology === "quorum" ? { nodes: quorumNodes } : {};
}

/** Undefined without a complete configuration. `settingOf` reports invalid options, except for the mode and the addresses, which chaos replaces. */
export function ownOptions(env: NodeJS.ProcessEnv): LockerOptions | undefined {
  // As in the other commands, one address implies `single` mode, and several imply `quorum`.
  const { length } = orUsage(() => addressesIn(variable("HOLDFAST_NODES", env) ?? ""));
  const implied = { ...env, HOLDFAST_MODE: length > 1 ? "quorum" : "single" };
  return validOptions(env) ?? (variable("HOLDFAST_MODE", env) ? undefined : validOptions(implied));
}

export function validOptions(env: NodeJS.ProcessEnv): LockerOptions | undefined {
  try {
    return loadConfig({ env });
  } catch {
    return undefined;
  }
}

function topologyOf(own: LockerOptions | undefined): Topology | undefined {
  const mode = own?.mode ?? variable("HOLDFAST_MODE")?.toLowerCase();
  if (mode === undefined || mode === "quorum" || mode === "cluster") return mode;
  if (mode !== "single")
    throw new UsageError(
      `the mode is ${JSON.stringify(mode)}, which has no servers to break: give --topology`,
    );
  return singleTopologyOf(own);
}

function singleTopologyOf(own: LockerOptions | undefined): Topology {
  if (own === undefined || own.mode === "memory") return "single";
  if (nodesOf(own).some(isBehindSentinels)) return "sentinel";
  return (own.waitReplicas ?? 0) > 0 ? "address" : "single";
}

/** With shards, the first one is taken as the topology. */
export function nodesOf(own: Exclude<LockerOptions, { mode: "memory" }>): readonly unknown[] {
  return own.nodes ?? Object.values(own.shards ?? {})[0] ?? [];
}

function isBehindSentinels(node: unknown): boolean {
  return typeof node === "string" ? /^\w+\+sentinel:/i.test(node) : "sentinels" in (node as object);
}
