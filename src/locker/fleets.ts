/** The fleets of a shard, by the locker's mode. */
import { Cluster } from "../cluster/cluster.ts";
import type { ShardSettings } from "../options/shard-settings.ts";
import { Fleet, type Fleets } from "../quorum/fleet.ts";
import { type FleetContext, Shared } from "../quorum/shared.ts";
import { Upkeep } from "../quorum/upkeep.ts";
import { MemoryVoter } from "../single/memory-voter.ts";

export function openFleets(shard: ShardSettings, context: FleetContext): Fleets {
  const { clock, settings } = context;
  const shared = new Shared(settings.mode === "quorum" ? shard.nodes.length : 1, context);
  if (settings.mode === "cluster") return new Cluster(shard.nodes, shared);
  if (settings.mode === "memory")
    return new Fleet(shared, () => ({ voters: [new MemoryVoter(context.memory(), shared.waiter, clock)] }));
  const fleet = new Fleet(shared, (own) => new Upkeep(own, shard).equipment);
  fleet.upkeep?.open();
  return fleet;
}
