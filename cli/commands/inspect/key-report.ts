/** Reads one key for `inspect`: the library's inspection, the queue, the last holder, and whether each node may vote. */
import type { Inspection, Locker, LockerOptions, SemaphoreInspection } from "../../../src/index.ts";
import { DryLocker } from "../../fleet/dry-locker.ts";
import { FleetReader } from "../../fleet/fleet-reader.ts";
import { mergeQueues, type WaitQueue } from "../../fleet/fleet-view.ts";
import { untilContacted } from "../../fleet/opening.ts";
import { type LastHolder, lastHolderOf } from "./last-holder.ts";

interface KeyReport {
  readonly inspection: Inspection;
  readonly queue: WaitQueue;
  readonly lastHolder: LastHolder | null;
}

export async function readKey(key: string, locker: Locker, options: LockerOptions): Promise<KeyReport> {
  if (options.mode === "memory")
    return { inspection: await locker.inspect(key), queue: mergeQueues([]), lastHolder: null };
  await using dryLocker = new DryLocker(options);
  await using reader = new FleetReader(dryLocker);
  const inspecting = untilContacted(locker, options).then(() => locker.inspect(key));
  const [inspection] = await Promise.all([inspecting, reader.opened()]);
  const readings = await reader.readKey(key, locker.shardOf(key));
  // A read-only locker asks for no mandate, and so misses a failover. A cluster's state is that of the key's own slot.
  const healths = options.mode === "cluster" ? [] : dryLocker.members().map(({ health }) => health);
  const nodes = inspection.nodes.map((node) => {
    const { votes, cause: _, ...state } = healths.find((health) => health.node === node.node) ?? {};
    return node.answered && votes === false ? { ...node, ...state } : node;
  });
  return {
    inspection: { ...inspection, nodes },
    queue: mergeQueues(readings),
    lastHolder: lastHolderOf(inspection, readings),
  };
}

/** By permit. */
export async function readLastHolders(
  { slots }: SemaphoreInspection,
  locker: Locker,
  options: LockerOptions,
): Promise<(LastHolder | null)[]> {
  if (options.mode === "memory") return slots.map(() => null);
  await using dryLocker = new DryLocker(options);
  await using reader = new FleetReader(dryLocker);
  await reader.opened();
  return await Promise.all(
    slots.map(async (slot) => lastHolderOf(slot, await reader.readKey(slot.key, locker.shardOf(slot.key)))),
  );
}
