/** Reads one key for `inspect`: the library's inspection, the queue, the last holder, and whether each node may vote. */
import type { Inspection, Locker, LockerOptions, SemaphoreInspection } from "../../../src/index.ts";
import { waitersIn } from "../../../src/listing/lock-view.ts";
import type { Waiter } from "../../../src/listing/waiters.ts";
import { gateKey } from "../../../src/node/slot-names.ts";
import { DryLocker } from "../../fleet/dry-locker.ts";
import { FleetReader } from "../../fleet/fleet-reader.ts";
import { untilContacted } from "../../fleet/opening.ts";
import { type LastHolder, lastHolderOf } from "../../fleet/last-holder.ts";

interface KeyReport {
  readonly inspection: Inspection;
  readonly waiters: readonly Waiter[];
  readonly lastHolder: LastHolder | null;
}

export async function readKey(key: string, locker: Locker, options: LockerOptions): Promise<KeyReport> {
  if (options.mode === "memory")
    return { inspection: await locker.inspect(key), waiters: [], lastHolder: null };
  await using dryLocker = new DryLocker(options);
  await using reader = new FleetReader(dryLocker);
  const inspecting = untilContacted(locker, options).then(() => locker.inspect(key));
  const [inspection] = await Promise.all([inspecting, reader.opened()]);
  await reader.ping();
  const readings = (await reader.readKeys([key], locker.shardOf(key)))[0]?.readings ?? [];
  // A read-only locker asks for no mandate, and so misses a failover. A cluster's state is that of the key's own slot.
  const healths = options.mode === "cluster" ? [] : dryLocker.members().map(({ health }) => health);
  const nodes = inspection.nodes.map((node) => {
    const { votes, cause: _, ...state } = healths.find((health) => health.node === node.node) ?? {};
    return node.answered && votes === false ? { ...node, ...state } : node;
  });
  return {
    inspection: { ...inspection, nodes },
    waiters: waitersIn(readings),
    lastHolder: lastHolderOf(inspection, readings),
  };
}

/** `lastHolders` is by permit. */
export async function readPermits(
  { key, slots }: SemaphoreInspection,
  locker: Locker,
  options: LockerOptions,
): Promise<{ lastHolders: (LastHolder | null)[]; waiters: readonly Waiter[] }> {
  if (options.mode === "memory") return { lastHolders: slots.map(() => null), waiters: [] };
  await using dryLocker = new DryLocker(options);
  await using reader = new FleetReader(dryLocker);
  await reader.opened();
  await reader.ping();
  const reports = await reader.readKeys(
    [...slots.map((slot) => slot.key), gateKey(key)],
    locker.shardOf(gateKey(key)),
  );
  return {
    lastHolders: slots.map((slot, index) => lastHolderOf(slot, reports[index]?.readings ?? [])),
    waiters: waitersIn(reports.flatMap(({ readings }) => readings)),
  };
}
