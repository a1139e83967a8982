/**
 * Detects a node list that may be incomplete. Each marker has the fleet size of the client that admitted the node, possibly years
 * ago. If the missing nodes are still in use, their locks are invisible, and `init` can give such a lock a second holder.
 */
import type { LockerOptions } from "../index.ts";
import type { Marker } from "../node/lock-node.ts";
import { resolveOptions } from "../options/settings.ts";
import { readServer } from "./server-report.ts";
import { quorumOf } from "../protocol/tally.ts";
import { printable } from "./layout.ts";

/** Undefined if no client has recorded a size. */
export function fleetSizeIn(marker: Marker | undefined): number | undefined {
  const [, nodes] = /(?:^| )nodes=(\d+)(?: |$)/.exec(marker?.options ?? "") ?? [];
  return nodes === undefined ? undefined : Number(nodes);
}

/** One sentence for each node that recorded a larger fleet. Empty in a cluster, whose nodes are discovered. */
export async function missingNodes(options: LockerOptions): Promise<readonly string[]> {
  const { mode, shards } = resolveOptions(options);
  if (mode === "cluster" || mode === "memory") return [];
  const found = shards.map(async ({ nodes }) => {
    const servers = await Promise.all(nodes.map(readServer));
    return servers.flatMap(({ node, marker }) => {
      const size = fleetSizeIn(marker) ?? 0;
      return size > nodes.length ? [`${printable(node)} ${sizeMismatch(size, nodes.length)}`] : [];
    });
  });
  return (await Promise.all(found)).flat();
}

/** Whether a majority of `size` nodes and a majority of `named` nodes can be disjoint, which allows two holders. */
export function mayBeDisjoint(size: number, named: number): boolean {
  return quorumOf(size) + quorumOf(named) <= Math.max(size, named);
}

export function sizeMismatch(size: number, named: number): string {
  return `was used in a fleet of ${size} nodes, and you named ${named}`;
}
