/** Reads one key for `inspect`: the library's inspection, the queue, and whether each node may vote. */
import { setTimeout as sleep } from "node:timers/promises";

import type { Inspection, Locker, LockerOptions } from "../../../index.ts";
import { DryLocker } from "../../fleet/dry-locker.ts";
import { FleetReader } from "../../fleet/fleet-reader.ts";
import { mergeQueues, type WaitQueue } from "../../fleet/fleet-view.ts";

const POLL_MS = 10;

interface KeyReport {
  readonly inspection: Inspection;
  readonly queue: WaitQueue;
}

export async function readKey(key: string, locker: Locker, options: LockerOptions): Promise<KeyReport> {
  if (options.mode === "memory") return { inspection: await locker.inspect(key), queue: mergeQueues([]) };
  await using dryLocker = new DryLocker(options);
  await using reader = new FleetReader(dryLocker);
  const inspecting =
    options.mode === "quorum"
      ? inspectOnAllNodes(key, locker, dryLocker.settings.connectTimeoutMs)
      : locker.inspect(key);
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

/** A new locker waits only briefly for the nodes beyond its quorum, so its first inspection can miss a distant one. */
async function inspectOnAllNodes(key: string, locker: Locker, connectTimeoutMs: number): Promise<Inspection> {
  const first = await locker.inspect(key);
  const isConnecting = () => locker.nodes().some(({ state }) => state === "connecting");
  if (first.nodes.every(({ answered }) => answered)) return first;
  // A first dial ends after two connect timeouts.
  for (let leftMs = 2 * connectTimeoutMs; leftMs > 0 && isConnecting(); leftMs -= POLL_MS)
    await sleep(POLL_MS);
  return locker.inspect(key);
}
