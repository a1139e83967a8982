/** Resource counters of this process and of the servers. */
import { sleep } from "../lab/chaos/machine/wait-for.ts";
import type { Cluster } from "../lab/chaos/servers/cluster.ts";
import { sum } from "./output.ts";

export function cpuUs(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

/** Usage during the next `ms`, as a percentage of one core. */
export async function cpuPercent(ms: number, usedUs: () => number | Promise<number> = cpuUs) {
  const [before, began] = [await usedUs(), performance.now()];
  await sleep(ms);
  return ((await usedUs()) - before) / 10 / (performance.now() - began);
}

async function total({ nodes }: Cluster, section: string, fields: readonly string[]): Promise<number> {
  const infos = await Promise.all(nodes.map((node) => node.cli("INFO", section)));
  const patterns = fields.map((field) => new RegExp(`${field}:([\\d.]+)`));
  return sum(infos.flatMap((info) => patterns.map((pattern) => Number(pattern.exec(String(info))?.[1]))));
}

export async function serverCpuUs(cluster: Cluster): Promise<number> {
  return 1e6 * (await total(cluster, "cpu", ["used_cpu_user", "used_cpu_sys"]));
}

/** With those inside scripts. */
export const commandsOf = (cluster: Cluster) => total(cluster, "stats", ["total_commands_processed"]);

/** Counts socket reads, because the command count includes every call inside a script. */
export const requestsTo = (cluster: Cluster) => total(cluster, "stats", ["total_reads_processed"]);
