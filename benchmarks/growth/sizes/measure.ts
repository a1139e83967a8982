/** Measures one case of cases.ts at one size, on fresh servers and in a fresh process. */
import { within } from "../../../lab/chaos/machine/wait-for.ts";
import { startCluster } from "../../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../../lab/chaos/servers/redis-cluster.ts";
import { commandsOf, serverCpuUs } from "../../counters.ts";
import { startWorkers } from "../../workers.ts";
import type { Size } from "./cases.ts";
import type { methods } from "./worker.ts";

export const COSTS = ["Client µs", "Server µs", "Commands", "KB", "Failed"] as const;

const AT_ONCE = 100;
const MOST_MS = 30_000;

/** The figures of `COSTS`, or none if it takes too long. Both sizes do the same `work`, so that the compiler has as long to warm up. */
export async function measureSize(of: Size, library: string, size: number, work: number): Promise<number[]> {
  await using servers = await (of.isCluster
    ? startRedisCluster({ replicas: 0, args: ["--cluster-node-timeout", "15000"] })
    : startCluster(of.servers?.(size) ?? 1));
  await using workers = startWorkers<typeof methods>("growth/sizes", [library], servers.urls);
  const worker = workers[0]!;
  const [atOnce, parts] = [of.atOnce?.(size) ?? AT_ONCE, of.isPerPart ? size : 1];
  const calls = Math.max(atOnce, Math.ceil(work / parts));
  const counts = () => Promise.all([serverCpuUs(servers), commandsOf(servers)]);
  const measure = async (): Promise<number[]> => {
    await worker.call("open", of.title, size);
    const kb = await worker.call("weigh", atOnce, of.holders?.(size) ?? atOnce);
    const before = await counts();
    const { usedUs, failed } = await worker.call("run", calls, atOnce);
    const used = (await counts()).map((count, index) => count - (before[index] ?? NaN));
    return [...[usedUs, ...used].map((total) => total / calls / parts), kb / parts, failed];
  };
  return (await within(measure(), MOST_MS)) ?? [];
}
