/** Observes the channels on which waiting lockers receive release notices. */
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";

/** Every channel with a subscriber, except that of the Sentinels. */
export async function waiterChannels(node: ServerNode): Promise<string[]> {
  const channels = (await node.cli("PUBSUB", "CHANNELS")) as string[];
  return channels.filter((channel) => !channel.startsWith("__sentinel__"));
}

/** Resolves once every node has a subscriber. */
export async function untilSubscribed({ nodes }: Cluster): Promise<void> {
  const allHaveSubscribers = async () =>
    (await Promise.all(nodes.map(waiterChannels))).every(({ length }) => length > 0);
  await waitFor(allHaveSubscribers, { what: "a client waits" });
}

/** The number of subscribers on each node. */
export async function listeners(cluster: Cluster): Promise<number[]> {
  const lists = await Promise.all(cluster.nodes.map((node) => node.cli("CLIENT", "LIST", "TYPE", "pubsub")));
  return lists.map(
    (list) =>
      String(list)
        .split("\n")
        .filter((line) => line.includes("id=")).length,
  );
}

/** How many notices of releases all nodes have sent. */
export async function published(cluster: Cluster): Promise<number> {
  const infos = await Promise.all(cluster.nodes.map((node) => node.cli("INFO", "commandstats")));
  return infos.reduce<number>(
    (sum, info) => sum + Number(/cmdstat_publish:calls=(\d+)/.exec(String(info))?.[1] ?? 0),
    0,
  );
}
