/** What `holdfast inspect` shows beyond `locker.inspect`: the queue, the last holder, and whether each node may vote. */
import { waitersIn } from "../listing/lock-view.ts";
import type { Waiter } from "../listing/waiters.ts";
import type { FleetNodeState } from "../node/fleet.ts";
import { gateKey } from "../node/slot-names.ts";
import type { LockerOptions } from "../options/options.ts";
import { DryLocker } from "./dry-locker.ts";
import { FleetReader } from "./fleet-reader.ts";
import { type LastHolder, lastHolderOf } from "./last-holder.ts";

export interface KeyDetails {
  /** For any of the keys, longest wait first. */
  readonly waiters: readonly Waiter[];
  /** One for each key, null if the nodes remember none. It applies only if the key is free. */
  readonly lastHolders: readonly (LastHolder | null)[];
  /** The nodes on which a new process would get no vote. A read-only locker asks for no mandate, and so misses a failover. */
  readonly nonVoters: readonly FleetNodeState[];
}

/** `shard` has all the keys. `semaphore` is its name if they are its permits. */
export async function keyDetails(
  options: LockerOptions,
  keys: readonly string[],
  shard: string | undefined,
  semaphore?: string,
): Promise<KeyDetails> {
  if (options.mode === "memory") return { waiters: [], lastHolders: keys.map(() => null), nonVoters: [] };
  await using locker = new DryLocker(options);
  await using reader = new FleetReader(locker);
  await reader.opened();
  await reader.ping();
  const reports = await reader.readKeys(
    semaphore === undefined ? keys : [...keys, gateKey(semaphore)],
    shard,
  );
  // In a cluster, the state that counts is that of the key's own slot.
  const healths = options.mode === "cluster" ? [] : locker.members().map(({ health }) => health);
  return {
    waiters: waitersIn(reports.flatMap(({ readings }) => readings)),
    lastHolders: keys.map((_, index) => lastHolderOf(reports[index]?.readings ?? [])),
    nonVoters: healths.flatMap(({ votes, cause: _, ...state }) => (votes === false ? [state] : [])),
  };
}
