#!/usr/bin/env node
/** The soak's servers. The lockers saturate their own event loop, where a server that has started would seem not to answer. */
import { startCluster } from "../../lab/chaos/servers/cluster.ts";

// The exit also ends the servers, and removes their files.
process.on("disconnect", () => process.exit());
const { nodes, urls } = await startCluster(5);
process.on("message", (turn: number) => void restart(turn));
process.send?.(urls);

async function restart(turn: number): Promise<void> {
  const node = nodes[turn % nodes.length];
  await node?.kill();
  await node?.restartEmpty();
  process.send?.("restarted");
}
