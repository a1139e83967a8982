/** Partitions the bus of a Redis Cluster, while clients still reach every server. `CLUSTER FORGET` can't do that: it spreads since Redis 7.2. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { RedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";

/** Where a message of the bus has its sender's ID. */
const SENDER = [40, 80] as const;

interface Link {
  from: string | undefined;
  readonly to: string;
  readonly held: [Socket, Buffer][];
}

export interface ClusterBus extends Disposable {
  /** Holds back all messages between these servers and the others. */
  isolate(...side: ServerNode[]): void;
  heal(): void;
}

/** Resolves once every server reaches every other through a relay. */
export async function relayBus({ nodes }: RedisCluster): Promise<ClusterBus> {
  const ids = await Promise.all(nodes.map((node) => node.cli("CLUSTER", "MYID").then(String)));
  const [links, sockets, relays] = [[] as Link[], [] as Socket[], [] as Server[]];
  let side = new Set<string | undefined>();

  const deliver = (link: Link) => {
    if (side.has(link.from) === side.has(link.to))
      for (const [target, data] of link.held.splice(0)) target.write(data);
  };
  const relay = (sender: Socket, to: string, busPort: number) => {
    const [link, receiver]: [Link, Socket] = [
      { from: undefined, to, held: [] },
      connect(busPort, "127.0.0.1"),
    ];
    links.push(link);
    sockets.push(sender, receiver);
    sender.once("data", (data: Buffer) => (link.from = data.toString("latin1", ...SENDER)));
    for (const [source, target] of [
      [sender, receiver],
      [receiver, sender],
    ] as const) {
      source.on("error", () => {}).on("close", () => target.destroy());
      source.on("data", (data: Buffer) => {
        link.held.push([target, data]);
        deliver(link);
      });
    }
  };

  const routes = await Promise.all(
    nodes.map(async (node, index) => {
      const [, busPort] = /@(\d+)\S* myself/.exec(String(await node.cli("CLUSTER", "NODES"))) ?? [];
      const server = createServer((sender) => relay(sender, ids[index]!, Number(busPort)));
      relays.push(server);
      await once(server.listen(0, "127.0.0.1"), "listening");
      const { port } = server.address() as AddressInfo;
      await node.cli("CONFIG", "SET", "cluster-announce-bus-port", port);
      return new RegExp(`^${ids[index]} \\S+@${port}\\b.* connected`, "m");
    }),
  );
  const isRelayed = async (node: ServerNode) => {
    const view = String(await node.cli("CLUSTER", "NODES"));
    return routes.every((route) => route.test(view));
  };
  await waitFor(async () => (await Promise.all(nodes.map(isRelayed))).every(Boolean), {
    what: "all servers use the relays",
    pollMs: 200,
  });

  return {
    isolate(...isolated) {
      side = new Set(isolated.map((node) => ids[nodes.indexOf(node)]));
    },
    heal() {
      side.clear();
      links.forEach(deliver);
    },
    [Symbol.dispose]() {
      for (const server of relays) server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
