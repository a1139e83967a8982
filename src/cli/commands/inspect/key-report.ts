/** Reads one key for `inspect`: the library's inspection, the queue, and whether each node may vote. */
import type { Inspection, Locker, LockerOptions } from "../../../index.ts";
import { DryLocker } from "../../fleet/dry-locker.ts";
import { FleetReader } from "../../fleet/fleet-reader.ts";
import { mergeQueues, type WaitQueue } from "../../fleet/fleet-view.ts";
import { untilContacted } from "../../fleet/opening.ts";

interface KeyReport {
  readonly inspection: Inspection;
  readonly queue: WaitQueue;
}

export async function readKey(key: string, locker: Locker, options: LockerOptions): Promise<KeyReport> {
  if (options.mode === "memory") return { inspection: await locker.inspect(key), queue: mergeQueues([]) };
  await using dryLocker = new DryLocker(options);
  await using reader = new FleetReader(dryLocker);
  const inspecting = untilContacted(locker, options).then(() => locker.inspect(key));
  const [inspection] = await Promise.all([inspecting, reader.opened()]);
  const queue = mergeQueues(await reader.readKey(key, locker.shardOf(key)));
  // A read-only locker asks for no mandate, and so misses a failover. A cluster's state is that of the key's own slot.
  const healths = options.mode === "cluster" ? [] : dryLocker.members().map(({ health }) => health);
  const nodes = inspection.nodes.map((node) => {
    const { votes, cause: _, ...state } = healths.find((health) => health.node === node.node) ?? {};
    return node.answered && votes === false ? { ...node, ...state } : node;
  });
  return { inspection: { ...inspection, nodes }, queue };
}
