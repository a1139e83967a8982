/** What `holdfast inspect` shows beyond `locker.inspect`: the line, the last holder, and whether each node may vote. */
import type { LockerOptions } from "../options/options.ts";
import type { FleetNodeState } from "../quorum/fleet.ts";
import { isSnapshot } from "../quorum/reads.ts";
import { type Readings, type Waiter, waitersIn } from "../recipes/lock-view.ts";
import { listenersOn } from "../single/scan.ts";
import { gateKey } from "../table/names.ts";
import { type LastHolder, lastHolderOf } from "./last-holder.ts";
import { type Member, Onlooker } from "./onlooker.ts";

export interface KeyDetails {
  /** For any of the keys, longest wait first. */
  readonly waiters: readonly Waiter[];
  /** One for each key, null if the nodes remember none. It applies only if the key is free. */
  readonly lastHolders: readonly (LastHolder | null)[];
  /** The nodes on which a new process would get no vote. */
  readonly nonVoters: readonly FleetNodeState[];
}

/** The keys are one, or the permits of `semaphore`. */
export async function keyDetails(
  options: LockerOptions,
  keys: readonly string[],
  semaphore?: string,
): Promise<KeyDetails> {
  if (options.mode === "memory") return { waiters: [], lastHolders: keys.map(() => null), nonVoters: [] };
  await using onlooker = new Onlooker(options);
  const groups = await onlooker.read();
  const nodeKeys = [...keys, ...(semaphore === undefined ? [] : [gateKey(semaphore)])].map(
    (key) => onlooker.settings.keyPrefix + key,
  );
  const readOn = async ({ voter }: Member): Promise<Readings> => {
    const found = await voter.read(nodeKeys);
    if (!isSnapshot(found)) return [];
    const listeners = await listenersOn(voter.link);
    return found.keys.map((key) => ({ ...key, mark: found.mark, listeners }));
  };
  const byServer = await Promise.all(onlooker.groupOf(groups, nodeKeys[0] ?? "")?.members.map(readOn) ?? []);
  const healths = groups.flatMap(({ members }) => members.map(({ health }) => health));
  return {
    waiters: waitersIn(byServer.flat()),
    lastHolders: keys.map((_, at) => lastHolderOf(byServer.map((readings) => readings[at]))),
    nonVoters: healths.flatMap(({ votes, cause: _, ...state }) => (votes === false ? [state] : [])),
  };
}
